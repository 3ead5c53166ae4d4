package web_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// getter logs in without a browser, and returns a function that gets a path of the page.
func getter(t *testing.T, a *archive) func(path string) (http.Header, string) {
	_, page := serve(t, a)
	jar, _ := cookiejar.New(nil)
	c := &http.Client{Jar: jar}
	get := func(address string) (*http.Response, string) {
		t.Helper()
		resp, err := c.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp, string(body)
	}

	first, _ := get(page.LoginLinks(throughSocket(t))[0])
	return func(path string) (http.Header, string) {
		t.Helper()
		resp, body := get(strings.TrimSuffix(first.Request.URL.String(), "/") + path)
		return resp.Header, body
	}
}

func TestOnlyAFolderHasTheIconOfAFolder(t *testing.T) {
	folderIcon, _ := fileview.Icon("folder")
	questionIcon, _ := fileview.Icon("circle-question-mark")
	for file, isFolder := range map[string]bool{"": false, "/a.txt": true} {
		a := harbourStreet()
		a.items = a.items[:1]
		p := &a.items[0].Pin
		p.Name = "README"
		p.CID = cid.NewCidV1(cid.DagProtobuf, p.CID.Hash())
		a.files = map[string]string{p.CID.String() + file: "text"}

		get := getter(t, a)
		page := ""
		for range 100 { // on a busy computer, a page does not wait for the icon
			if _, page = get("/web/items"); !strings.Contains(page, `class="cover">`+string(questionIcon)) {
				break
			}
		}
		if got := strings.Contains(page, `class="cover">`+string(folderIcon)); got != isFolder {
			t.Errorf("an item with the file %q has the icon of a folder: %t", file, got)
		}
	}
}

func TestCoverIsTheFirstUsablePicture(t *testing.T) {
	endless := map[string]string{"/z/a.jpg": landscape(1)}
	for n := range 30 {
		endless[fmt.Sprintf("/%d/notes.txt", n)] = ""
	}

	const jpeg, none = "image/jpeg", "image/svg+xml"
	for name, row := range map[string]struct {
		files map[string]string
		want  string
	}{
		"a picture":           {map[string]string{"": landscape(1)}, jpeg},
		"another file":        {map[string]string{"": "text"}, none},
		"in a folder":         {map[string]string{"/a.txt": "", "/2018/a.txt": "", "/2019/July/a.jpg": landscape(1)}, jpeg},
		"after a broken one":  {map[string]string{"/a.jpg": "broken", "/b.jpg": landscape(1)}, jpeg},
		"hidden":              {map[string]string{"/.cache/a.jpg": landscape(1)}, none},
		"behind many folders": {endless, none},
	} {
		t.Run(name, func(t *testing.T) {
			a := harbourStreet()
			root := a.items[0].Pin.CID.String()
			a.files = map[string]string{}
			for file, content := range row.files {
				a.files[root+file] = content
			}

			h, _ := getter(t, a)("/web/cover?of=" + root)
			if h.Get("Content-Type") != row.want || !strings.Contains(h.Get("Cache-Control"), "immutable") {
				t.Errorf("got %v, want %s for good", h, row.want)
			}

			a.change(func() {
				if a.blocks > 8 || a.reads > 0 {
					t.Errorf("read %d blocks of folders, and %d reads count for the rules", a.blocks, a.reads)
				}
			})
		})
	}
}

func TestPagesAskOnlyForCoversThatCanArrive(t *testing.T) {
	a := harbourStreet()
	a.items[1].Online = 0
	get := getter(t, a)
	for _, path := range []string{"/", "/web/items"} {
		_, page := get(path)
		for i, want := range []bool{true, false, false} { // a folder, one that is offline, and a film
			if got := strings.Contains(page, "/web/cover?of="+a.items[i].Pin.CID.String()); got != want {
				t.Errorf("%s has a cover of %s: %v", path, a.items[i].Pin.Name, got)
			}
		}
	}

	if h, _ := get("/web/cover?of=" + a.items[0].Pin.CID.String()); h.Get("Cache-Control") != "no-store" {
		t.Errorf("the browser may keep the answer about missing data: %v", h)
	}
}

func TestDeletedPhotosHaveThumbnails(t *testing.T) {
	a, root := withAlbum(1)
	for _, name := range []string{"2019/July/IMG_0001.jpg", "read me.txt"} {
		a.deleted.Files = append(a.deleted.Files, items.DeletedFile{File: api.Link{Name: name}, Pin: api.VersionRef{CID: root}})
	}

	get := getter(t, a)
	_, page := get("/web/items/" + root + "/deleted")
	found := regexp.MustCompile(`/web/thumbnail\?[^"]*`).FindAllString(page, -1)
	if len(found) != 1 {
		t.Fatalf("got the thumbnails %q, want one", found)
	}
	if h, _ := get(found[0]); h.Get("Content-Type") != "image/jpeg" {
		t.Errorf("got %v, want a JPEG file", h)
	}
}

// afterDeadLaptop returns an archive whose first item is a folder that no computer follows any more.
func afterDeadLaptop() *archive {
	a := harbourStreet()
	a.sources = []follow.Source{{Name: "Photos", Kind: follow.KindFolder, State: follow.StateInactive, Versions: []follow.SourceVersion{{CID: a.items[0].Pin.CID, Created: time.Now()}}}}
	a.findings = []health.Finding{{Code: "source-inactive", Subject: "Photos", Severity: health.Warning, Title: `source "Photos" is no longer saved`}}
	return a
}

func TestOnlyTheNewComputerIsOfferedToBringFilesBack(t *testing.T) {
	const form = "/web/follow/back?source=Photos"
	for name, row := range map[string]struct {
		earlier *follow.Earlier
		says    string
	}{
		"a relative": {nil, "nothing to bring back"},
		"waiting":    {&follow.Earlier{Waits: "not yet", Todo: pinset.Advise("it needs a yes from sam")}, "a yes from sam"},
		"ready":      {&follow.Earlier{Folder: "../.ssh"}, string(filepath.Separator) + `ssh" required`},
		"held":       {&follow.Earlier{Doubt: "much was lost", Versions: []follow.SourceVersion{{LastGood: true}}}, "The last version before the loss"},
	} {
		a := afterDeadLaptop()
		a.sources[0].Earlier = row.earlier
		get := getter(t, a)
		for _, path := range []string{"/", "/web/sources"} {
			if _, page := get(path); strings.Contains(page, form) != (row.earlier != nil) {
				t.Errorf("%s: %s has the wrong offer:\n%s", name, path, page)
			}
		}
		if _, page := get("/"); strings.Contains(page, "is no longer saved") != (row.earlier == nil) {
			t.Errorf("%s: want either the button or the problem with its command:\n%s", name, page)
		}
		if _, page := get(form); !strings.Contains(page, row.says) {
			t.Errorf("%s: want %q in:\n%s", name, row.says, page)
		}
	}
}

func TestHeadlineAfterADeadLaptop(t *testing.T) {
	for name, row := range map[string]struct {
		state   pinset.State
		online  int
		title   string
		offered bool
	}{
		"safe":   {pinset.StateSafe, 3, "The files of “Photos” are safe", true},
		"copied": {pinset.StateFetching, 1, "The files of “Photos” are not lost, but have too few copies", true},
		"short":  {pinset.StateShortOfCopies, 1, "1 item is short of copies", true},
		"lost":   {pinset.StateNoCopyOnline, 0, "1 item has no copy online", false},
	} {
		t.Run(name, func(t *testing.T) {
			a := afterDeadLaptop()
			a.items[0].State = row.state
			a.items[0].Online = row.online
			_, page := getter(t, a)("/")
			if !strings.Contains(page, "<h1>"+row.title+"</h1>") || strings.Contains(page, `class="overview safe"`) {
				t.Errorf("want the warning %q in:\n%s", row.title, page)
			}
			if got := strings.Contains(page, "/web/download?cid="+a.items[0].Pin.CID.String()); got != row.offered {
				t.Errorf("offers the files: %v", got)
			}
		})
	}
}
