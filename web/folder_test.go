package web_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

// answerFolder answers the requests that list or change a folder, and reports whether r was one.
func (a *archive) answerFolder(w http.ResponseWriter, r *http.Request) bool {
	root, isFolder := strings.CutPrefix(r.URL.Path, "/folders/")
	at := path.Join(root, r.URL.Query().Get("path"))
	var answer any
	switch {
	case isFolder && r.Method == http.MethodGet:
		answer = a.folderPage(at, r.URL.Query())
	case isFolder && a.refuse != nil:
		problem := api.NewProblem(a.refuse, 0)
		w.WriteHeader(problem.Status)
		answer = problem
	case isFolder && r.Method == http.MethodDelete:
		answer = a.newVersion(root, at)
	case isFolder && strings.Contains(root, "/"): // a new folder or a move
		answer = a.newVersion(path.Dir(root), "")
	case isFolder:
		made := a.newVersion(root, "")
		parts, _ := r.MultipartReader()
		for part, err := parts.NextPart(); err == nil; part, err = parts.NextPart() {
			_, params, _ := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
			name, _ := url.QueryUnescape(params["filename"])
			a.files[path.Join(made.CID, r.URL.Query().Get("path"), name)] = "new"
		}
		answer = made
	case strings.HasPrefix(r.URL.Path, "/versions/") && r.Method == http.MethodPost:
		i := slices.IndexFunc(a.versions, func(v cluster.Version) bool { return strings.Contains(r.URL.Path, v.Pin.CID.String()) })
		chosen := cluster.Version{Pin: a.versions[i].Pin}
		a.versions = append(slices.Delete(a.versions, i, i+1), chosen)
		answer = api.NewVersion{CID: chosen.Pin.CID.String()}
	default:
		return false
	}

	_ = json.NewEncoder(w).Encode(answer)
	return true
}

func (a *archive) folderPage(at string, q url.Values) api.FolderPage {
	entries := map[string]api.Link{}
	for file, content := range a.files {
		name, isInside := strings.CutPrefix(file, at+"/")
		first, _, isDir := strings.Cut(name, "/")
		if search := q.Get("search"); isInside && search == "" {
			entries[first] = api.Link{Name: first, Dir: isDir, Size: uint64(len(content))}
		} else if isInside && strings.Contains(path.Base(name), search) {
			entries[name] = api.Link{Name: name, Size: uint64(len(content))}
		}
	}

	names := slices.Sorted(maps.Keys(entries))
	offset, _ := strconv.Atoi(q.Get("offset"))
	limit, _ := strconv.Atoi(q.Get("limit"))
	if i := slices.Index(names, q.Get("at")); i >= 0 {
		offset = i - i%limit
	}

	page := api.FolderPage{Offset: offset, Total: len(names)}
	for _, name := range names[offset:min(offset+limit, len(names))] {
		page.Entries = append(page.Entries, entries[name])
	}
	return page
}

// newVersion adds a copy of an item without one file.
func (a *archive) newVersion(root, without string) api.NewVersion {
	for _, it := range a.items {
		if it.Pin.CID.String() == root {
			if len(a.versions) == 0 {
				a.versions = []cluster.Version{{Pin: it.Pin}}
			}
			it.Pin.CID = testCID(root + without)
			a.items, a.versions = append(a.items, it), append(a.versions, cluster.Version{Pin: it.Pin})
		}
	}

	made := api.NewVersion{CID: testCID(root + without).String(), Before: root}
	for file, content := range maps.Clone(a.files) {
		if name, found := strings.CutPrefix(file, root); found && file != without {
			a.files[made.CID+name] = content
		}
	}
	return made
}

// landscape returns one of many small JPEG files that show the sun above hills.
func landscape(n int) string {
	p := image.NewRGBA(image.Rect(0, 0, 240, 160))
	for y := range 160 {
		for x := range 240 {
			c, dx, dy := color.RGBA{uint8(90 + n*23%140 + y/8), uint8(150 + y/3), uint8(230 - n*17%90), 255}, x-70-n*31%100, y-30-n*7%40
			if y > 110+(x-n*50%240)*(x-n*50%240)/900 {
				c = color.RGBA{uint8(30 + n*11%60), uint8(160 - y/2), 60, 255}
			} else if dx*dx+dy*dy < 200 {
				c = color.RGBA{255, 240, 190, 255}
			}
			p.SetRGBA(x, y, c)
		}
	}

	var out bytes.Buffer
	_ = jpeg.Encode(&out, p, nil)
	return out.String()
}

// withAlbum returns an archive with an item whose folder "2019/July" has some photos, and three
// files that only look like photos.
func withAlbum(photos int) (a *archive, root string) {
	a = harbourStreet()
	root = a.items[0].Pin.CID.String()
	huge := []byte(landscape(0))
	copy(huge[bytes.Index(huge, []byte{0xff, 0xc0})+5:], []byte{0xc3, 0x50, 0xc3, 0x50}) // 50,000 × 50,000 pixels
	july := root + "/2019/July/"
	a.files = map[string]string{root + "/read me.txt": "Hello", root + "/2020/boat #1?.jpg": landscape(99), july + "Evening/stars.jpg": landscape(98),
		july + "broken.jpg": landscape(0)[:700], july + "huge.jpg": string(huge), july + "text.png": "no picture", july + "film.mp4": "", july + "diary.txt": "Rain"}
	for n := range photos {
		a.files[fmt.Sprintf("%sIMG_%04d.jpg", july, n+1)] = landscape(n % 12)
	}
	return a, root
}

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
	b.do(chromedp.KeyEvent(kb.Enter))
	b.sees("July")
	b.focus(`document.querySelector('.files a[href$=July]')`)
	b.do(chromedp.KeyEvent(kb.Enter))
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
	b.do(chromedp.KeyEvent(kb.ArrowRight))
	b.shows("IMG_0003.jpg")
	b.do(chromedp.KeyEvent(kb.ArrowLeft))
	b.shows("IMG_0002.jpg")
	b.swipe(100, 900) // far enough for the browser to go back
	b.shows("IMG_0001.jpg")
	b.swipe(300, 100)
	b.shows("IMG_0002.jpg")
	b.press("Next file")
	b.shows("IMG_0003.jpg")
	b.do(chromedp.KeyEvent(kb.Escape))
	b.await("!document.getElementById('viewer') && document.activeElement.title === 'IMG_0003.jpg'")

	b.press("huge.jpg")
	b.sees("This picture is too large for a preview")
	b.await("!document.querySelector('.stage img')")
	b.picture("viewer-huge")
	b.do(chromedp.KeyEvent(kb.Escape))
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
	b.do(chromedp.KeyEvent(kb.ArrowRight))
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
	b.do(chromedp.KeyEvent(kb.Enter))
	b.sees("Removed IMG_0001.jpg")
	b.sees("1 to 9 of 9")
	b.accessible()
	b.picture("folder-changed")
	b.press("Undo")
	b.sees("This is the newest version again")
	if got := a.lastRequest(); !strings.Contains(got, "/restore?over="+a.versions[2].Pin.CID.String()) {
		t.Errorf("Undo has sent %s", got)
	}

	a.change(func() { a.refuse, a.versions[2].Conflict = pinset.Errorf(pinset.KindRefused, "the disk is full"), true })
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
	b.await("!document.querySelector('#add-here, [data-item]')")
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
	b := open(t, a, "/web/items/"+root+"?file=2020/boat+%231%3F.jpg", desktop)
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
		b.await("!document.querySelector('#add-here, [data-item], [action*=remove-file]')")
		b.await(fmt.Sprintf("!document.querySelector('[data-open=change]') === %t", a.items[0].Pin.Owner != ""))
	}

	a.change(func() { a.items[0].Pin.Split, a.members[0].Role = false, "observer" })
	b.await("!document.body.innerText.includes('kept in parts') && !document.querySelector('#add-here, [data-item], [action*=remove-file]')")
}
