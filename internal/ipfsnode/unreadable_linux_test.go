package ipfsnode

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/pinset"
)

func onBadDisk(c *Config) { c.FS = packstest.NewBadDisk(vfs.Default) }

// badSector makes each read of a block fail with an I/O error, until the result is called. The node must be onBadDisk.
func badSector(t *testing.T, n *Node, c cid.Cid) (heal func()) {
	t.Helper()
	return n.cfg.FS.(*packstest.BadDisk).Fail(packstest.Find(t, n.cfg.Blocks, c), syscall.EIO)
}

func wantIncomplete(t *testing.T, n *Node, root cid.Cid) {
	t.Helper()
	for _, err := range n.Verify(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if p, err := n.PinOf(t.Context(), root); err != nil || !p.Incomplete {
		t.Fatalf("pin with an unreadable block: %+v, %v", p, err)
	}
}

func TestUnreadableBlockIsReplaced(t *testing.T) {
	a, b := testNode(t, onBadDisk), testNode(t)
	connect(t, a, b)
	data := noise(51, 1<<20)
	root := add(t, a, file(data), pinset.AddOptions{CIDVersion: 1}, "x")
	add(t, b, file(data), pinset.AddOptions{CIDVersion: 1}, "x")
	links, err := dagwalk.Links(root, mustGet(t, a, root))
	if err != nil {
		t.Fatal(err)
	}

	badSector(t, a, links[1].CID)
	wantIncomplete(t, a, root)
	if err := a.Pin(t.Context(), root, pinset.PinOptions{Name: "x"}); err != nil {
		t.Fatal(err)
	}
	if _, err := a.LocalBlock(t.Context(), links[1].CID); err != nil {
		t.Error(err)
	}
}

func TestErrorThatPassesCostsNoData(t *testing.T) {
	n := testNode(t, onBadDisk)
	data := noise(52, 1<<20)
	root := add(t, n, file(data), pinset.AddOptions{CIDVersion: 1}, "x")
	heal := badSector(t, n, root)
	wantIncomplete(t, n, root)
	for c, err := range n.GC(t.Context()) {
		if err == nil {
			t.Errorf("%s was collected, although an unreadable block links to it", c)
		}
	}

	heal()
	if err := n.Pin(n.Offline(t.Context()), root, pinset.PinOptions{Name: "x"}); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(read(t, n, root.String()), data) {
		t.Error("read wrong data")
	}
}

func TestNothingIsWrittenToAnEmptyMountPoint(t *testing.T) {
	n := testNode(t)
	root := add(t, n, file(noise(53, 1000)), pinset.AddOptions{CIDVersion: 1}, "x")
	dir := n.cfg.Blocks
	if err := errors.Join(os.Rename(dir, dir+".away"), os.Mkdir(dir, 0o700)); err != nil {
		t.Fatal(err)
	}

	_, readErr := n.LocalBlock(t.Context(), root)
	writeErr := n.store.Put(t.Context(), blocks.NewBlock([]byte("new")))
	for what, err := range map[string]error{"check": n.CheckDisk(), "read": readErr, "write": writeErr, "checkpoint": n.store.Checkpoint()} {
		if !errors.Is(err, pinset.ErrDiskAway) {
			t.Errorf("%s: error = %v, want ErrDiskAway", what, err)
		}
	}

	if err := errors.Join(os.Remove(dir), os.Rename(dir+".away", dir)); err != nil { // fails unless the directory is empty
		t.Fatal(err)
	}
	if _, err := n.LocalBlock(t.Context(), root); err != nil {
		t.Error(err)
	}
}

func TestDiskWhoseFilesOpenButCannotBeReadIsAway(t *testing.T) {
	n := testNode(t)
	path := filepath.Join(n.cfg.Blocks, "usage.json", "README")
	check(t, errors.Join(os.Remove(path), os.Symlink("/proc/self/mem", path)))
	err := n.CheckDisk()
	if !errors.Is(err, pinset.ErrDiskAway) {
		t.Errorf("%v, want a disk that is away", err)
	}
	if hint := pinset.HintOf(err); !strings.Contains(hint, "remove "+n.pins.db.Path()) { // otherwise the node refuses another disk
		t.Errorf("hint: %s", hint)
	}
}
