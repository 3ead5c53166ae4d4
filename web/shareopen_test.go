package web_test

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

func TestShareButtonSharesTheOpenFolder(t *testing.T) {
	a, root := withAlbum(0)
	a.files[root+"/ odd #1 /a.txt"] = "a"
	b := open(t, a, "/web/items/"+root+"?file=+odd+%231+", desktop)
	b.press("Share")
	b.sees("The link opens only this folder")
	b.press("Make link")
	b.sees("Made the link")
	a.expectShared(t, root+"/ odd #1 ")
}

func TestViewerSharesOnePhoto(t *testing.T) {
	a, root := withAlbum(2)
	b := open(t, a, "/web/items/"+root+"?file=2019/July/IMG_0001.jpg", phone)
	b.shows("IMG_0001.jpg")
	b.press("Share this file")
	b.choose("#share select", "Never") // the form has changed, and must still follow the viewer
	b.do(chromedp.KeyEvent(kb.Escape))
	b.press("Next file")
	b.shows("IMG_0002.jpg")
	b.press("Share this file")
	b.sees("Share IMG_0002.jpg with a link")
	b.do(chromedp.KeyEvent(kb.ArrowLeft))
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
