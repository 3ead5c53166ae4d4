//go:build secondtier

package web_test

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/pinfold/pinfold/pinset"
)

// asksBeforeLeaving is true if the browser would ask before it closes the page.
const asksBeforeLeaving = "!dispatchEvent(new Event('beforeunload', { cancelable: true }))"

// withItemNamedLike gives the first item the name of a file, and makes that item a file, too.
func withItemNamedLike(file string) *archive {
	a := harbourStreet()
	a.items[0].Pin.Name = filepath.Base(file)
	a.files = map[string]string{a.items[0].Pin.CID.String(): "other text"}
	return a
}

func TestOpenUploadStaysInViewOnOtherPages(t *testing.T) {
	_, long := folder(t)
	for _, tc := range []struct {
		name, shows string
		given       func(*archive, *tab)
		goOn        func(*archive, *tab)
	}{
		{"being read", "Reading it",
			func(_ *archive, b *tab) {
				b.await("storedSize = () => new Promise((done) => { endReading = () => done(4) }), true")
			},
			func(_ *archive, b *tab) { b.await("endReading(), true") }},
		{"being sent", "",
			func(_ *archive, b *tab) {
				eval[bool](b, `{
					const send = XMLHttpRequest.prototype.send
					XMLHttpRequest.prototype.send = function (body) { body instanceof FormData ? resume = () => send.call(this, body) : send.call(this, body) }
					true
				}`)
			},
			func(_ *archive, b *tab) { b.inView("#uploads small", "Uploading"); b.await("resume(), true") }},
		{"name is taken", "There is already an item",
			func(a *archive, _ *tab) { a.change(func() { a.items[0].Pin.Name = filepath.Base(long) }) },
			func(_ *archive, b *tab) { b.press("Keep both") }},
		{"failed", "Not added. This is too much.",
			func(a *archive, _ *tab) { a.change(func() { a.refusedOnce = "POST /add" }) },
			func(_ *archive, b *tab) { b.expectError("507"); b.press("Try again") }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a := withItemNamedLike("other")
			b := open(t, a, "/web/add", laptop)
			tc.given(a, b)
			b.drop(long)
			b.inView("#uploads small", tc.shows)
			b.await(asksBeforeLeaving)
			b.picture("upload-" + tc.name)

			b.press("Members")
			b.await("document.body.matches('.members') && !loading")
			b.await("scrollTo(0, 1000), true")
			b.inView("#uploads small", tc.shows)
			b.picture("upload-elsewhere-" + tc.name)

			tc.goOn(a, b)
			b.await("!document.querySelector('#uploads li') && !" + asksBeforeLeaving)
			if got := a.lastRequest(); !strings.HasSuffix(got, ".txt has 4 bytes") {
				t.Errorf("the last request is %s", got)
			}
		})
	}
}

func TestQuestionAboutAnAlbumSurvivesTheBackButton(t *testing.T) {
	_, one := folder(t)
	_, two := folder(t)
	b := open(t, harbourStreet(), "/web/items", laptop)
	b.drop(one, two)
	b.sees("Add 2 files")
	b.await(asksBeforeLeaving)
	b.await("history.back(), true")
	b.await("document.body.matches('.items') && document.getElementById('album')?.matches(':modal')")
	b.enter("#album-name", "Lake")
	b.press("Add files")
	b.sees("Members are fetching 1 item") // the list shows it or offers it, depending on the second in which it arrives
}

func TestFailedUploadIntoAFolderOutlastsTheNext(t *testing.T) {
	a, root := withAlbum(2)
	a.refusedOnce = "POST /folders/" + root
	garden, long := folder(t)
	b := open(t, a, "/web/items/"+root, laptop)
	b.drop(long)
	b.sees("Not added.")
	b.expectError("507")
	b.drop(garden)
	b.sees("Added 2 files")
	b.inView("#uploads small", "Not added.")
	b.resize(phone)
	b.accessible()
	b.picture("upload-phone")
}

func TestUploadShowsNoCommand(t *testing.T) {
	_, long := folder(t)
	a := harbourStreet()
	b := open(t, a, "/web/add", laptop)
	for _, hint := range []pinset.Todo{pinset.Advise("leave it out with --ignore"), pinset.Advise("type: %s", pinset.DoConfigSetGive.With("SIZE"))} {
		a.change(func() { a.refuse = pinset.Errorf(pinset.KindRefused, "the disk is full").WithHint("%s", hint) })
		b.drop(long)
		b.sees("Not added.")
		b.expectError("507")
		if got := b.text("#uploads small"); got != "Not added. The disk is full." {
			t.Errorf("the page says %q", got)
		}
		b.press("Dismiss")
	}
}

// The peer takes the same data from the same place for the same item; see TestAddingNeverChangesAnotherItem.
func TestKeepBothAddsFromANewPlace(t *testing.T) {
	_, long := folder(t)
	a := harbourStreet()
	a.files = map[string]string{testCID(filepath.Base(long)).String(): "text"}
	b := open(t, a, "/web/add", laptop)
	b.drop(long)
	b.sees("bilal-nas is fetching it")
	for range 2 {
		b.drop(long)
		b.press("Keep both")
		b.await("!document.querySelector('#uploads li')")
	}

	places := map[string]bool{}
	a.change(func() {
		for _, request := range a.requests {
			if text, found := strings.CutPrefix(request, "POST /add?"); found {
				query, _ := url.ParseQuery(text)
				places[query.Get("from")] = true
			}
		}
	})
	if len(places) != 3 {
		t.Errorf("three uploads come from %v", places)
	}
}

func TestQuestionSaysWhatANewVersionWouldLack(t *testing.T) {
	_, long := folder(t)
	for name, tc := range map[string]struct {
		given func(*archive)
		says  string
	}{
		"file":     {func(*archive) {}, ""},
		"folder":   {func(a *archive) { a.files[a.items[0].Pin.CID.String()+"/a.jpg"] = "" }, "It is a folder. A new version would be only this file, and lack all files of that folder."},
		"followed": {func(a *archive) { a.items[0].Pin.Owner = pinset.FollowOwner + "docs" }, "It follows a folder. A new version would have only this upload, and lack all other files of that folder. It would stay the newest version until the folder changes."},
	} {
		t.Run(name, func(t *testing.T) {
			a := withItemNamedLike(long)
			tc.given(a)
			b := open(t, a, "/web/add", laptop)
			b.drop(long)
			b.sees("Add as new version")
			if got, want := b.text("#uploads small"), strings.TrimSpace("There is already an item with this name. "+tc.says); got != want {
				t.Errorf("the page says %q, want %q", got, want)
			}
		})
	}
}

func TestPageSaysThatADropKeepsEmptyFolders(t *testing.T) {
	garden, _ := folder(t)
	if err := os.Mkdir(filepath.Join(garden, "void"), 0o700); err != nil {
		t.Fatal(err)
	}
	a := harbourStreet()
	b := open(t, a, "/web/add", laptop)
	b.inView(".drop p", "leaves out empty subfolders, which the browser does not report. A drop keeps them.")
	b.drop(garden)
	b.inView(".added", "Garden in the snow")
	b.sees("bilal-nas is fetching it")
	if got := a.lastRequest(); !strings.HasSuffix(got, "/void has 0 bytes") {
		t.Errorf("the last part of the upload is %s", got)
	}
	b.picture("upload-done")
}

func TestUploadReadsPatternsAsTheyWereSaved(t *testing.T) {
	for name, tc := range map[string]struct{ patterns, says string }{
		"lines end in CR":         {"*.tmp\ra+b.jpg\r", "Ignored 1 entry"},
		"comment in Windows-1252": {"# M\xfcller\na+b.jpg\n", "Ignored 1 entry"},
		"pattern in Windows-1252": {"M\xfcller\n", "Not added. Save .pinfoldignore as UTF-8."},
		"UTF-16 after UTF-8":      {"*.tmp\nb\x00\r\x00\n\x00", "Not added. Save .pinfoldignore as UTF-8."},
		"ASCII after UTF-16":      {"\xff\xfea\x00\n\x00bc\r\n", "Not added. Save .pinfoldignore as UTF-8."},
		"joined files":            {"\ufeff*.tmp\n\ufeffa+b.jpg\n", "Ignored 1 entry"},
		"CR in brackets":          {"a[\r+]b.jpg\n", "Ignored 1 entry"},
	} {
		t.Run(name, func(t *testing.T) {
			garden, _ := folder(t)
			if err := os.WriteFile(filepath.Join(garden, ".pinfoldignore"), []byte(tc.patterns), 0o600); err != nil {
				t.Fatal(err)
			}
			b := open(t, harbourStreet(), "/web/add", laptop)
			b.await("document.getElementById('upload-hidden').value = 'all', true")
			b.do(chromedp.SetUploadFiles("#choose-folder", []string{garden}))
			b.sees(tc.says)
		})
	}
}
