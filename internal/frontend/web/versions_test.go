//go:build secondtier

package web_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
	"github.com/pinfold/pinfold/pinset"
)

func TestVersionsOfAnItem(t *testing.T) {
	a := harbourStreet()
	a.versions = []items.Version{{Pin: a.items[11].Pin, Size: gb}, {Pin: a.items[10].Pin, Size: gb, Changes: &pinset.FileChanges{Added: 2, Removed: 1}}}
	b := open(t, a, "/web/items/"+a.items[10].Pin.CID.String(), desktop)
	b.sees("2 files added, 1 removed")
	b.accessible()
	b.picture("item-versions")
	b.press("Version 1")
	b.sees("This is an older version.")
	b.press("Remove") // the last of these buttons is that of version 1
	b.sees("Removed version ")
}

func TestUploadAsksAboutAName(t *testing.T) {
	a := harbourStreet()
	_, long := folder(t)
	a.items[0].Pin.Name = filepath.Base(long)
	a.files = map[string]string{a.items[0].Pin.CID.String(): "other text"}
	b := open(t, a, "/web/add", desktop)
	b.drop(long)
	b.sees("There is already an item with this name")
	b.accessible()
	b.press("Add as new version")
	b.sees(`Added, but the new version lacks "bob.jpg".`)
	b.sees("bilal-nas is fetching it")
}

func TestNewVersionIsRemovedLikeAnyOther(t *testing.T) {
	a := harbourStreet()
	a.items[10].Pin.Created = time.Now()
	a.versions = []items.Version{{Pin: a.items[11].Pin}, {Pin: a.items[10].Pin}}
	b := open(t, a, "/web/items/"+a.items[10].Pin.CID.String(), desktop)
	b.focus(`document.querySelector('[aria-label="Remove version 2"]')`)
	b.do(keytest.Type(kb.Enter))
	b.sees("Removed version ")
}

func TestPageAsksBeforeTheOnlyVersionOfAFileGoes(t *testing.T) {
	a := harbourStreet()
	a.versions = []items.Version{{Pin: a.items[11].Pin}, {Pin: a.items[10].Pin}}
	withOwnFiles(a)
	b := open(t, a, "/web/items/"+a.items[10].Pin.CID.String(), desktop)
	b.focus(`document.querySelector('[aria-label="Remove version 2"]')`)
	b.do(keytest.Type(kb.Enter))
	b.sees("dog.jpg")
	b.expectError("422")
	b.accessible()
	b.picture("question")
	b.press("Remove anyway")
	b.sees("Removed version ")
}

func TestRemovedVersionsReturnTogether(t *testing.T) {
	a := harbourStreet()
	for range 3 {
		a.items[0].Pin.Name = "Summer"
		a.items[0].Pin.Item = 7
		a.move(a.items[0].Pin.CID.String(), &a.items, &a.removed)
	}
	b := open(t, a, "/web/items?state=removed", desktop)
	b.sees("3 versions")
	b.sees("1 to 1 of 1")
	b.press("Restore")
	b.sees("Restored Summer")
	b.sees("There are no removed items")
}

func TestRemovedOlderVersionIsNotCalledItsItem(t *testing.T) {
	a := harbourStreet()
	a.items[11].Pin.Name = "Summer"
	a.versions = []items.Version{{Pin: a.items[11].Pin}, {Pin: a.items[10].Pin}}
	b := open(t, a, "/web/items/"+a.items[11].Pin.CID.String(), desktop)
	b.await(`(document.querySelector('[data-form=item-remove]').requestSubmit(), true)`)
	b.sees("Removed version 1 of Summer")
}

func TestOverviewDoesNotCountOlderVersions(t *testing.T) {
	a := harbourStreet()
	a.items = a.items[:3]
	a.items[1].Older = true
	a.items[2].Older = true
	open(t, a, "/", desktop).sees("Your item is safe")
}
