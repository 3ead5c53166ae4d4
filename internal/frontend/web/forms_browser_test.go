//go:build secondtier

package web_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
)

func TestSubmitEveryForm(t *testing.T) {
	isOnTheWay := map[string]bool{}
	for _, use := range formUses {
		isOnTheWay[use.After] = true
	}
	for _, name := range slices.Sorted(maps.Keys(formUses)) {
		if !isOnTheWay[name] {
			t.Run(name, func(t *testing.T) { submitForm(t, name) })
		}
	}
}

// formTab is a tab in which a test uses forms.
type formTab struct {
	*tab
	archive *archive
	expand  func(string) string // see formUse
}

func openForForm(t *testing.T, use formUse) formTab {
	a, old := withAlbum(1)
	newest := a.newVersion(old, old+"/read me.txt").CID
	a.deleted.Files = []items.DeletedFile{{File: api.Link{Name: "read me.txt"}, Pin: api.VersionRef{CID: old}}}
	a.clusters = twoClusters().clusters[:1]
	a.steward = rights.Steward{ID: a.members[1].ID, Name: a.members[1].Name}
	if use.Given != nil {
		use.Given(a)
	}

	expand := strings.NewReplacer("FOLDER", t.TempDir(), "ITEM", newest, "OLD", old).Replace
	b := open(t, a, expand(use.Page), desktop)
	b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{Behavior: "deny"})
		return err
	}))
	return formTab{b, a, expand}
}

// submitForm submits a form, after those that lead to it.
func submitForm(t *testing.T, name string) formTab {
	b := fillForm(t, name)
	b.send(name)
	b.expectResult(formNamed(name), formUses[name])
	return b
}

func formNamed(name string) string {
	return fmt.Sprintf("document.querySelector('[data-form=%s]')", name)
}

// fillForm fills in a form, and moves the focus to what sends it.
func fillForm(t *testing.T, name string) (b formTab) {
	use := formUses[name]
	if use.After != "" {
		b = submitForm(t, use.After)
	} else {
		b = openForForm(t, use)
	}

	form := formNamed(name)
	b.await("document.readyState === 'complete' && " + form + " !== null")
	if use.Choose != "" {
		b.do(chromedp.SetUploadFiles(use.Choose, []string{b.fileWith("one"), b.fileWith("two")}))
	}
	var field string
	for _, key := range slices.Sorted(maps.Keys(use.Fill)) {
		value := b.expand(use.Fill[key])
		field = fmt.Sprintf("[...%s.elements].find(e => [e.name, e.id].includes(%q) && (e.type !== 'checkbox' || e.value === %q))", form, key, value)
		b.fill(field, value)
	}

	// The page can update itself at any time, and must keep what the user has entered.
	b.await("!loading")
	if len(use.Fill) > 0 && eval[bool](b.tab, "document.getElementById('offline') !== null") {
		eval[bool](b.tab, "document.activeElement.blur(), refresh(), true")
		b.await("!loading")
	}

	b.reveal(form)
	b.archive.mu.Lock()
	b.archive.traffic = []string{}
	b.archive.mu.Unlock()
	eval[bool](b.tab, "sessionStorage.clear(), addEventListener('submit', (e) => { sessionStorage.submitted = e.target.dataset.form }, true), true")
	button := fmt.Sprintf(`[...%s.elements].findLast(e => e.type === 'submit' && e.checkVisibility() && e.formMethod !== 'dialog' && ['', e.value].includes(%q))`, form, use.Press)
	if field != "" {
		button += " ?? " + field
	}
	b.await("(wanted = " + button + ")?.focus(), document.activeElement === wanted")
	return b
}

func (b formTab) send(name string) {
	b.t.Helper()
	b.do(keytest.Type(kb.Enter))
	b.await(fmt.Sprintf("sessionStorage.submitted === %q", name))
}

// reveal opens the group or the dialog that contains an element.
func (b formTab) reveal(element string) {
	b.t.Helper()
	eval[bool](b.tab, `{
		const e = `+element+`, dialog = e.closest('dialog:not([open])')
		while (e.closest('details:not([open])')) e.closest('details:not([open])').open = true
		if (dialog) document.querySelector('[data-open=' + dialog.id + ']').click()
		true
	}`)
}

func (b formTab) fill(field, value string) {
	b.t.Helper()
	b.reveal(field)
	switch eval[string](b.tab, field+".type") {
	case "file":
		selector := eval[string](b.tab, "{const e = "+field+"; `[data-form=${e.form.dataset.form}] [name=${e.name}]`}")
		b.do(chromedp.SetUploadFiles(selector, []string{b.fileWith(value)}))
	case "checkbox":
		b.focus(field)
		b.do(keytest.Type(" "))
	case "select-one":
		b.focus(field)
		b.do(keytest.Type(value))
	default:
		b.focus(field)
		eval[bool](b.tab, "wanted.select(), true")
		b.do(keytest.Type(value))
	}
}

func (b formTab) fileWith(content string) string {
	file := filepath.Join(b.t.TempDir(), "chosen.txt")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		b.t.Fatal(err)
	}
	return file
}

func (b formTab) expectResult(form string, use formUse) {
	b.t.Helper()
	if use.Sends != "" {
		b.awaitRequest(regexp.MustCompile("(?s)^" + b.expand(use.Sends)))
	}
	if use.Shows != "" {
		b.sees(use.Shows)
	}
	if use.Sends+use.Shows == "" {
		b.await("!" + form + "?.checkVisibility()")
	}

	// The browser tells the page only with its next frame that a dialog has closed, and the page then loads anew.
	b.await("!document.querySelector('dialog[data-close]:not([open])')")

	// If the server refuses a form, the browser's console has an error, which fails the test.
	b.await("document.readyState === 'complete' && !loading && !document.querySelector('[aria-busy]')")
	b.flushConsole()
	if use.Status != 0 {
		b.expectError(fmt.Sprint(use.Status))
	}
	if use.Status == http.StatusUnprocessableEntity { // an update of the page must not hide why
		eval[bool](b.tab, "refresh(), true")
		b.await("!loading && document.querySelectorAll('.problem, #refusal-question').length === 1")
	}
}

func (b formTab) awaitRequest(want *regexp.Regexp) {
	b.t.Helper()
	for began, tick := time.Now(), time.Tick(10*time.Millisecond); ; <-tick {
		b.archive.mu.Lock()
		arrived := slices.ContainsFunc(b.archive.traffic, want.MatchString)
		changes := slices.Clone(b.archive.requests)
		b.archive.mu.Unlock()
		if arrived {
			return
		}
		if time.Since(began) > tiertest.Hang {
			b.t.Fatalf("no request matches %s. The changes are %q, and the problem is %q", want, changes, b.text(".problem"))
		}
	}
}

func TestFileDroppedOnAFieldIsNoUpload(t *testing.T) {
	b := open(t, harbourStreet(), "/web/lists", desktop)
	isLeftToBrowser := eval[bool](b, `{
		const dataTransfer = new DataTransfer()
		dataTransfer.items.add(new File(['x'], 'tokens.csv'))
		document.querySelector('[data-form=list-add] [type=file]').dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true, cancelable: true }))
	}`)
	if !isLeftToBrowser {
		t.Error("the page takes the file away from its field")
	}
}
