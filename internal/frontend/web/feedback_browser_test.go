//go:build secondtier

package web_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/tiertest/keytest"
)

func TestFailedUploadOnOtherPages(t *testing.T) {
	_, long := folder(t)
	a := harbourStreet()
	a.refusedOnce = "POST /add"
	b := open(t, a, "/web/add", laptop)
	b.drop(long)
	b.sees("Not added.")
	b.expectError("507")
	if strings.Contains(b.text("#upload-list"), "Keep this page open") {
		t.Error("the page asks to stay open, although no upload runs")
	}

	b.press("This computer")
	b.enter("input[name=give]", "1200")
	b.do(keytest.Type(kb.Enter))
	b.sees("Saved")
	b.press("Items")
	b.await("document.body.matches('.items') && !loading")
	if eval[bool](b, "document.getElementById('notice') !== null") {
		t.Error("the notice has followed to another page")
	}

	for _, s := range []size{laptop, phone} {
		b.resize(s)
		if width := eval[int](b, "document.querySelector('#uploads li').offsetWidth"); width < 250 {
			t.Errorf("in a window of %d px, the upload is %d px wide", s.width, width)
		}
	}
}

// dialogFields yields the text fields of a form that is in a dialog.
const dialogFields = "[...%s.elements].filter((e) => e.matches('dialog input') && ['text', 'number'].includes(e.type) && e.checkVisibility())"

func TestEnterInADialogPressesItsMainButton(t *testing.T) {
	var tried []string
	for _, name := range slices.Sorted(maps.Keys(formUses)) {
		if !isDialogWithField(t, name) {
			continue
		}
		tried = append(tried, name)
		t.Run(name, func(t *testing.T) {
			b := fillForm(t, name)
			eval[bool](b.tab, `pressed = [], addEventListener('submit', (e) => { e.preventDefault(); pressed.push(e.submitter.className) }, true), true`)
			fields := fmt.Sprintf(dialogFields, formNamed(name))
			for i := range eval[int](b.tab, fields+".length") {
				eval[bool](b.tab, fmt.Sprintf("pressed = [], %s[%d].focus(), true", fields, i))
				b.do(keytest.Type(kb.Enter))
				if got := eval[[]string](b.tab, "pressed"); !slices.Equal(got, []string{"primary"}) {
					t.Errorf("Enter in field %d presses buttons with the classes %q", i, got)
				}
			}
		})
	}
	if !slices.Contains(tried, "share") || !slices.Contains(tried, "item-change") {
		t.Errorf("only these forms were tried: %q", tried)
	}
}

// isDialogWithField reports whether the template of a form has a text field and a button that closes a dialog.
func isDialogWithField(t *testing.T, name string) bool {
	files, _ := filepath.Glob("templates/*.html")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, form, found := strings.Cut(string(text), `data-form="`+name+`"`); found {
			form, _, _ = strings.Cut(form, "</form>")
			return regexp.MustCompile(`method="dialog"|data-cancel`).MatchString(form) && regexp.MustCompile(`<input (name|id|inputmode|type="(text|number))`).MatchString(form)
		}
	}
	return false
}

func TestEnterConfirmsNoDeletion(t *testing.T) {
	b := fillForm(t, "item-remove")
	eval[bool](b.tab, `{
		isSent = false
		addEventListener('submit', () => { isSent = true }, true)
		wanted.form.appendChild(document.createElement('input')).focus()
		true
	}`)
	b.do(keytest.Type(kb.Enter))
	if eval[bool](b.tab, "isSent") {
		t.Error("Enter has pressed a button")
	}
}

func TestRefusedNameStaysInItsField(t *testing.T) {
	b := fillForm(t, "item-change")
	b.archive.change(func() { b.archive.refusesAll = true })
	b.send("item-change")
	b.sees("his is too much")
	b.expectError("422")
	if got := eval[string](b.tab, formNamed("item-change")+".elements.name.value"); got != "Fair" {
		t.Errorf("the field has %q", got)
	}
}

func TestFieldOfLentSpace(t *testing.T) {
	b := open(t, harbourStreet(), "/web/computer", laptop)
	send := func(text, answer string) {
		t.Helper()
		b.enter("input[name=give]", text)
		b.do(keytest.Type(kb.Enter))
		b.await(fmt.Sprintf("!loading && /%s/.test(document.body.innerText)", answer))
	}

	send("1,500", "ambiguous")
	b.expectError("422")
	if got := eval[string](b, "document.querySelector('[type=range]').value"); got != "1000" {
		t.Errorf("after a refusal, the slider is at %s", got)
	}

	send("15 MB", "Saved")
	if got := eval[string](b, "document.querySelector('[name=give]').value"); got != "0.015" {
		t.Errorf("next to its unit GB, the field has %q", got)
	}

	send(" ", "Enter how much you lend")
	b.expectError("422")
}

func TestDrainIsNotFinishedWhileItemsLackCopies(t *testing.T) {
	a := harbourStreet()
	a.goOffline("attic", time.Now().Add(-50*time.Hour))
	a.members[0].State = "draining"
	b := open(t, a, "/web/computer", laptop)
	b.sees("he others have all data of this computer")
	if text := b.text("#leave"); strings.Contains(text, "finished") {
		t.Errorf("the page says %q", text)
	}
}

func TestTooFewLendersAreNoFullDisks(t *testing.T) {
	a := withItems(0)
	a.add("one", gb, time.Now())
	for i := range a.members {
		a.members[i].Lent = 0
	}
	a.members[0].Lent = gb
	b := open(t, a, "/", laptop)
	b.sees("Too few members take copies")
}

func TestQuestionSaysWhatAFolderWouldLack(t *testing.T) {
	garden, _ := folder(t)
	a := withItemNamedLike(garden)
	a.files[a.items[0].Pin.CID.String()+"/a.jpg"] = ""
	b := open(t, a, "/web/add", laptop)
	b.drop(garden)
	b.sees("Add as new version")
	if got := b.text("#uploads small"); !strings.Contains(got, "lack all other files") {
		t.Errorf("the page says %q", got)
	}
}

func TestTrashSaysWhyDataStays(t *testing.T) {
	a := withItems(3)
	a.removed, a.items = a.items[:1], a.items[1:]
	a.isTrashElsewhere = true
	b := open(t, a, "/web/items?state=removed", laptop)
	if got := b.text(".items .state"); !strings.Contains(got, "waits for "+a.members[1].Name) {
		t.Errorf("the row says %q", got)
	}
	if widths := eval[[]int](b, "[...document.querySelectorAll('td.added button')].map((e) => e.offsetWidth)"); widths[0] != widths[1] {
		t.Errorf("the buttons are %v px wide", widths)
	}

	b.press("Delete")
	b.press("Delete for good")
	b.sees("Freed 0")
	if got := b.text("#notice"); !strings.Contains(got, "another item") {
		t.Errorf("the notice says %q", got)
	}
}
