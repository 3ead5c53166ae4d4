package ipfsclienttest

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func suiteGolden(t *testing.T, s suite) {
	golden := Golden()
	for _, tree := range Trees() {
		for i, v := range Variants() {
			if !tiertest.All(t) && i%4 != 1 {
				continue
			}
			t.Run(tree.Name+" "+v.Name, func(t *testing.T) {
				root := add(t, s.Node, tree.Make(), v.Options, "")
				if want := golden[tree.Name+" "+v.Name]; root.CID != want {
					t.Errorf("the root is %s, but ipfs add returns %s", root.CID, want)
				}
			})
		}
	}
}

func suiteOnlyHash(t *testing.T, s suite) {
	opts := pinset.AddOptions{CIDVersion: 1, Wrap: true, OnlyHash: true}
	_, want := oracle(t, oneFile(t, "f", 600_000), opts)
	root := add(t, s.Node, oneFile(t, "f", 600_000), opts, "not pinned").CID
	if root != want[len(want)-1].CID {
		t.Errorf("root %s, want %s", root, want[len(want)-1].CID)
	}
	wantNoPin(t, s.Node, root)
	_, err := s.Node.DAGSize(within(t, testTimeout), root, pinset.Recursive)
	wantKind(t, "size of a DAG that was hashed but not stored", err, pinset.KindNotFound)
}

func suiteAddOrder(t *testing.T, s suite) {
	nested := tree(map[string]string{"a/b/c": "1", "a/b/d": "2", "a/e/": "", "f": string(Noise(t.Name(), 400_000))})
	for _, wrap := range []bool{false, true} {
		_, all := oracle(t, nested(), pinset.AddOptions{Wrap: wrap})
		want := map[string]pinset.Added{}
		for _, a := range all {
			want[a.Path] = a
		}

		seen := map[string]bool{}
		for _, a := range addAll(t, s.Node, nested(), pinset.AddOptions{Wrap: wrap}, "") {
			if a != want[a.Path] {
				t.Errorf("wrap %v: %+v, want %+v", wrap, a, want[a.Path])
			}
			for earlier := range seen {
				if earlier == "" || a.Path == earlier || strings.HasPrefix(a.Path, earlier+"/") {
					t.Errorf("wrap %v: %q was yielded after %q", wrap, a.Path, earlier)
				}
			}
			seen[a.Path] = true
		}

		if len(seen) != len(want) {
			t.Errorf("wrap %v: %d entries, want %d", wrap, len(seen), len(want))
		}
	}
}

func suiteAddProgress(t *testing.T, s suite) {
	const size = 2<<20 + 17
	var last uint64
	beats := 0
	for _, a := range addAll(t, s.Node, oneFile(t, "f", size), pinset.AddOptions{Progress: true}, "") {
		if a.CID.Defined() {
			continue
		}
		beats++
		if a.Path != "f" || a.Bytes < last {
			t.Errorf("progress report %+v came after a report of %d bytes", a, last)
		}
		last = a.Bytes
	}

	if last != size || beats < 4 {
		t.Errorf("the last of the progress reports says %d of %d bytes; there were %d reports", last, size, beats)
	}
}

func suiteAddPins(t *testing.T, s suite) {
	dir := treeFor(t)()
	var root cid.Cid
	for a, err := range s.Node.Add(within(t, testTimeout), dir, pinset.AddOptions{CIDVersion: 1}, "mine ü") {
		if err != nil {
			t.Fatal(err)
		}
		if a.Path == "top" { // Add must pin the root before it yields the root
			wantPin(t, s.Node, pinset.NodePin{CID: a.CID, Name: "mine ü"})
			root = a.CID
		}
	}

	if got, err := s.Node.DAGSize(within(t, testTimeout), root, pinset.Recursive); err != nil || got.Bytes < 3<<20 {
		t.Errorf("size of the added DAG: %+v, %v", got, err)
	}
	add(t, s.Node, treeFor(t)(), pinset.AddOptions{CIDVersion: 1}, "mine ü") // adding the same files again must not change the pin
	wantPin(t, s.Node, pinset.NodePin{CID: root, Name: "mine ü"})
	unpin(t, s.Node, root, pinset.Recursive)
}

// A garbage collection can come between an import and PinAdded. A node may then search for the data.
func suitePinAddedGone(t *testing.T, s suite) {
	gone := unknown(t)
	if err := s.Node.PinAdded(within(t, 200*time.Millisecond), gone, "mine", pinset.Base{}); err == nil {
		t.Error("PinAdded succeeds without the data")
	}
	wantNoPin(t, s.Node, gone)
}

// suiteAddOwners checks that Add leaves a recursive pin as it is, and replaces a direct one.
func suiteAddOwners(t *testing.T, s suite) {
	root := add(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{}, "").CID
	pin(t, s.Node, root, pinset.PinOptions{Name: "the owner's"})
	add(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{}, "ours")
	wantPin(t, s.Node, pinset.NodePin{CID: root, Name: "the owner's"})
	unpin(t, s.Node, root, pinset.Recursive)

	pin(t, s.Node, root, pinset.PinOptions{Mode: pinset.Direct, Name: "the root"})
	add(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{}, "ours")
	wantPin(t, s.Node, pinset.NodePin{CID: root, Name: "ours"})
	unpin(t, s.Node, root, pinset.Recursive)
}

func suiteAddSeveral(t *testing.T, s suite) {
	several := files.NewSliceDirectory([]files.DirEntry{
		files.FileEntry("one", files.NewBytesFile(Noise(t.Name()+"1", 1000))),
		files.FileEntry(".named", files.NewBytesFile(Noise(t.Name()+"2", 1000))),
		files.FileEntry("dir", below("", map[string]string{"f": t.Name()})),
	})

	roots := map[string]cid.Cid{}
	for _, a := range addAll(t, s.Node, several, pinset.AddOptions{}, "each") {
		roots[a.Path] = a.CID
	}

	if len(roots) != 4 {
		t.Errorf("added %v", roots)
	}
	for _, p := range []string{"one", ".named", "dir"} {
		wantPin(t, s.Node, pinset.NodePin{CID: roots[p], Name: "each"})
		unpin(t, s.Node, roots[p], pinset.Recursive)
	}
	wantNoPin(t, s.Node, roots["dir/f"])
}

func suiteAddLeft(t *testing.T, s suite) {
	closed := 0
	source := closingDir{files.NewMapDirectory(map[string]files.Node{
		"long": files.NewReaderFile(strings.NewReader(strings.Repeat("endless", 10<<20)))}), &closed}
	for _, err := range s.Node.Add(within(t, testTimeout), source, pinset.AddOptions{Progress: true}, "never") {
		if err != nil {
			t.Error(err)
		}
		break
	}

	if closed == 0 {
		t.Error("the directory was not closed")
	}
	for p, err := range s.Node.Pins(within(t, testTimeout)) {
		if err != nil || p.Name == "never" {
			t.Errorf("found pin %+v (%v), although Add was stopped", p, err)
		}
	}
}

// closingDir is a directory that counts how often it is closed.
type closingDir struct {
	files.Directory
	closed *int
}

func (c closingDir) Close() error {
	*c.closed++
	return c.Directory.Close()
}

func suiteAddBroken(t *testing.T, s suite) {
	boom := errors.New("the disk broke")
	source := io.MultiReader(strings.NewReader(strings.Repeat("x", 700_000)), iotest.ErrReader(boom))
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(source)})
	var last error
	for a, err := range s.Node.Add(within(t, testTimeout), dir, pinset.AddOptions{}, "never") {
		last = err
		if err == nil {
			t.Errorf("added %+v", a)
		}
	}

	if !errors.Is(last, boom) {
		t.Errorf("add with a read error: %v, want it to wrap %q", last, boom)
	}
}

func suiteAddNothing(t *testing.T, s suite) {
	var last error
	for a, err := range s.Node.Add(within(t, testTimeout), files.NewMapDirectory(nil), pinset.AddOptions{}, "never") {
		last = err
		if err == nil {
			t.Errorf("added %+v", a)
		}
	}

	wantKind(t, "add of nothing", last, pinset.KindInvalid)
	for _, o := range []pinset.AddOptions{{CIDVersion: 2}, {Chunker: "size-"}, {Chunker: "knife"}} {
		last = nil
		for _, err := range s.Node.Add(within(t, testTimeout), oneFile(t, "f", 10), o, "") {
			last = err
		}
		wantKind(t, "add with options that do not exist", last, pinset.KindInvalid)
	}
}

func suiteAddSameName(t *testing.T, s suite) {
	twice := files.NewSliceDirectory([]files.DirEntry{
		files.FileEntry("same", files.NewBytesFile([]byte("one"))), files.FileEntry("same", files.NewBytesFile([]byte("two")))})
	var last error
	for _, err := range s.Node.Add(within(t, testTimeout), files.NewSliceDirectory([]files.DirEntry{files.FileEntry("d", twice)}), pinset.AddOptions{}, "never") {
		last = err
	}
	wantKind(t, "add of two files with the same name", last, pinset.KindInvalid)
}
