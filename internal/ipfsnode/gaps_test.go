package ipfsnode

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// loseBlock deletes a block, and lets the node notice that.
func loseBlock(t *testing.T, n *Node, c cid.Cid) {
	t.Helper()
	deleteFile(t, n, c)
	check(t, n.checkPinsLater())
	check(t, n.checkPins(t.Context()))
}

func saysGarbageIsKept(n *Node) bool {
	return slices.ContainsFunc(n.Health(), func(f health.Finding) bool { return f.Code == "garbage-kept" })
}

// No walk reaches the intact blocks below a lost one, so they look like garbage.
func TestBlocksBelowALostBlockAreNotGarbage(t *testing.T) {
	t.Parallel()
	data := noise(1, 1<<20) // four leaves
	for name, c := range map[string]struct {
		end  func(n *Node, root cid.Cid)
		want int
	}{
		"repaired": {func(n *Node, _ cid.Cid) { add(t, n, file(data), pinset.AddOptions{}, "new") }, 1},
		"removed":  {func(n *Node, root cid.Cid) { check(t, n.Unpin(t.Context(), root, pinset.Recursive)) }, 5},
	} {
		n := testNode(t)
		older := add(t, n, file(data[:512<<10]), pinset.AddOptions{}, "shares two leaves")
		root := add(t, n, file(data), pinset.AddOptions{}, "new")
		loseBlock(t, n, root)
		check(t, n.Unpin(t.Context(), older, pinset.Recursive))
		add(t, n, file([]byte("never pinned")), pinset.AddOptions{}, "")
		if deleted := collect(t, n); deleted != 1 || !saysGarbageIsKept(n) {
			t.Errorf("deleted %d blocks, want only the one that was never pinned; health: %v", deleted, n.Health())
		}

		alarm := healthtest.Raised(t, "garbage-kept", n.Health())
		c.end(n, root)
		alarm.Ended(n.Health())
		if deleted := collect(t, n); deleted != c.want {
			t.Errorf("%s: deleted %d blocks, want %d", name, deleted, c.want)
		}
	}
}

func TestLostLeafKeepsNoGarbage(t *testing.T) {
	t.Parallel()
	n := testNode(t)
	root := add(t, n, file(noise(1, 1<<20)), pinset.AddOptions{}, "damaged")
	check(t, n.Unpin(t.Context(), add(t, n, file([]byte("a")), pinset.AddOptions{}, "removed"), pinset.Recursive))
	links, err := dagwalk.Links(root, mustGet(t, n, root))
	check(t, err)
	loseBlock(t, n, links[1].CID)
	if deleted := collect(t, n); deleted != 1 {
		t.Errorf("deleted %d blocks, want that of the removed pin", deleted)
	}
}

func TestBlocksBelowALostBlockOfFoundDataAreFound(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	blocks := filepath.Join(dir, "blocks")
	n := nodeOn(t, t.TempDir(), blocks)
	root := add(t, n, file(noise(1, 1<<20)), pinset.AddOptions{}, "photos")
	check(t, n.Close())
	n = nodeOn(t, dir, blocks)
	defer n.Close()

	collect(t, n)
	deleteFile(t, n, root)
	if deleted := collect(t, n); deleted > 0 || len(found(t, n)) != 5 {
		t.Errorf("deleted %d blocks and found %v", deleted, found(t, n))
	}

	check(t, n.Unpin(t.Context(), add(t, n, file([]byte("a")), pinset.AddOptions{}, "removed"), pinset.Recursive))
	if deleted := collect(t, n); deleted != 1 {
		t.Errorf("beside a known gap, deleted %d blocks, want that of the removed pin", deleted)
	}
}

func TestBlocksThatWereCopiedInAreFound(t *testing.T) {
	t.Parallel()
	for _, crash := range []bool{false, true} {
		testBlocksThatWereCopiedIn(t, crash)
	}
}

func testBlocksThatWereCopiedIn(t *testing.T, crash bool) {
	dir := t.TempDir()
	other := testNode(t)
	blocks := filepath.Join(dir, "blocks")
	add(t, other, file([]byte("from another disk")), pinset.AddOptions{}, "x")
	n := nodeOn(t, dir, blocks)
	if crash {
		dir = copyOf(t, dir)
		blocks = filepath.Join(dir, "blocks")
	}
	check(t, n.Close())
	check(t, os.CopyFS(filepath.Join(blocks, "packs"), os.DirFS(filepath.Join(other.cfg.Blocks, "packs"))))
	n = nodeOn(t, dir, blocks)
	defer n.Close()

	check(t, n.store.Recover(t.Context()))
	if deleted := collect(t, n); deleted > 0 || len(found(t, n)) != 1 {
		t.Errorf("deleted %d blocks and found %v", deleted, found(t, n))
	}
	if used(t, n) != used(t, other) || n.Stale() {
		t.Errorf("%d bytes are used, want %d; stale: %t", used(t, n), used(t, other), n.Stale())
	}
}

func TestBackupOfTheDataDirectoryIsStale(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	blocks := filepath.Join(t.TempDir(), "blocks")
	n := nodeOn(t, dir, blocks)
	add(t, n, file([]byte("a")), pinset.AddOptions{}, "a")
	check(t, n.Close())
	backup := copyOf(t, dir)
	for i, c := range []struct {
		dir           string
		stale, forget bool
	}{{dir, false, false}, {backup, true, false}, {backup, true, true}, {backup, false, false}} {
		n = nodeOn(t, c.dir, blocks)
		if n.Stale() != c.stale {
			t.Errorf("start %d: stale is %t", i, n.Stale())
		}
		if c.forget {
			check(t, n.ForgetStale())
		}
		check(t, n.Close())
	}
}
