package proxy_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpapi/client/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// There is one pin, which moves with every change.
func TestMFSRootIsPinned(t *testing.T) {
	t.Run("embedded", func(t *testing.T) { testFilesAreKept(t, nil) })
	t.Run("kubo", func(t *testing.T) { testFilesAreKept(t, kubotest.Start(t)) })
}

func testFilesAreKept(t *testing.T, kubo *kubotest.Daemon) {
	p := startPeer(t, kubo, "proxy.keep_files=true")
	last := ""
	for _, q := range []request{
		{path: "files/mkdir?arg=/a"}, {path: "files/write?arg=/a/f&create=true", files: []file{{"f", "text", false}}},
		{path: "files/cp?arg=/a/f&arg=/g"}, {path: "files/rm?arg=/a&recursive=true"},
		{path: "add?to-files=/added", files: greeting}, {path: "add?to-files=/loose&pin=false", files: greeting},
	} {
		if r := ask(t, p.api, q); r.status != 200 || r.trailer != "" {
			t.Fatalf("%s: %d %s", q.path, r.status, r.body)
		}
		stat := ask(t, p.api, request{path: "files/stat?arg=/"}).body
		_, rest, _ := strings.Cut(stat, `"Hash":"`)
		root, _, _ := strings.Cut(rest, `"`)
		if root == last || root == "" {
			t.Fatalf("%s: root %s", q.path, root)
		}

		last = root
		kubotest.Eventually(t, patience, "the root is held", func() error {
			r := ask(t, p.api, request{path: "pin/ls?type=recursive&names=true"})
			if strings.Count(r.body, "files of ") != 1 || !strings.Contains(r.body, root) {
				return fmt.Errorf("%s, want %s", r.body, root)
			}
			return nil
		})
	}

	if r := ask(t, p.api, request{path: "files/mkdir?arg=/g"}); r.status != 500 {
		t.Errorf("a change that is refused: %d %s", r.status, r.body)
	}
}

func TestOldMFSRootStaysIfUserPinnedIt(t *testing.T) {
	p := startPeer(t, nil, "proxy.keep_files=true")
	must := func(path string) string {
		t.Helper()
		r := ask(t, p.api, request{path: path})
		if r.status != 200 || r.trailer != "" {
			t.Fatalf("%s: %d %s%s", path, r.status, r.body, r.trailer)
		}
		return r.body
	}

	for _, dir := range []string{"/named", "/unnamed"} {
		must("files/mkdir?arg=" + dir)
		_, rest, _ := strings.Cut(must("files/stat?arg=/"), `"Hash":"`)
		root, _, _ := strings.Cut(rest, `"`)
		pin := "pin/add?arg=" + root
		if dir == "/named" {
			must(pin + "&name=mine")
		} else {
			must(pin)
		}

		for _, change := range []string{"files/mkdir?arg=/b", "files/rm?recursive=true&arg=/b", "files/mkdir?arg=/b", "files/rm?recursive=true&arg=/b"} {
			must(change)
			if r := ask(t, p.api, request{path: "pin/ls?names=true&arg=" + root}); r.status != 200 || strings.Contains(r.body, "files of ") || strings.Contains(r.body, `"mine"`) != (dir == "/named") {
				t.Errorf("after %s: %d %s", change, r.status, r.body)
			}
		}
	}

	must("files/mkdir?arg=/b")
	kubotest.Eventually(t, patience, "the files have one pin", func() error {
		if all := must("pin/ls?type=recursive&names=true"); strings.Count(all, "files of ") != 1 {
			return errors.New(all)
		}
		return nil
	})
}

// A peer that crashed between pinning the new root and unpinning the old one has two pins.
func TestOldMFSRootIsUnpinnedAfterCrash(t *testing.T) {
	p := startPeer(t, nil, "proxy.keep_files=true")
	rest := client.New(p.dir.Socket(), "")
	me, err := rest.Self(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for _, text := range []string{"before", "after"} {
		r := ask(t, p.api, request{path: "add?pin=false&quieter=true&cid-version=1", files: []file{{"f", text, false}}})
		_, hash, _ := strings.Cut(r.body, `"Hash":"`)
		hash, _, _ = strings.Cut(hash, `"`)
		k, err := cid.Decode(hash)
		if err != nil {
			t.Fatal(r.body, err)
		}
		left := pinset.Pin{CID: k, Name: "files of " + me.ID.String(), Metadata: map[string]string{"pinfold-files": me.ID.String()}}
		if _, err := clienttest.Pin(t.Context(), rest, left, ""); err != nil {
			t.Fatal(err)
		}
	}

	if r := ask(t, p.api, request{path: "files/mkdir?arg=/a"}); r.status != 200 {
		t.Fatal(r.status, r.body)
	}
	n := 0
	for pin, err := range rest.Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(pin.Name, "files of ") {
			n++
		}
	}

	if n != 1 {
		t.Errorf("the files have %d pins", n)
	}
}
