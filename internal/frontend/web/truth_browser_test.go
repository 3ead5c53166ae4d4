//go:build secondtier

package web_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/pinfold/pinfold/pinset"
)

// withItems returns an archive with n items, of which "item 0" is the newest.
func withItems(n int) *archive {
	a := harbourStreet()
	a.items = nil
	for i := range n {
		a.add(fmt.Sprint("item ", i), gb, time.Now().Add(-time.Duration(i+1)*time.Hour))
	}
	return a
}

func TestRemovingTheLastPageShowsTheOneBefore(t *testing.T) {
	b := open(t, withItems(51), "/web/items?offset=50", desktop)
	b.press("Select item 50")
	b.press("Remove")
	b.press("Remove for everyone")
	b.sees("Removed item 50")
	b.sees("1 to 50 of 50")
}

func TestEmptyFilterIsNoEmptyCluster(t *testing.T) {
	b := open(t, harbourStreet(), "/web/items?peer="+testPeer("attic").String(), desktop)
	b.sees("There are no such items now")
}

func TestLargeRemovalCanBeUndone(t *testing.T) {
	a := withItems(50)
	for i := range a.items {
		a.items[i].Pin.Owner = "list:" + strings.Repeat("long name ", 5) // the references then exceed the size of a cookie
	}
	b := open(t, a, "/web/items", desktop)
	b.press("Select all items on this page")
	b.press("Remove")
	b.press("Remove for everyone")
	b.sees("Removed 50 items")
	b.press("Undo")
	b.sees("Restored 50 items")
}

func TestDeleteOneItemOfTheTrash(t *testing.T) {
	a := withItems(3)
	a.removed, a.items = a.items[:2], a.items[2:]
	want := "POST /trash/empty?keys=" + url.QueryEscape(a.removed[1].Pin.Key())
	b := open(t, a, "/web/items?state=removed", desktop)
	b.views("trash")
	b.press("Delete") // in the last row
	b.sees("Delete item 1 for good?")
	b.press("Delete for good")
	b.sees("Freed 2 GB")
	if got := a.lastRequest(); got != want {
		t.Errorf("the page has sent %s, want %s", got, want)
	}
}

func TestCopiesMoveOnlyToMembersWhoTakeThem(t *testing.T) {
	a := harbourStreet()
	a.members = a.members[:5]
	a.members[1].Role = "observer"
	a.members[3].State = "draining"
	a.members[4].Lent = 0
	b := open(t, a, "/web/members?do=move&member="+testPeer("attic").String(), desktop)
	b.sees("Move the copies of attic")
	if got := eval[string](b, "[...document.querySelectorAll('[name=by] option')].map(o => o.value).join()"); got != a.members[0].ID.String() {
		t.Errorf("the choices are %q, want only study-pc", b.text("[name=by]"))
	}

	a.change(func() { a.members[0].Lent = 0 })
	b.sees("No other member can take copies now")
}

func TestPageSaysThatADrainHasFinished(t *testing.T) {
	a := harbourStreet()
	a.members[0].State = "draining"
	a.needed = pinset.Amount{Copies: 1}
	b := open(t, a, "/web/computer", desktop)
	b.sees("The others are copying what this computer has")

	a.change(func() {
		a.needed = pinset.Amount{}
		a.members[0].Held = 1 // the number of copies changes as the drain goes on
	})
	b.sees("The drain has finished")
	b.press("Leave the cluster")
	b.press("Leave now")
	b.sees("ipfs repo gc frees the space")

	a.change(func() {
		a.items = nil
		a.members[0].Held = 0
	})
	b.do(chromedp.Navigate(b.address + "/web/members"))
	b.sees("Drained: has no copies left")
}

func TestPreviewSaysThatATextGoesOn(t *testing.T) {
	a, root := withAlbum(0)
	a.files[root+"/fits.txt"] = strings.Repeat("1234567\n", 8<<10)
	a.files[root+"/long.txt"] = a.files[root+"/fits.txt"] + "!"
	b := open(t, a, "/web/items/"+root+"?file=long.txt", desktop)
	const note = "This is only the first 64 kB"
	b.sees(note)
	b.picture("long-text")

	b.do(chromedp.Navigate(b.address + "/web/items/" + root + "?file=fits.txt"))
	b.sees("1234567")
	if strings.Contains(b.text("body"), note) {
		t.Error("a text that is shown in full has the note, too")
	}
}
