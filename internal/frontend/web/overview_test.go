//go:build secondtier

package web_test

import (
	"maps"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestOverview(t *testing.T) {
	b := open(t, harbourStreet(), "/", desktop)
	b.sees("All 12 items are safe")
	b.sees("All 8 online")
	b.views("overview-safe")
}

func TestOverviewUpdatesItself(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/", desktop)
	b.sees("All 12 items are safe")
	a.change(func() { a.goOffline("attic", time.Now().Add(-50*time.Hour)) })
	b.sees("items are short of copies")
	if eval[int](b, "document.querySelectorAll('body').length") != 1 {
		t.Error("the update has replaced the whole page, so that the focus is lost")
	}

	b.sees("wait for attic")
	b.sees("7 of 8 online")
	b.accessible()
	b.picture("overview-attention")
	a.change(func() { a.items = a.items[3:4] }) // attic has no copy of this item
	b.sees("Your item is safe")
	b.sees("You do not need to do anything about attic.")
}

func TestFullDiskCannotLendMore(t *testing.T) {
	a := harbourStreet()
	a.free = 0
	a.goOffline("attic", time.Now().Add(-50*time.Hour))
	b := open(t, a, "/", desktop)
	b.sees("Start pinfold on the computer of attic, check the network, or invite someone.")
	if strings.Contains(b.text(".answer"), "Lend") {
		t.Error("the page offers to lend more disk")
	}
}

// The page shows when the peer stops or the session ends, and recovers without a reload.
func TestPageRecovers(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/", desktop)
	b.sees("All 12 items are safe")
	a.stop(true)
	b.sees("No connection to pinfold. The page shows the state of")
	b.sees("This page cannot tell whether your items are safe.")
	b.await("document.title.startsWith('No connection to pinfold · ') && !document.body.classList.contains('safe')")
	a.items = a.items[:5]
	a.stop(false)
	b.sees("All 5 items are safe")
	b.await("document.getElementById('offline').hidden")
	sessions := a.tokens
	a.change(func() { a.tokens = nil })
	b.sees("You are logged out. To log in again, type pinfold web")
	a.change(func() { a.tokens = sessions })
	b.expectError("")
}

func TestHiddenPageUpdatesItsTab(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/members", desktop)
	b.await("!loading")
	b.await("Object.defineProperty(document, 'hidden', { value: true }) && document.dispatchEvent(new Event('visibilitychange'))")
	a.change(func() { a.goOffline("attic", time.Now().Add(-50*time.Hour)) })
	b.await("Boolean(updateTab())") // instead of waiting for its timer
	b.await("/short of copies · Members · /.test(document.title) && document.querySelector('link[rel=icon]').href.includes('/short.svg')")
}

// TestScreenshots writes the pictures in the documentation; see the flag -pictures.
func TestScreenshots(t *testing.T) {
	if *pictures == "" {
		t.Skip("the flag -pictures is not set")
	}
	a, album := withAlbum(10)
	maps.DeleteFunc(a.files, func(name, _ string) bool { return !strings.Contains(name, "IMG") && !strings.Contains(name, "Evening") })
	for i, it := range a.items[1:] {
		if path.Ext(it.Pin.Name) == "" && i != 5 {
			a.files[it.Pin.CID.String()+"/cover.jpg"] = landscape(3*i + 4)
		}
	}
	b := open(t, a, "/", size{1120, 700, false})
	for name, path := range map[string]string{"overview": "/", "items": "/web/items", "folder": "/web/items/" + album + "?file=2019/July"} {
		b.do(chromedp.Navigate(b.address + path))
		b.await("document.fonts.status === 'loaded' && !loading && [...document.images].every(i => (i.loading = 'eager', i.complete))")
		b.picture(name)
	}
}

// A member can fetch an item that lacks further copies. Such an item counts as short, not as
// fetching.
func TestNoLinkToMoreFetchesIfAllAreShown(t *testing.T) {
	a := harbourStreet()
	it := &a.items[0]
	it.State = pinset.StateShortOfCopies
	it.Missing = []judge.MissingCopy{{Cause: judge.CauseFetching, Reason: pinset.ReasonFetching, Name: "bilal-nas"}}
	a.overview.Fetching = []overview.Item{*it}
	b := open(t, a, "/", desktop)
	b.sees("bilal-nas fetches it")
	if text := b.text("main"); strings.Contains(text, "Show -1 more") {
		t.Errorf("the page offers a negative number of items:\n%s", text)
	}
}

// Disk space does not help if, for example, the cluster has too few members.
func TestNoOfferToLendIfNoSpaceIsNeeded(t *testing.T) {
	a := harbourStreet()
	a.items[0].State = pinset.StateShortOfCopies
	b := open(t, a, "/web/computer", desktop)
	b.sees("You lend")
	if text := b.text("main"); strings.Contains(text, "They fit if you lend") {
		t.Errorf("the page offers to lend more disk:\n%s", text)
	}
}

func TestRemovingEverythingIsNoEmptyArchive(t *testing.T) {
	a := harbourStreet()
	a.items, a.removed = nil, a.items
	b := open(t, a, "/", desktop)
	b.sees("All items were removed")
	b.await("document.querySelector('link[rel=icon]').href.includes('/short.svg')")
	b.picture("overview-removed")
	b.do(chromedp.Navigate(b.address + "/web/items"))
	b.sees("All items were removed. Show removed items")
}

func TestDiskOfAnotherMemberIsNoProblemOfThisComputer(t *testing.T) {
	a := harbourStreet()
	other := &a.members[5]
	other.DiskAway = true
	a.findings = []health.Finding{{Code: "member-disk-away", Severity: health.Error, Peer: other.ID, Title: "the disk of " + other.Name + " has failed"}}
	b := open(t, a, "/", desktop)
	b.sees("Problems of other members")
	b.sees("The IPFS node or the disk does not work")
	if strings.Contains(b.text("main"), "Problems on this computer") {
		t.Error("the page blames this computer")
	}
	b.picture("overview-disk-away")
}

func TestLongVerdictLeavesRoomForTheNameAndTheFilters(t *testing.T) {
	a := harbourStreet()
	for i, state := range pinset.States() {
		a.items[i%len(a.items)].State = state
	}
	b := open(t, a, "/web/items", size{1280, 800, false})
	b.await(`Boolean(document.querySelector('.top .status span').textContent = '191 items have no copy online, and 12 items are lost, and something needs your attention')`)
	b.picture("long-verdict")
	for _, selector := range []string{".archive", ".filters", ".top .inner"} {
		b.await("(e => e.scrollWidth <= e.clientWidth)(document.querySelector('" + selector + "'))")
	}
}
