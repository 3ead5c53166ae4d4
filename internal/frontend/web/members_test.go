//go:build secondtier

package web_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMembers(t *testing.T) {
	a := harbourStreet()
	a.goOffline("attic", time.Now().Add(-50*time.Hour))
	a.isolated = "this computer cannot reach the Internet at the moment. When you are online again, create a new invite"
	a.linked = []pinset.TreeCluster{{Depth: 1, Name: "Kiel City Library", Members: 12, Online: 12, Usable: 4 * tb}, {Depth: 2, Name: "Northern Libraries", Members: 40, Online: 38, Usable: 90 * tb}}
	b := open(t, a, "/web/members", desktop)
	b.sees("7 of 8 are online. Together they lend 8.3 TB")
	b.sees("attic Kiel Offline since")
	b.sees("items wait for them")
	b.views("members")
	b.press("Actions for attic")
	b.sees("Evict this member")
	b.picture("members-menu")
	b.press("Invite someone")
	b.sees("Number of people")
	b.views("members-invite-form")
	b.press("Create the invite")
	b.sees("They install pinfold")
	b.views("members-invite")
	for _, want := range []string{"“Harbour Street photos”", "\npinfold web\n", "Join a cluster", "\npinfold1mz4kq7d2xw"} {
		if message := b.text("#message"); !strings.Contains(message, want) {
			t.Errorf("the message to a friend lacks %q:\n%s", want, message)
		}
	}

	for _, s := range []size{desktop, phone} {
		b.resize(s)
		if below := eval[float64](b, "document.querySelector('dialog .actions button').getBoundingClientRect().bottom - innerHeight"); below > 0 {
			t.Errorf("in a window of %d px, the button Done is %v px below the edge", s.width, below)
		}
	}

	b.press("Copy the message")
	b.sees("Copied")
	b.press("Done")
	b.await("location.search === '' && !document.querySelector('main dialog')")
	b.sees("0 of 1")
	b.press("Close")
	b.await("!document.querySelector('#invite-a3f9ab')")
}

func TestChangeMembers(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/members", desktop)
	ask := func(name, action, sees string) {
		t.Helper()
		b.press("Actions for " + name)
		b.press(action)
		b.sees(sees)
		b.picture("members-" + strings.ReplaceAll(action, " ", "-"))
	}

	ask("attic", "Change role", "What may attic do?")
	b.do(keytest.Type(kb.ArrowDown)) // from Writer to Storage only
	b.press("Change role")
	b.sees("Changed the role of attic")
	b.sees("attic Kiel Online Connection: direct List of items: in sync 1.3 of 1.5 TB 6 Storage only")
	ask("attic", "Drain this member", "The other members fetch what they lack of their")
	b.press("Start draining")
	b.sees("Drained: the others have all items")
	b.press("Undo")
	b.sees("attic keeps their copies")
	ask("attic", "Move their copies", "That member gets")
	b.choose("select[name=by]", "yuki")
	b.press("Show what would change")
	b.sees("Move the copies of attic?")
	b.press("Move the copies")
	b.sees("The copies of attic now move to the other member")
	if got, want := a.lastRequest(), "/replace?by="+testPeer("yuki 雪").String()+"&step=move"; !strings.HasSuffix(got, want) {
		t.Errorf("the page has sent %s, want %s", got, want)
	}

	ask("attic", "Evict this member", "To join again, attic needs a new invite")
	b.press("Cancel")
	b.await("!document.querySelector('main dialog')")
	ask("attic", "Evict this member", "To join again, attic needs a new invite")
	b.press("Evict attic")
	b.sees("attic is no longer a member")
	b.sees("All 7 are online")
}

func TestManyMembers(t *testing.T) {
	a := harbourStreet()
	for i := range 32 {
		m := a.members[1]
		m.Name = fmt.Sprintf("member %03d", i+1)
		m.ID = testPeer(m.Name)
		a.members = append(a.members, m)
	}

	a.goOffline("member 007", time.Now().Add(-time.Hour))
	b := open(t, a, "/web/members", phone)
	b.sees("Offline 1")
	b.accessible()
	b.enter("input[type=search]", "member 00")
	b.sees("All 9")
	b.press("Offline 1")
	b.await("document.querySelectorAll('tbody tr').length === 1")
	b.sees("member 007")
	b.picture("members-many-phone")
}

func TestMembersKeepTheirPlaces(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/members", desktop)
	b.sees("All 8 are online")
	const names = "[...document.querySelectorAll('.people strong')].map(e => e.innerText).join()"
	before := eval[string](b, names)
	a.change(func() {
		a.members[0].Lent = 1
		a.goOffline("yuki 雪", time.Now().Add(-time.Hour))
	})
	b.sees("7 of 8 are online")
	if after := eval[string](b, names); after != before {
		t.Errorf("the members move from %s to %s", before, after)
	}

	b.do(chromedp.Navigate(b.address + "/web/members"))
	b.await("document.querySelector('.people strong').innerText === 'yuki 雪'") // a member with a problem
}

func TestRemovingTheOnlyHolderNeedsConfirmation(t *testing.T) {
	a := harbourStreet()
	a.outcome = rights.Outcome{Leaving: []rights.Leaver{{ID: testPeer("attic"), Name: "attic"}}, Costs: []string{"any share links made by attic end"}}
	a.outcome.Loss = "attic has the only copy of 1 item: Harbour"
	b := open(t, a, "/web/members?do=remove&member="+testPeer("attic").String(), desktop)
	b.sees("attic has the only copy of 1 item")
	b.sees("Any share links made by attic end.")
	b.accessible()
	b.press("Evict attic")
	b.sees("Nothing was changed")
	b.press("Lose these items")
	b.press("Evict attic")
	b.sees("attic is no longer a member")
	b.expectError("422")
}

func TestRemovalNamesWhatOnlyGuestsHave(t *testing.T) {
	a := harbourStreet()
	a.lossWithGuests = "attic and dora have the only copies of 1 item: Harbour"
	a.outcome = rights.Outcome{
		Leaving: []rights.Leaver{{ID: testPeer("attic"), Name: "attic"}},
		Guests:  []rights.Guest{{ID: testPeer("dora"), Name: "dora", InvitedBy: "attic"}},
	}
	b := open(t, a, "/web/members?do=remove&member="+testPeer("attic").String(), desktop)
	b.sees("If you do not keep the guests:")
	b.sees("attic and dora have the only copies of 1 item")
	b.sees("Lose these items")
}

func TestMirrorAMember(t *testing.T) {
	b := open(t, harbourStreet(), "/web/members", desktop)
	b.press("Actions for attic")
	b.press("Mirror them")
	b.sees("holds or has added")
	b.accessible()
	b.press("Start mirroring")
	b.sees("This computer mirrors them")

	b.press("Actions for attic")
	b.press("Stop mirroring them")
	b.sees("This computer keeps its own share")
	b.press("Stop mirroring")
	b.sees("This computer no longer mirrors")
}
