//go:build secondtier

package web_test

import (
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
)

func TestSavingOneFormKeepsAnother(t *testing.T) {
	b := open(t, harbourStreet(), "/web/computer#membership", laptop)
	b.unfold("membership")
	b.enter("input[name=region]", "Oslo")
	b.enter("input[name=give]", "1200")
	b.do(keytest.Type(kb.Enter))
	b.sees("Saved")

	eval[bool](b, "document.activeElement.blur(), refresh(), true")
	b.await("!loading")
	if got := eval[string](b, "document.querySelector('input[name=region]').value"); got != "Oslo" {
		t.Errorf("the other form has %q", got)
	}
}

func TestRefusalKeepsEveryField(t *testing.T) {
	for name, kept := range map[string]struct{ choose, check string }{
		"invite":   {"form.querySelector('[value=keeper]').click()", "form.role.value === 'keeper' && form.uses.value === '3'"},
		"list-add": {"", "form.file.files.length === 1 && form.elements.name.value === 'art'"},
	} {
		t.Run(name, func(t *testing.T) {
			b := fillForm(t, name)
			inForm := "{ const form = " + formNamed(name) + "; "
			eval[bool](b.tab, inForm+kept.choose+"; true }")
			b.archive.change(func() { b.archive.refusesAll = true })

			b.send(name)
			b.sees("his is too much")
			b.expectError("422")
			if !eval[bool](b.tab, inForm+kept.check+" }") {
				t.Error("after the refusal, this is false:", kept.check)
			}
		})
	}
}

func TestSecondSearchReplacesTheFirst(t *testing.T) {
	a, root := withAlbum(1)
	finds := func(name string) func() {
		return func() {
			a.found = []items.Found{{Item: "Papers", File: &api.Link{Name: name}, Versions: []int{1}, Pin: api.VersionRef{CID: root}}}
		}
	}
	finds("first.txt")()
	b := open(t, a, "/web/find?search=first", laptop)
	b.sees("first.txt")

	a.change(finds("second.txt"))
	b.enter("input[name=search]", "second")
	b.do(keytest.Type(kb.Enter))
	b.sees("second.txt")
}

func TestCancelledUploadIsOver(t *testing.T) {
	_, file := folder(t)
	a := harbourStreet()
	b := open(t, a, "/web/add", laptop)
	eval[bool](b, `{
		const send = XMLHttpRequest.prototype.send
		XMLHttpRequest.prototype.send = function (body) { body instanceof FormData ? this.abort = this.onabort : send.call(this, body) }
		const plain = fetch
		isPeerTold = false
		fetch = (url, options) => String(url).endsWith('/web/add/cancel') ? isPeerTold = true : plain(url, options)
		true
	}`) // the upload never ends
	b.drop(file)
	b.inView("#uploads small", "Uploading")

	b.press("Cancel")
	b.inView("#uploads small", "You have cancelled it")
	b.await("!(" + asksBeforeLeaving + ")")
	b.await("isPeerTold")
}
