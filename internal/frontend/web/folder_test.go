//go:build secondtier

package web_test

import (
	"context"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/tiertest/keytest"
	"github.com/pinfold/pinfold/pinset"
)

func (b *tab) shows(name string) {
	b.t.Helper()
	b.await(fmt.Sprintf("document.querySelector('#viewer:modal .stage img[alt=%q]')?.naturalWidth > 0", name))
}

// swipe moves a finger across the screen.
func (b *tab) swipe(from, to float64) {
	b.t.Helper()
	for _, touch := range []input.DispatchTouchEventParams{
		{Type: "touchStart", TouchPoints: []*input.TouchPoint{{X: from, Y: 400}}}, {Type: "touchMove", TouchPoints: []*input.TouchPoint{{X: (3*from + to) / 4, Y: 402}}},
		{Type: "touchMove", TouchPoints: []*input.TouchPoint{{X: (from + to) / 2, Y: 405}}}, {Type: "touchMove", TouchPoints: []*input.TouchPoint{{X: to, Y: 410}}},
		{Type: "touchEnd", TouchPoints: []*input.TouchPoint{}},
	} {
		b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, err := cdp.Call(ctx, t, input.DispatchTouchEvent, touch)
			return err
		}))
	}
}

func TestFolderWithPictures(t *testing.T) {
	a, root := withAlbum(9)
	b := open(t, a, "/web/items/"+root, desktop)
	b.focus(`document.querySelector('.files a')`)
	b.do(keytest.Type(kb.Enter))
	b.sees("July")
	b.focus(`document.querySelector('.files a[href$=July]')`)
	b.do(keytest.Type(kb.Enter))
	b.sees("1 to 15 of 15")
	b.await("[...document.querySelectorAll('.tiles img')].every(i => i.naturalWidth > 0)")
	if icons := eval[string](b, `Promise.all([...document.querySelectorAll('.tiles img')].map(async i =>
		(await fetch(i.src)).headers.get('Content-Type') === 'image/jpeg' ? '' : i.parentNode.title)).then(all => all.join(''))`); icons != "broken.jpghuge.jpgtext.png" {
		t.Errorf("these files have an icon: %s", icons)
	}

	a.change(func() {})
	if a.reads > 0 {
		t.Errorf("thumbnails have counted as %d reads", a.reads)
	}

	b.views("folder")
	b.await(`[...document.querySelectorAll('a')].some(a => a.innerText.trim() === 'Download folder' && new URL(a).searchParams.get('cid') === '` + root + `/2019/July')`)

	b.press("IMG_0002.jpg")
	b.shows("IMG_0002.jpg")
	b.views("viewer")
	b.do(keytest.Type(kb.ArrowRight))
	b.shows("IMG_0003.jpg")
	b.do(keytest.Type(kb.ArrowLeft))
	b.shows("IMG_0002.jpg")
	b.swipe(100, 900) // far enough for the browser to go back
	b.shows("IMG_0001.jpg")
	b.swipe(300, 100)
	b.shows("IMG_0002.jpg")
	b.press("Next file")
	b.shows("IMG_0003.jpg")
	b.do(keytest.Type(kb.Escape))
	b.await("!document.getElementById('viewer') && document.activeElement.title === 'IMG_0003.jpg'")

	b.press("huge.jpg")
	b.sees("This picture is too large for a preview")
	b.await("!document.querySelector('.stage img')")
	b.picture("viewer-huge")
	b.do(keytest.Type(kb.Escape))
	b.await("!document.getElementById('viewer')")

	b.press("Street festival 2026, all cameras")
	b.sees("read me.txt")
	b.enter("#file-search", "nothing")
	b.sees("No file here is called “nothing”")
	b.enter("#file-search", "boat")
	b.await("document.querySelector('.tiles img')?.naturalWidth === 160")
	b.accessible()
	b.press("2020/boat #1?.jpg")
	b.shows("boat #1?.jpg")
	b.press("Close")
	b.await("!document.getElementById('viewer') && document.getElementById('file-search').value === 'boat'")
}

func TestViewerGoesOnToTheNextPage(t *testing.T) {
	a, root := withAlbum(70)
	b := open(t, a, "/web/items/"+root+"?file=2019/July/IMG_0059.jpg", desktop)
	b.shows("IMG_0059.jpg")
	b.sees("1 to 60 of 76")
	b.do(keytest.Type(kb.ArrowRight))
	b.shows("IMG_0060.jpg")
	b.press("Close")
	b.await("!document.getElementById('viewer')")
	b.sees("61 to 76 of 76")
	b.press("Previous page")
	b.sees("1 to 60 of 76")
}

func TestAddAndRemoveFilesInAFolder(t *testing.T) {
	a, root := withAlbum(2)
	garden, long := folder(t)
	b := open(t, a, "/web/items/"+root+"?file=2019/July", desktop)
	b.focus("document.getElementById('add-here')")
	b.do(chromedp.SetUploadFiles("#add-here", []string{long}))
	b.sees("Added " + path.Base(long))
	b.sees("1 to 9 of 9")
	b.drop(garden)
	b.sees("Added 2 files")
	b.sees("Version 3")
	b.press("IMG_0001.jpg")
	b.shows("IMG_0001.jpg")
	b.focus(`document.querySelector('[aria-label="Remove this file"]')`)
	b.do(keytest.Type(kb.Enter))
	b.sees("Removed IMG_0001.jpg")
	b.sees("1 to 9 of 9")
	b.accessible()
	b.picture("folder-changed")
	b.press("Undo")
	b.sees("This is the newest version again")
	if got := a.lastRequest(); !strings.Contains(got, "remove "+a.versions[3].Pin.CID.String()) {
		t.Errorf("Undo has sent %s", got)
	}

	a.change(func() {
		a.move(a.versions[3].Pin.CID.String(), &a.removed, &a.items)
		a.versions[2], a.versions[3] = a.versions[3], a.versions[2]
		a.refuse, a.versions[2].Conflict = pinset.Errorf(pinset.KindRefused, "the disk is full"), true
	})
	b.sees("The newest version lacks the changes of version 3")
	b.drop(long)
	b.sees("Not added. The disk is full.")
	b.expectError("507")
	b.accessible()
	b.picture("folder-apart")
	b.press("Keep the files of both")
	b.sees("now has the files of both")
	b.press("Version 1")
	b.sees("Make this the newest version")
	b.await("document.querySelector('[data-item] #add-here') !== null") // a friend's change turns any open page into this one
}

func TestRestoreOneFile(t *testing.T) {
	a, root := withAlbum(2)
	newest := a.newVersion(root, root+"/2019/July/IMG_0001.jpg").CID
	b := open(t, a, "/web/items/"+newest+"?file=2019/July", desktop)
	b.press("Version 1") // the folder stays open
	b.press("IMG_0001.jpg")
	b.shows("IMG_0001.jpg")
	b.sees("1 of 6") // only pictures and videos count
	b.accessible()
	b.press("Restore")
	b.sees("IMG_0001.jpg is back in the newest version")
	if got := a.lastRequest(); !strings.Contains(got, root+"/restore-file?path=2019%2FJuly%2FIMG_0001.jpg") {
		t.Errorf("the page has sent %s", got)
	}
}

func TestFoldersThatCannotBeChanged(t *testing.T) {
	a, root := withAlbum(1)
	top := "/web/items/" + root
	file := top + "?file=2020/boat+%231%3F.jpg"
	b := open(t, a, file, desktop)
	b.await("document.querySelector('[action*=remove-file]') !== null")
	for _, row := range []struct {
		change func()
		says   string
	}{
		{func() { a.items[0].Pin.Owner = pinset.FollowOwner + "photos" }, `a version of the source "photos"`},
		{func() { a.items[0].Pin.Owner, a.items[0].Pin.Split = "", true }, "is kept in parts"},
	} {
		a.change(row.change)
		b.sees(row.says)
		b.await("!document.querySelector('#add-here, [action*=remove-file]')")
		b.await("document.querySelector('.folder[data-item]') !== null") // so the peer refuses a drop, which makes no other item

		b.do(chromedp.Navigate(b.address + top))
		b.await(fmt.Sprintf("!document.querySelector('[data-open=change]') === %t", a.items[0].Pin.Owner != ""))
		b.do(chromedp.Navigate(b.address + file))
	}

	a.change(func() { a.items[0].Pin.Split, a.members[0].Role = false, "observer" })
	b.await("!document.body.innerText.includes('kept in parts') && !document.querySelector('#add-here, [data-item], [action*=remove-file]')")
}

func TestActionsOnTheWholeItemAreOnlyAtItsTop(t *testing.T) {
	a, root := withAlbum(2)
	a.newVersion(root, root+"/2019/July/IMG_0001.jpg")
	get := getter(t, a)
	actions := []string{`data-open="remove"`, `data-open="change"`, `"version-remove"`, `"version-restore"`, `/web/download?cid=` + root + `"`}

	for file, want := range map[string]bool{"": true, "2019": false, "2019/July/IMG_0001.jpg": false, "missing": false} {
		_, page := get("/web/items/" + root + "?file=" + file)
		for _, action := range actions {
			if got := strings.Contains(page, action); got != want {
				t.Errorf("page of %q has %s = %t, want %t", file, action, got, want)
			}
		}
	}
}
