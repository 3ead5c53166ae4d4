//go:build secondtier

package web_test

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
	"github.com/pinfold/pinfold/pinset"
)

func (a *archive) expectCreated(t *testing.T, want api.NewCluster) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !reflect.DeepEqual(a.created, want) {
		t.Errorf("the page has asked for %+v, want %+v", a.created, want)
	}
}

// pick selects a radio button with the arrow keys, beginning at the first one of its group.
func (b *tab) pick(name string, down int) {
	b.t.Helper()
	b.focus("document.querySelector('[name=" + name + "]:checked')")
	b.do(keytest.Type(strings.Repeat(kb.ArrowDown, down)))
}

func TestFirstStartRestoresASavedKey(t *testing.T) {
	a := harbourStreet()
	a.items = nil
	a.members = a.members[:1]
	a.members[0].Used = 0
	a.members[0].Lent = 20_000_000_000
	a.clusters = []api.Cluster{{Name: "study-pc's cluster", Current: true, FirstStart: true}}
	file := filepath.Join(t.TempDir(), "pinfold.key")
	if err := os.WriteFile(file, []byte("the key"), 0o600); err != nil {
		t.Fatal(err)
	}

	b := open(t, a, "/", desktop)
	b.pick("do", 2)
	b.do(chromedp.SetUploadFiles("[name=key]", []string{file}))
	b.enter("[data-for=restore] [name=invite]", "the invite")
	b.views("first-start-restore")
	b.press("Replace my old computer")
	b.sees("You are in")
	a.change(func() { // no name is sent, so that the old one comes back
		if want := (api.Join{Invite: "the invite", Key: "the key", Replaces: true, Settings: map[string]string{"give": "20GB"}}); !reflect.DeepEqual(a.joined, want) {
			t.Errorf("the page has asked for %+v, want %+v", a.joined, want)
		}
	})
}

func TestFirstStart(t *testing.T) {
	a := harbourStreet()
	a.items = nil
	a.members = a.members[:1]
	a.members[0].Used = 0
	a.members[0].Lent = 265_300_000_000
	a.clusters = []api.Cluster{{Name: "study-pc's cluster", Current: true, FirstStart: true}}
	b := open(t, a, "/", desktop)
	b.sees("Welcome to pinfold")
	b.sees("This computer uses Kubo")
	b.views("first-start")

	b.pick("do", 1)
	b.enter("[name=invite]", "hello")
	b.press("Join the cluster")
	b.sees("This is not an invite. Copy the whole long line from your friend’s message.")
	b.expectError("422")
	b.views("first-start-join")

	b.pick("do", 2) // past the saved key, and back to the first
	b.enter("[name=name]", "Family photos")
	b.unfold("more")
	b.sees("This is permanent, and there is no sharing")
	b.sees("Help a public archive")
	b.pick("readers", 1)
	b.enter("#more [name=member]", "Alice")
	b.press("Start the cluster")
	b.sees("You are in Family photos")
	a.expectCreated(t, api.NewCluster{Name: "Family photos", Isolated: true, Settings: map[string]string{"name": "Alice", "give": "265GB"}})
	b.views("welcome")

	b.press("Start pinfold automatically")
	b.sees("pinfold runs as a service")
	b.press("Set up a phone")
	b.sees("download your key")
	b.views("phone-off")
	b.press("Switch access on")
	b.sees("scan the code")
	b.press("The phone warns that the connection is not private")
	b.sees("3F A9 C1 07")
	b.views("phone-on")
	b.press("Done")
	b.sees("Access is on")
	b.await("location.search === ''")
	b.press("Go to the overview")
	b.sees("The cluster is empty")
}

func twoClusters() *archive {
	a := harbourStreet()
	a.clusters = []api.Cluster{
		{Name: a.name, ID: "harbour", Current: true, Running: true, State: "safe", Members: 8, Used: 900 * gb, Lends: tb},
		{Name: "Choir", ID: "choir", Default: true, Running: true, State: "busy", Members: 3, Used: gb, Lends: 20 * gb},
	}
	return a
}

func TestCreateFurtherClusters(t *testing.T) {
	a := twoClusters()
	b := open(t, a, "/web/clusters", desktop)
	b.views("clusters")
	b.enter("#new [name=name]", "Papers")
	b.pick("readers", 1)
	b.press("Start the cluster")
	b.sees("You have created “Papers”")
	a.expectCreated(t, api.NewCluster{Name: "Papers", Isolated: true})
	b.enter("[name=archive]", "/ipns/archive.example.org")
	b.enter("#volunteer [name=give]", "50")
	b.press("Help this archive")
	b.await("!document.querySelector('#volunteer [data-dirty]')")
	a.expectCreated(t, api.NewCluster{Volunteer: "/ipns/archive.example.org", Settings: map[string]string{"give": "50GB"}})
}

func TestPageUsesKuboOnlyIfItIsTicked(t *testing.T) {
	a := twoClusters()
	a.hasKubo = true
	b := open(t, a, "/web/clusters", desktop)
	b.views("clusters-kubo")
	b.enter("#new [name=name]", "Papers")
	b.press("Start the cluster")
	b.sees("You have created “Papers”")
	a.expectCreated(t, api.NewCluster{Name: "Papers"})

	b.enter("#new [name=name]", "Maps")
	b.focus("document.querySelector('#new [name=kubo]')")
	b.do(keytest.Type(" "))
	b.press("Start the cluster")
	b.sees("You have created “Maps”")
	a.expectCreated(t, api.NewCluster{Name: "Maps", Settings: map[string]string{"ipfs.node": "kubo"}})
}

func TestKeepOutFormerMember(t *testing.T) {
	a := harbourStreet()
	a.members = a.members[:3]
	a.former = []rights.FormerMember{{ID: testPeer("old-laptop"), Name: "old-laptop"}}
	b := open(t, a, "/web/members", desktop)
	b.sees("Can return without a new invite")
	b.picture("former")
	b.do(chromedp.Navigate(b.address + "/web/members?former=" + a.former[0].ID.String()))
	b.views("former-dialog")
	b.press("Evict them")
	b.sees("old-laptop can no longer return")
	b.await("!document.getElementById('former')")
}

func TestAdviceAndLeaving(t *testing.T) {
	a := twoClusters()
	a.needed = pinset.Amount{Copies: 2, Bytes: gb}
	a.findings = []health.Finding{
		{Severity: health.Warning, Title: "too much is lent", Todo: pinset.Advise("free some disk space, or lend less: %s", pinset.DoConfigSetGive.With("SIZE"))},
		{Severity: health.Warning, Title: "a block is <b>damaged</b>", Todo: pinset.Advise("pinfold tries <b>again</b>. Check all blocks: %s", pinset.DoVerify)},
	}
	b := open(t, a, "/web/computer", desktop)
	b.sees("Free some disk space, or lend less: Change what you lend.")
	b.sees("pinfold tries <b>again</b>. Check all blocks: pinfold --cluster harbour verify (in a terminal).")
	b.picture("advice")
	eval[string](b, "location.hash = 'leave'") // as the links in advice do
	b.press("Leave the cluster")
	b.views("leave")
	b.sees("You cannot leave yet: other members still need your copies")
	b.press("Cancel")
	b.press("Drain this computer")
	b.sees("The others are copying what this computer has")
	a.change(func() {
		a.needed = pinset.Amount{}
		a.questions = []pinset.Question{{Code: pinset.TooFewMembers, Text: "too few members would remain"}}
	})
	b.press("Leave the cluster")
	b.sees("Too few members would remain")
	b.await("!document.querySelector('[data-form=leave]').checkValidity()") // the box needs its tick
	b.views("leave-question")
	eval[bool](b, "document.querySelector('[name=yes]').checked = true")
	b.press("Leave now")
	b.sees("You have left the cluster")
	b.accessible()
}
