//go:build secondtier

package web_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/tiertest/keytest"
	"github.com/pinfold/pinfold/pinset"
)

func TestComputer(t *testing.T) {
	a := harbourStreet()
	a.goOffline("attic", time.Now().Add(-50*time.Hour))
	a.members[0].Traffic = "fetched 2 GB today, 84 GB of 300 GB this month; large downloads only at 22:00-07:00"
	b := open(t, a, "/web/computer", desktop)
	b.sees("GB of 1.43 TB")
	b.sees("900 GB in use")
	for _, group := range []string{"everyday", "membership", "network", "programs"} {
		b.unfold(group)
	}
	b.sees("for an auditor")
	b.sees("/dns4/home.example.org/tcp/4012/p2p/")
	b.sees("Street festival 2026")
	b.sees("yuki 雪 added 22 items")
	b.views("this-computer")
	places := func() (out []float64) {
		for _, s := range []size{desktop, phone} {
			b.resize(s)
			out = append(out, eval[float64](b, "document.querySelector('.slider').getBoundingClientRect().top + scrollY"))
		}
		return out
	}

	before := places()
	b.enter("input[name=give]", "1200")
	b.await("document.querySelector('.lend .save').checkVisibility({ visibilityProperty: true })")
	if after := places(); !slices.Equal(after, before) {
		t.Errorf("while somebody types, the slider moves from %v to %v px", before, after)
	}
	b.picture("this-computer-typing")
}

func TestChangeSettingsOfComputer(t *testing.T) {
	a := harbourStreet()
	a.goOffline("attic", time.Now().Add(-50*time.Hour))
	b := open(t, a, "/web/computer", desktop)
	need := strings.TrimPrefix(b.text(".need button"), "Lend ")
	b.press("Lend " + need)
	b.sees("Saved")
	if want := pinset.FormatSize(1000*gb + a.state().NeedSpace); pinset.FormatSize(a.members[0].Lent) != want {
		t.Errorf("the computer lends %s, want %s", pinset.FormatSize(a.members[0].Lent), want)
	}

	b.enter("input[name=give]", "4000")
	b.do(keytest.Type(kb.Enter))
	b.sees("The disk has room for 1.43 TB at most.")
	b.expectError("422")
	if typed := eval[string](b, "document.querySelector('input[name=give]').value"); typed != "4000" {
		t.Errorf("after an error, the field contains %q", typed)
	}

	b.picture("this-computer-error")
	b.press("Pause fetching")
	b.press("For 1 hour")
	b.sees("Online, but starts no new download until")
	b.unfold("network")
	b.sees("Nothing is fetched until")
	b.press("Overview")
	b.sees("of 1.04 TB Paused until")
	b.press("This computer")
	b.press("Fetch again")
	b.sees("Pause fetching")
	b.press("Open on your phone")
	b.sees("Every device that can reach this computer sees the login page")
	b.picture("this-computer-closed-phone")
	b.press("Switch access on")
	b.sees("scan the code")
	b.picture("this-computer-open-phone")
	b.do(keytest.Type(kb.Escape))
	b.await("location.search === '' && !document.querySelector('dialog[open]')")
	b.unfold("everyday")
	b.press("Switch access off")
	b.sees("Access for phones in your network is off")
}

func TestChangeOtherSettingsOfComputer(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/computer", phone)
	b.focus("document.querySelector('[type=range]')")
	b.do(keytest.Type(kb.End + kb.Enter)) // lends as much as possible
	b.await("document.querySelector('input[name=give]').value === '1430'")
	b.sees("Saved")
	b.unfold("network")
	b.enter("input[name='traffic.day']", "5 GB")
	b.press("Save")
	b.await("document.querySelector('input[name=\"traffic.day\"]').form.dataset.dirty === undefined")
	b.unfold("membership")
	b.enter("input[name=household]", "attic")
	b.press("Save")
	b.await("document.querySelector('input[name=household]').form.dataset.dirty === undefined")
	a.mu.Lock()
	if a.settings["give"] != "1430GB" || a.settings["traffic.day"] != "5 GB" || a.settings["household"] != "attic" {
		t.Errorf("the settings are now %v", a.settings)
	}

	a.mu.Unlock()
	b.press("Log out")
	b.sees("To get a new login link, type this")
	b.expectError("401")
}

func TestAllEvents(t *testing.T) {
	b := open(t, harbourStreet(), "/web/computer", phone)
	b.sees("yuki 雪 added 22 items")
	b.press("Show all events")
	b.sees("yuki 雪 added 3 items")
	b.await("!document.body.innerText.includes('Show all events')")
}
