//go:build secondtier

package web_test

import (
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
)

func TestShareButtonSharesTheOpenFolder(t *testing.T) {
	a, root := withAlbum(0)
	a.files[root+"/ odd #1 /a.txt"] = "a"
	b := open(t, a, "/web/items/"+root+"?file=+odd+%231+", desktop)
	b.press("Share folder")
	b.sees("The share link opens only this folder")
	b.press("Make link")
	b.sees("Made the share link")
	a.expectShared(t, root+"/ odd #1 ")
}

func TestViewerSharesOnePhoto(t *testing.T) {
	a, root := withAlbum(2)
	b := open(t, a, "/web/items/"+root+"?file=2019/July/IMG_0001.jpg", phone)
	b.shows("IMG_0001.jpg")
	b.press("Share this file")
	b.choose("#share select", "Never") // the form has changed, and must still follow the viewer
	b.do(keytest.Type(kb.Escape))
	b.press("Next file")
	b.shows("IMG_0002.jpg")
	b.press("Share this file")
	b.sees("Share IMG_0002.jpg")
	b.do(keytest.Type(kb.ArrowLeft))
	b.picture("share-photo")
	b.press("Make link")
	b.await("document.querySelector('#viewer:modal .open-link') && !document.querySelector('#share:modal')")
	b.views("shared-photo")
	a.expectShared(t, root+"/2019/July/IMG_0002.jpg")
}

func (a *archive) expectShared(t *testing.T, path string) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.shares) != 1 || a.shares[0].Name != path {
		t.Errorf("shared %+v, want %q", a.shares, path)
	}
}

func TestItemListsALinkWhoseVersionIsGone(t *testing.T) {
	a, root := withAlbum(0)
	name := a.items[0].Pin.Name
	gone := testCID("a removed version")
	a.shares = []gateway.Share{
		{CID: testCID("old"), Root: gone, Name: name + "/2019", URL: "http://127.0.0.1:8081/old", Unpinned: true},
		{CID: testCID("other"), Root: gone, Name: name + " 2/2019", Unpinned: true},
	}
	b := open(t, a, "/web/items/"+root, desktop)
	b.sees("Does not work any more, because no version has exactly this content")
	b.await("document.querySelectorAll('.share-links li').length === 1 && !document.querySelector('.share-links [data-copy]')")
}
