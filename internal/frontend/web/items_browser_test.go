//go:build secondtier

package web_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// hostileNames are names that could damage the page.
var hostileNames = []string{
	`<script>alert(1)</script><img src=x onerror=alert(1)>`, "invoice\u202egpj.exe", "\u200f\u200f\u202e", `"><a href="javascript:alert(1)">x</a>`,
	"👩‍👩‍👧‍👦🏴‍☠️🇺🇦", strings.Repeat("ß", 100), "../../etc/passwd", "{{.Data}}", "a\nb\tc\x00d", " ",
}

// troubled returns an archive with an item in each state.
func troubled() *archive {
	a := harbourStreet()
	a.goOffline("attic", time.Now().Add(-50*time.Hour))
	for i := range a.members {
		a.members[i].Used = a.members[i].Lent
	}

	missing := func(i int, state pinset.State, copies int, m ...judge.MissingCopy) {
		it := &a.items[i]
		it.State = state
		it.Copies = copies
		it.Holders = it.Holders[:copies]
		it.Missing = m
		it.Online = copies
		for i := range m {
			m[i].Peer = testPeer(m[i].Name)
		}
	}

	progress := pinset.Progress{Bytes: 2.1 * gb}
	missing(0, pinset.StateFetching, 1, judge.MissingCopy{Cause: judge.CauseFetching, Reason: pinset.ReasonFetching, Name: "yuki 雪", Progress: progress, Left: 12 * time.Minute},
		judge.MissingCopy{Cause: judge.CauseFetching, Reason: pinset.ReasonFetching, Name: "bilal-nas"})
	missing(6, pinset.StateShortOfCopies, 2, judge.MissingCopy{Cause: judge.CauseFull, Reason: pinset.ReasonDiskFull, Name: "City Library, Harbour Street branch, reading room"})
	missing(7, pinset.StateWaiting, 2, judge.MissingCopy{Cause: judge.CausePaused, Reason: pinset.ReasonPaused, Name: "bilal-nas", Retry: time.Date(2026, 12, 24, 22, 0, 0, 0, time.Local)})
	a.items[10].Size = 0
	missing(10, pinset.StateNotFound, 0, judge.MissingCopy{Cause: judge.CauseNoProvider, Reason: pinset.ReasonNotFound, Name: "bilal-nas"})
	missing(11, pinset.StateNoCopyOnline, 0, judge.MissingCopy{Cause: judge.CauseOffline, Reason: pinset.ReasonOffline, Name: "attic", Since: time.Now().Add(-50 * time.Hour)})
	return a
}

func TestItems(t *testing.T) {
	a := troubled()
	b := open(t, a, "/web/items", desktop)
	b.sees("yuki 雪 and bilal-nas are fetching it, 62 %, 12 minutes left")
	b.sees("Waits for attic, offline since")
	b.sees("No other member has 14.2 GB free.")
	b.sees("Waits for City Library, Harbour Street branch, reading room, who has no disk space left.")
	b.sees("bilal-nas has paused fetching")
	b.sees("Nobody who is online has it. Ask the person who shared it to switch on their computer, or check the network.")
	b.sees("3 copies")
	b.sees("Only members that are offline have it. attic is offline since")
	b.press("Select Lake house, summer 2019 🌊")
	if !eval[bool](b, fmt.Sprintf("document.querySelector('#item-%s .name .icon circle') !== null", a.items[10].Pin.CID)) {
		t.Error("an item that nobody has looks like a folder")
	}

	b.views("items")
	b.resize(phone)
	if hidden := eval[int](b, "[...document.querySelectorAll('.filters a')].filter(a => a.getBoundingClientRect().right > innerWidth).length"); hidden > 0 {
		t.Errorf("%d filters are outside of the window", hidden)
	}
}

func TestSearchItems(t *testing.T) {
	b := open(t, troubled(), "/web/items", desktop)
	b.choose("select[name=sort]", "By")
	b.await("document.querySelector('.name a').innerText.startsWith('Choir')")
	eval[bool](b, "(window.field = document.querySelector('input[type=search]')).focus(), true")
	b.enter("input[type=search]", "2019 lake")
	b.sees("All 1")
	b.sees("1 to 1 of 1")
	if rows := eval[int](b, "document.querySelectorAll('tbody tr').length"); rows != 1 {
		t.Errorf("%d rows after the search, want 1", rows)
	}
	if !eval[bool](b, "document.activeElement === field") {
		t.Error("the search field has lost the focus")
	}

	b.enter("input[type=search]", "2019 lakex")
	b.sees("No item is called “2019 lakex”")
	b.press("Clear the search")
	b.sees("1 to 12 of 12")
	b.press("No copy online 1")
	b.sees("1 to 1 of 1")
	b.sees("Not found 1")
}

// The links on the overview lead to the right items.
func TestItemsOfOverview(t *testing.T) {
	b := open(t, troubled(), "/", desktop)
	if width := eval[float64](b, "document.querySelector('.answer .icon').firstElementChild.getBBox().width"); width < 20 {
		t.Error("the outline of the icon covers the shapes before it")
	}
	b.press("Show the item") // another one was not found, which is no alarm
	b.sees("1 to 1 of 1")
	b.do(chromedp.Navigate(b.address + "/web/items?peer=" + testPeer("attic").String()))
	b.sees("Only items that wait for attic")
	b.sees("Wedding of Aylin")
}

func TestItemsHavePages(t *testing.T) {
	a := harbourStreet()
	for i := range 110 {
		a.add(fmt.Sprintf("Letter %03d", i), 1000, time.Now().Add(-time.Hour*time.Duration(i+1000)))
	}

	b := open(t, a, "/web/items?search=letter", desktop)
	b.sees("1 to 50 of 110")
	b.press("Next")
	b.sees("51 to 100 of 110")
	b.press("Next")
	b.sees("Letter 109")
	b.press("Previous")
	b.sees("51 to 100 of 110")
	b.press("Previous")
	b.sees("1 to 50 of 110")
}

// A new item must not move a row that somebody is about to click.
func TestNewItemsDoNotMoveOthers(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/items", desktop)
	b.sees("1 to 12 of 12")
	a.change(func() { a.add("Garden in the snow", gb, time.Now().Add(time.Minute)) })
	b.sees("1 new item")
	if strings.Contains(b.text("table"), "Garden") {
		t.Error("the list already contains the new item")
	}

	b.press("1\u00a0new item")
	b.sees("Garden in the snow")
	a.change(func() { a.items[0].Copies = 2 })
	b.sees("2 of 3")
	b.sees("Garden in the snow")
}

func TestRemoveItemsAndUndo(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/items", desktop)
	b.press("Select all items on this page")
	b.press("Select House papers")
	a.change(func() { a.items[0].Copies = 2 })
	b.sees("2 of 3")
	if n := eval[int](b, "document.querySelectorAll('tbody :checked').length"); n != 11 {
		t.Errorf("%d items are selected after an update, want 11", n)
	}

	b.press("Remove")
	b.accessible()
	b.picture("items-remove")
	b.press("Remove for everyone")
	b.sees("Removed 11 items")
	b.sees("1 to 1 of 1")
	b.press("Undo")
	b.sees("Restored 11 items")
	b.sees("1 to 12 of 12")
}

func TestUndoTooLate(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/items/"+a.items[0].Pin.CID.String(), phone)
	b.press("Remove")
	b.press("Remove for everyone")
	b.sees("Removed Street festival 2026, all cameras")
	a.change(func() { a.removed = nil })
	b.press("Undo")
	b.sees("These items can no longer be restored.")
	b.expectError("422")
}

func TestRemoveItemByKeyboard(t *testing.T) {
	b := open(t, harbourStreet(), "/web/items", desktop)
	b.tabTo("Select Lake house, summer 2019 🌊", " ")
	b.tabTo("Remove", "\r")
	b.tabTo("Remove for everyone", "\r")
	b.sees("Removed Lake house, summer 2019 🌊")
	b.tabTo("Undo", "\r")
	b.sees("Restored Lake house, summer 2019 🌊")
}

func TestRestoreRemovedItem(t *testing.T) {
	a := harbourStreet()
	a.move(a.items[0].Pin.CID.String(), &a.items, &a.removed)
	b := open(t, a, "/web/items", phone)
	b.press("Trash")
	b.sees("Removed today at")
	b.sees("by study-pc. You can restore it until")
	b.accessible()
	b.picture("items-removed")
	b.resize(desktop)
	if wide := eval[float64](b, "document.querySelector('td button').getBoundingClientRect().right - document.querySelector('table').getBoundingClientRect().right"); wide > 0 {
		t.Errorf("the button is %g px outside of the table", wide)
	}

	b.press("Restore")
	b.sees("Restored Street festival 2026, all cameras")
	b.sees("There are no removed items")
}

func TestUndoMassRemoval(t *testing.T) {
	a := harbourStreet()
	for range massRemoval {
		a.move(a.items[0].Pin.CID.String(), &a.items, &a.removed)
	}
	b := open(t, a, "/", phone)
	b.sees("attic has removed 5 of")
	b.accessible()
	b.picture("mass-removal")
	b.press("Undo")
	b.sees("Restored")
}

func TestEmptyTheTrash(t *testing.T) {
	a := harbourStreet()
	a.move(a.items[0].Pin.CID.String(), &a.items, &a.removed)
	b := open(t, a, "/web/items?state=removed", phone)
	b.picture("items-removed-phone")
	b.press("Empty the trash")
	b.press("Delete for good")
	b.sees("No answer from attic")
	b.sees("There are no removed items")
}

func TestAcceptToEmptyTheTrash(t *testing.T) {
	a := harbourStreet()
	a.findings = []health.Finding{{Code: pinset.TrashRequestCode, Severity: health.Warning, Title: "an admin asks you to delete 2 GB in the trash for good"}}
	b := open(t, a, "/", phone)
	b.sees("An admin asks you to delete 2 GB")
	b.accessible()
	b.picture("trash-request")
	b.press("Empty the trash")
	b.press("Delete for good")
	b.sees("Freed 2 GB")
}

func TestHostileNames(t *testing.T) {
	a := harbourStreet()
	a.items = nil
	for _, name := range hostileNames {
		a.add(name, gb, time.Now())
	}

	b := open(t, a, "/web/items", phone)
	b.sees("<script>alert(1)</script>")
	b.accessible()
	b.picture("items-hostile")
	pages := eval[string](b, "Promise.all([...document.querySelectorAll('.name a')].map(a => fetch(a.href).then(r => r.text()))).then(all => all.join())")
	if n := strings.Count(pages, "Who has it"); n != len(hostileNames) || strings.Contains(pages, "<script>alert") {
		t.Errorf("%d pages of %d items", n, len(hostileNames))
	}
}
