//go:build secondtier

package web_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func (a *archive) expectRequest(t *testing.T, part string) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.ContainsFunc(a.requests, func(r string) bool { return strings.Contains(r, part) }) {
		t.Errorf("no request contains %q: %q", part, a.requests)
	}
}

func TestMakeRenameAndMove(t *testing.T) {
	a, root := withAlbum(2)
	b := open(t, a, "/web/items/"+root+"?file=2019/July", phone)
	b.press("New folder")
	b.enter("#folder-name", "Day #1?")
	b.picture("new-folder")
	b.press("Make folder")
	b.sees("Made the folder Day #1?")
	a.expectRequest(t, "/new?"+url.Values{"name": {"Day #1?"}, "path": {"2019/July"}}.Encode())

	b.press("IMG_0001.jpg")
	b.shows("IMG_0001.jpg")
	b.picture("viewer-rename")
	b.tabTo("Rename or move this file", "\r")
	b.sees("It is in this folder now")
	a.change(func() { a.refuse = pinset.Errorf(pinset.KindConflict, "the name is taken") })
	b.enter("#new-name", "Beach.jpg")
	b.press("Rename")
	b.sees("The name is taken.")
	b.expectError("422")
	a.change(func() { a.refuse = nil })
	b.press("Rename")
	b.sees("Renamed IMG_0001.jpg to Beach.jpg")
	a.expectRequest(t, "/move?name=Beach.jpg&path=2019%2FJuly%2FIMG_0001.jpg")

	b.press("Rename or move") // the open folder
	b.sees("It is in this folder now")
	b.await("!document.querySelector('.files')") // it cannot move into itself
	b.press(a.items[0].Pin.Name)
	b.sees("2020")
	b.views("move")
	b.press("Move here")
	b.sees("Moved July to this folder")
	a.expectRequest(t, "/move?into=&path=2019%2FJuly")
}

// chooseFiles acts like the dialog of a phone, in which several files can have the same name.
func (b *tab) chooseFiles(names ...string) {
	b.t.Helper()
	b.await("typeof addEntries === 'function'")
	eval[bool](b, `{
		const chosen = new DataTransfer(), input = document.getElementById('choose-files')
		for (const name of '`+strings.Join(names, " ")+`'.split(' ')) chosen.items.add(new File(['photo'], name))
		input.files = chosen.files
		input.dispatchEvent(new Event('change', { bubbles: true }))
	}`)
}

func TestSeveralFilesBecomeOneAlbum(t *testing.T) {
	a := harbourStreet()
	a.items[0].Pin.CID = cid.NewCidV1(cid.DagProtobuf, a.items[0].Pin.CID.Hash()) // the other items are raw blocks, and so no folders
	root := a.items[0].Pin.CID.String()
	a.files = map[string]string{root + "/old.jpg": "photo"}
	existing := a.items[0].Pin
	before := len(a.items)
	b := open(t, a, "/web/add", phone)
	b.chooseFiles("image.jpg", "image.jpg", "film.mov")
	b.sees("Add 3 files")
	b.await("document.querySelectorAll('#album-list option').length === 1")
	b.views("album")
	for _, name := range []string{"a/b", "..", existing.Name} {
		b.enter("#album-name", name)
		b.await("!document.getElementById('album-name').validity.valid")
	}

	b.enter("#album-name", "At the lake")
	b.press("Add files")
	b.sees("At the lake bilal-nas is fetching it")
	for _, name := range []string{"image.jpg", "image (2).jpg", "film.mov"} {
		a.expectRequest(t, "At the lake/"+name+" has 5 bytes")
	}

	a.change(func() {
		if added := len(a.items) - before; added != 1 {
			t.Errorf("the files have become %d items", added)
		}
	})

	b.chooseFiles("a.jpg", "b.jpg")
	b.await("document.querySelectorAll('#album-list option').length === 1")
	b.choose("#album-choice", existing.Name[:3])
	b.press("Add files")
	b.sees("Added 2 files.")
	a.expectRequest(t, "POST /folders/"+root)

	b.chooseFiles("c.jpg", "d.jpg")
	b.await("document.querySelectorAll('#album-list option').length > 0")
	b.choose("#album-choice", "No")
	b.press("Add files")
	b.sees("c.jpg bilal-nas is fetching it")
	b.sees("d.jpg bilal-nas is fetching it")
}
