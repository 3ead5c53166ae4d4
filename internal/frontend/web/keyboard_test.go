//go:build secondtier

package web_test

import (
	"context"
	"net/url"
	"slices"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/pinset"
)

// The tab key leads to every control of every page, and the browser shows where the focus
// is.
func TestKeyboard(t *testing.T) {
	a := harbourStreet()
	a.items = a.items[:3]
	a.members = a.members[:3]
	a.addSourcesAndRules()
	a.files = map[string]string{a.items[0].Pin.CID.String() + "/2019/a.png": photo(), a.items[0].Pin.CID.String() + "/2019/b.txt": ""}
	b := open(t, a, "/", desktop)
	tab := chromedp.Func(func(ctx context.Context, t *chromedp.Target) error { // does not release the key, because that takes as long as pressing it
		_, err := cdp.Call(ctx, t, input.DispatchKeyEvent, *kb.Encode('\t')[0])
		return err
	})
	for _, s := range []size{desktop, phone} {
		b.resize(s)
		for _, path := range []string{"/", "/web/items", "/web/items/" + a.items[0].Pin.CID.String() + "?file=2019", "/web/add", "/web/follow?folder=" + url.QueryEscape(t.TempDir()), "/web/members", "/web/computer", "/web/plan", "/web/sources", "/web/rules", "/web/welcome"} {
			b.do(chromedp.Navigate(b.address + path))
			controls := eval[int](b, `(() => { // a page that updates itself may replace its elements, so remember what they are
				document.querySelectorAll('details.group').forEach(group => group.open = true)
				const describe = e => [e.tagName, e.getAttribute('aria-label') ?? e.innerText.trim(), e.getAttribute('href'), e.name, e.type].join(' ')
				left = new Set([...document.querySelectorAll('a[href], button, input, select, summary, textarea')]
					.filter(e => e.checkVisibility({ visibilityProperty: true }) && !e.disabled && e.type !== 'hidden' && e.tabIndex >= 0).map(describe))
				addEventListener('focusin', ({ target }) => {
					if (left.delete(describe(target)) && getComputedStyle(target).outlineStyle === 'none') console.error('no visible focus: ' + target.outerHTML)
				})
				document.querySelector('.skip').focus()
				return left.size
			})()`)

			for range 3 { // a field for a time takes several presses of the key
				b.do(slices.Repeat([]chromedp.Action[chromedp.Void]{tab}, controls)...)
				if eval[int](b, "left.size") == 0 {
					break
				}
			}

			for _, missed := range eval[[]string](b, "[...left]") {
				t.Errorf("%s, %d px: the tab key does not lead to %s", path, s.width, missed)
			}
		}
	}
}

// Names of members can contain HTML, marks that turn the text around, and 255 bytes.
func TestHostileMemberNames(t *testing.T) {
	a := harbourStreet()
	a.members = a.members[:1]
	for _, name := range hostileNames {
		a.members = append(a.members, pinset.Peer{ID: testPeer(name), Name: name, Connected: true, Agrees: true, State: "active", Role: "writer", Household: name, Lent: tb})
	}
	b := open(t, a, "/web/members", phone)
	for _, path := range []string{"/web/members", "/", "/web/plan"} {
		b.do(chromedp.Navigate(b.address + path))
		b.await("document.body.textContent.includes('<script>alert(1)</script>')")
		b.accessible()
	}
}
