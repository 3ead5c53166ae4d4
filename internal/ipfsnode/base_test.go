package ipfsnode

import (
	"context"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// addVersion adds a folder with a large file and a note.
func addVersion(t *testing.T, n ipfsclient.Adder, note, pinName string) cid.Cid {
	folder := files.NewMapDirectory(map[string]files.Node{"film": files.NewBytesFile(noise(40, 2<<20)), "note": files.NewBytesFile([]byte(note))})
	return add(t, n, files.NewMapDirectory(map[string]files.Node{"folder": folder}), pinset.AddOptions{CIDVersion: 1}, pinName)
}

// A garbage collection reads the pins one after the other. It can pass a new version before that
// is stored, and reach the base after that is removed.
func TestGCKeepsTheBlocksThatAVersionHasFromItsBase(t *testing.T) {
	t.Parallel()
	n := testNode(t)
	base, next := addVersion(t, n, "old", "folder"), addVersion(t, n, "new", "")
	ctx, cancel := context.WithCancel(t.Context())
	pinned := make(chan error, 1)
	seesNeitherPin := func(context.Context) (*store.BlockSet, error) {
		go func() { pinned <- n.Pin(ctx, next, pinset.PinOptions{Name: "folder", Base: pinset.Base{CID: base}}) }()
		select {
		case err := <-pinned:
			pinned <- err
		case <-time.After(300 * time.Millisecond): // Pin rightly waits for the collection
		}
		return store.NewBlockSet(), n.Unpin(ctx, base, pinset.Recursive)
	}

	for _, err := range n.store.Collect(t.Context(), seesNeitherPin) {
		check(t, err)
	}
	time.AfterFunc(100*time.Millisecond, cancel) // Pin now looks for the deleted blocks
	if <-pinned == nil {
		_, err := n.DAGSize(t.Context(), next, pinset.Recursive)
		check(t, err)
	}
}

func TestPinWithABase(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { testPinWithABase(t, testNode(t)) })
	t.Run("Kubo", func(t *testing.T) { testPinWithABase(t, kubo(t)) })
}

func testPinWithABase(t *testing.T, n ipfsclient.Node) {
	var added uint64
	base := pinset.Base{CID: addVersion(t, n, "old", "folder"), Added: func(bytes uint64) { added = bytes }}
	wantPin := func(k cid.Cid, name string) {
		t.Helper()
		if pin, err := n.PinOf(t.Context(), k); err != nil || pin.Name != name {
			t.Errorf("the pin is %+v, %v; want the name %q", pin, err, name)
		}
	}

	next := addVersion(t, n, "new", "")
	check(t, n.Pin(t.Context(), next, pinset.PinOptions{Name: "folder", Base: base}))
	wantPin(next, "folder")
	wantPin(base.CID, "folder")
	if added == 0 || added > 1000 {
		t.Errorf("a new note adds %d bytes", added)
	}

	renamed := addVersion(t, n, "renamed", "")
	check(t, n.PinAdded(t.Context(), renamed, "another name", base))
	wantPin(renamed, "another name")

	incomplete := withMissingLeaf(t, n, base.CID)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := n.Pin(ctx, incomplete, pinset.PinOptions{Name: "folder", Base: base}); err == nil {
		t.Error("a version with a missing block was pinned")
	}
	if pin, err := n.PinOf(t.Context(), incomplete); err == nil {
		t.Errorf("a version with a missing block has the pin %+v", pin)
	}
}

// withMissingLeaf stores a folder with one more entry, a raw block that the node lacks.
func withMissingLeaf(t *testing.T, n ipfsclient.Node, folder cid.Cid) cid.Cid {
	old, err := n.Reader(t.Context()).Get(t.Context(), folder)
	check(t, err)
	root := old.Copy().(*merkledag.ProtoNode)
	check(t, root.AddNodeLink("missing", merkledag.NewRawNode([]byte("nobody has this"))))
	car := ipfsclient.EncodeCAR(root.Cid(), func(yield func(blocks.Block, error) bool) { yield(root, nil) })
	defer car.Close()
	check(t, n.ImportBlocks(t.Context(), ipfsclient.FromCAR(car), ipfsclient.ImportOptions{}))
	return root.Cid()
}
