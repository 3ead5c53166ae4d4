//go:build secondtier

package web_test

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
)

// inView waits until an element with a selector and a text is in the window, and nothing covers it.
func (b *tab) inView(selector, text string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`[...document.querySelectorAll(%q)].some((e) => {
		const { left, top, bottom } = e.getBoundingClientRect()
		return e.innerText.includes(%q) && [top + 4, bottom - 4].every((y) => e.contains(document.elementFromPoint(left + 8, y)))
	})`, selector, text))
}

// sent returns the requests in a.traffic that match a regular expression.
func (a *archive) sent(pattern string) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	want := regexp.MustCompile("(?s)^" + pattern)
	return slices.DeleteFunc(slices.Clone(a.traffic), func(request string) bool { return !want.MatchString(request) })
}

// neverRefused names the forms with the method POST that show no refusal of the peer, and why.
var neverRefused = map[string]string{
	"follow-cancel": "it asks nothing of the peer",
	"key-save":      "it asks nothing of the peer",
	"logout":        "the browser is logged out in any case",
	"list-against":  "it changes nothing",
}

// TestRefusedValuesChangeNothing in testnet/commands does the same with the refusals of a real peer.
func TestEveryFormShowsWhyItWasRefused(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(formUses)) {
		if neverRefused[name] != "" || strings.HasPrefix(formUses[name].Sends, "GET") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			b := fillForm(t, name)
			if eval[string](b.tab, formNamed(name)+".method") != "post" {
				return
			}
			b.resize(laptop)
			eval[bool](b.tab, "document.activeElement.scrollIntoView({ block: 'end' }), true") // the reason mostly comes below
			b.archive.mu.Lock()
			b.archive.refusesAll = true
			b.archive.mu.Unlock()

			b.send(name)
			b.inView(".problem", "his is too much")
			if name != "start" { // that page does not update itself
				b.await("document.readyState === 'complete' && !loading")
				eval[bool](b.tab, "refresh(), true")
				b.await("!loading")
				b.inView(".problem", "his is too much")
			}
			b.picture("refused-" + name)
			b.expectError("422")
		})
	}
}

func TestSizeFieldsTakeADecimalComma(t *testing.T) {
	for _, tc := range []struct{ form, field, sends string }{
		{"lend", "give", `POST /config.*"1.5GB"`},
		{"traffic", "traffic.day", `POST /config.*"1.5GB"`},
		{"start", "give", `POST /clusters.*"1.5GB"`},
		{"cluster-new", "give", `POST /clusters.*"1.5GB"`},
		{"cluster-join", "give", `POST /cluster/join.*"1.5GB"`},
		{"pinning", "quota", `POST /tokens.*1500000000`},
		{"plan", "size", `GET /plan.*1.5TB`},
	} {
		t.Run(tc.form, func(t *testing.T) {
			b := fillForm(t, tc.form)
			field := fmt.Sprintf("%s.elements[%q]", formNamed(tc.form), tc.field)
			b.fill(field, "1,500")
			b.do(keytest.Type(kb.Enter))
			b.await(`/ambiguous|such as 10 GB/.test(document.querySelector('.problem:not([hidden])')?.innerText) && document.readyState === 'complete'`)
			b.expectError("422")
			if sent := b.archive.sent(`POST /(config|cluster|tokens)`); len(sent) > 0 {
				t.Errorf("the page has sent %q", sent)
			}

			b.fill(field, "1,5")
			b.do(keytest.Type(kb.Enter))
			b.awaitRequest(regexp.MustCompile("(?s)^" + tc.sends))
		})
	}
}

func TestSmallLentSpaceSurvivesItsForm(t *testing.T) {
	b := openForForm(t, formUse{Page: "/web/computer", Given: func(a *archive) {
		a.members[0].Lent = 15_400_000
		a.settings["give"] = "15.4 MB"
	}})
	b.await("document.querySelector('[name=give]').value === '0.015'")
	b.focus("document.querySelector('[name=give]')")
	eval[bool](b.tab, formNamed("lend")+".requestSubmit(), true")
	b.sees("Saved")
	b.archive.change(func() {
		if got := b.archive.settings["give"]; got != "15.4 MB" {
			t.Errorf("the setting is now %q", got)
		}
	})
}

func TestFormSavesOnlyWhatWasChanged(t *testing.T) {
	for name, tc := range map[string]struct {
		meanwhile func(*archive)
		unwanted  string
	}{
		"place":        {func(a *archive) { a.settings["household"] = "Miller" }, "POST /config.*household"},
		"traffic":      {func(a *archive) { a.settings["traffic.month"] = "1 TB" }, "POST /config.*(month|schedule)"},
		"item-change":  {func(*archive) {}, "POST /pins/.*replication"},
		"list-options": {func(*archive) {}, "POST /lists/.*(gateway|origins)"},
	} {
		t.Run(name, func(t *testing.T) {
			b := fillForm(t, name)
			b.archive.change(func() { tc.meanwhile(b.archive) })
			b.send(name)
			b.expectResult(formNamed(name), formUses[name])
			if sent := b.archive.sent(tc.unwanted); len(sent) > 0 {
				t.Errorf("the page has sent %q", sent)
			}
		})
	}
}

// click clicks on the element that has the focus. count is 2 for the second click of a double click.
func (b *tab) click(count int64) {
	b.t.Helper()
	at := eval[[]float64](b, "{ const r = document.activeElement.getBoundingClientRect(); [r.x + r.width / 2, r.y + r.height / 2] }")
	for _, event := range []string{"mousePressed", "mouseReleased"} {
		b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, err := cdp.Call(ctx, t, input.DispatchMouseEvent, input.DispatchMouseEventParams{
				Type: input.DispatchMouseEventType(event), X: at[0], Y: at[1], Button: "left", ClickCount: count})
			return err
		}))
	}
}

// countRequests makes the page count in the variable posts how often it sends a form.
const countRequests = `{
	const original = fetch
	posts = 0
	fetch = (url, options) => (posts += options?.method === 'POST', original(url, options))
	true
}`

func TestSecondPressWaitsForTheResponse(t *testing.T) {
	b := fillForm(t, "folder-new")
	eval[bool](b.tab, countRequests)
	eval[bool](b.tab, "wanted.click(), wanted.click(), true")
	b.expectResult(formNamed("folder-new"), formUses["folder-new"])
	if posts := eval[int](b.tab, "posts"); posts != 1 {
		t.Errorf("the page has sent %d requests", posts)
	}
}

func TestDoubleClickDoesNotPressTheNextButton(t *testing.T) {
	b := fillForm(t, "drain")
	eval[bool](b.tab, countRequests)
	b.click(1)
	b.await("!loading && document.activeElement.innerText === 'Stop draining'")
	b.click(2)
	if posts := eval[int](b.tab, "posts"); posts != 1 {
		t.Errorf("the page has sent %d requests", posts)
	}
}

func TestLinkOfASharedFileIsInView(t *testing.T) {
	a := harbourStreet()
	id := a.items[0].Pin.CID.String()
	a.files = map[string]string{id: "Dear all"}
	a.versions = slices.Repeat([]items.Version{{Pin: a.items[0].Pin}}, 3)
	b := open(t, a, "/web/items/"+id, laptop)
	b.press("Share")
	b.press("Make link")
	b.inView("#open-link", "/share/")
	b.inView(".share-links small", "/share/")
	b.picture("shared-file")
}
