//go:build secondtier

package web_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/pinfold/pinfold/pinset"
)

// folder creates a folder "Garden" with two files, one of them in a subfolder, and a file
// with a long name next to it.
func folder(t *testing.T) (garden, long string) {
	dir := t.TempDir()
	garden = filepath.Join(dir, "Garden in the snow 🌨")
	long = filepath.Join(dir, strings.Repeat("ß", 125)+".txt")
	if err := os.MkdirAll(filepath.Join(garden, "100% <b>"), 0o700); err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string]string{filepath.Join(garden, "a+b.jpg"): "one", filepath.Join(garden, "100% <b>", "c.jpg"): "three", long: "text"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return garden, long
}

// drop drops files from the computer onto the page.
func (b *tab) drop(files ...string) {
	b.t.Helper()
	data := &input.DragData{Items: []*input.DragDataItem{}, Files: files, DragOperationsMask: 1}
	for _, event := range []string{"dragEnter", "dragOver", "drop"} {
		b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, err := cdp.Call(ctx, t, input.DispatchDragEvent, input.DispatchDragEventParams{Type: input.DispatchDragEventType(event), X: 300, Y: 300, Data: data})
			return err
		}))
	}
}

func TestAdd(t *testing.T) {
	b := open(t, harbourStreet(), "/web/add", desktop)
	b.sees("Street festival 2026, all cameras Safe")
	b.views("add")
}

// Folders can be dropped on any page. They stay in the list until all members have them.
func TestDropFolder(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/items", desktop)
	b.sees("1 to 12 of 12")
	b.await("uploadOptions().dates")
	garden, long := folder(t)
	b.drop(garden, long)
	b.sees("Garden in the snow 🌨 bilal-nas is fetching it")
	b.sees("ßßß.txt")
	b.accessible()
	b.picture("add-dropped")
	a.mu.Lock()
	for _, want := range []string{"Garden in the snow 🌨/a+b.jpg has 3 bytes", "Garden in the snow 🌨/100% <b>/c.jpg has 5 bytes"} {
		if !slices.Contains(a.requests, want) {
			t.Errorf("the upload lacks %s: %q", want, a.requests)
		}
	}
	a.mu.Unlock()
}

// People who cannot drop files choose them in a dialog of the browser.
func TestChooseFiles(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/add", phone)
	garden, long := folder(t)
	b.focus("document.getElementById('choose-files')")
	b.do(chromedp.SetUploadFiles("#choose-files", []string{long}))
	b.sees("ßßß.txt")
	b.resize(desktop)
	b.focus("document.getElementById('choose-folder')")
	b.do(chromedp.SetUploadFiles("#choose-folder", []string{garden}))
	b.sees("Garden in the snow 🌨 bilal-nas is fetching it")
}

func TestUploadFollowsTheRulesOfAdd(t *testing.T) {
	a := harbourStreet()
	a.files = map[string]string{testCID("Work").String() + "/sub.txt": ""} // the question about the second upload looks at the first
	b := open(t, a, "/web/add", desktop)
	b.await("uploadOptions().dates")
	b.await(`isIgnored(parseRules('a', '\u00e9u\u0308'), 'a/e\u0301\u00fc')`)
	dir := filepath.Join(t.TempDir(), "Work")
	for path, text := range map[string]string{
		".env": "", ".git/HEAD": "", ".pinfoldignore": "*.[[:digit:]]\n!keep.*\n/cache/\n", "a.1": "", "keep.1": "", "cache/a": "", "sub/cache/a": "",
		"sub.txt": "", "ipfs/config": "", "ipfs/datastore_spec": "", "disk.img": "",
		"notes.txt": "pinfold-key-1 " + strings.Repeat("k", 93),
	} {
		path = filepath.Join(dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}

	uploaded := func(want string) {
		t.Helper()
		var got []string
		a.change(func() {
			for _, r := range a.requests {
				if path, ok := strings.CutPrefix(r, "Work/"); ok {
					got = append(got, strings.Fields(path)[0])
				}
			}
			a.requests = nil
		})
		if strings.Join(got, " ") != want {
			t.Errorf("uploaded %q, want %q", got, want)
		}
	}

	b.await("window.confirm = (question) => question.includes('“Work/.git”') && question.includes('strangers'), true")
	b.drop(dir)
	b.sees("Added, but not all of it. Left out 1 hidden entry that may contain secrets: “Work/.env”.")
	b.sees("Left out 2 entries with the data or keys of pinfold or IPFS: “Work/ipfs”, “Work/notes.txt”. Ignored 2 entries")
	uploaded(".git/HEAD .pinfoldignore disk.img keep.1 sub/cache/a sub.txt")
	b.press("Dismiss")

	if err := os.Truncate(filepath.Join(dir, "disk.img"), 16<<20); err != nil { // zeros need no room
		t.Fatal(err)
	}
	a.change(func() { a.members[0].Used = a.members[0].Lent - 1000 })
	b.await("document.querySelector('[data-room]').dataset.room <= 1000")
	b.await("document.querySelector('[data-room]').dataset.shared = 0, document.getElementById('upload-hidden').value = 'all', document.getElementById('upload-options').open = true")
	b.enter("#upload-ignore", "sub*")
	b.do(chromedp.SetUploadFiles("#choose-folder", []string{dir}))
	b.press("Keep both")
	b.sees("Ignored 4 entries")
	uploaded(".env .git/HEAD .pinfoldignore disk.img keep.1")
	b.accessible()
	b.picture("add-options")
}

func TestUploadFails(t *testing.T) {
	a := harbourStreet()
	a.refuse = pinset.Errorf(pinset.KindRefused, "the disk is full").WithHint("lend more")
	b := open(t, a, "/web/add", desktop)
	_, long := folder(t)
	b.drop(long)
	b.sees("Not added. The disk is full. Lend more.")
	b.sees("Lend more disk")
	b.accessible()
	b.picture("add-failed")
	b.expectError("507")
	a.change(func() { a.refuse = nil })
	b.press("Try again")
	b.sees("bilal-nas is fetching it")
	a.change(func() { a.members[0].Used = a.members[0].Lent })
	b.await("document.querySelector('[data-room]').dataset.room === '0'")
	b.drop(long)
	b.sees("It is 4 B, and this computer has 0 B left for the cluster.")
	b.press("Dismiss")
	b.await("document.getElementById('uploads').children.length === 0")
}

func TestAddFromIPFS(t *testing.T) {
	a := harbourStreet()
	id := a.items[0].Pin.CID.String()
	b := open(t, a, "/web/add", desktop)
	b.enter("input[name=address]", "lake house")
	b.press("Add")
	b.sees("This is not an address on IPFS.")
	b.expectError("422")
	if typed := eval[string](b, "document.querySelector('input[name=address]').value"); typed != "lake house" {
		t.Errorf("the form contains %q after an error", typed)
	}

	for _, address := range []string{id, "/ipfs/" + id, "ipfs://" + id, "https://ipfs.io/ipfs/" + id + "?filename=Sea.jpg", "https://" + id + ".ipfs.dweb.link/"} {
		a.mu.Lock()
		a.requests = nil
		a.mu.Unlock()
		b.do(chromedp.Navigate(b.address + "/web/add"))
		b.enter("input[name=address]", address)
		b.press("Add")
		b.await("document.getElementById('notice') !== null")
		a.mu.Lock()
		if got := strings.Join(a.requests, " "); !strings.Contains(got, "POST /pins/"+id+"?merge=true") || strings.Contains(address, "Sea") != strings.Contains(got, "name=Sea.jpg") {
			t.Errorf("%s: requests = %s, want a pin with merge=true, named Sea.jpg exactly if the address says so", address, got)
		}
		a.mu.Unlock()
	}
}
