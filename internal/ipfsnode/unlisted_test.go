package ipfsnode

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/pinset"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// nodeOn opens a node with its database in dir. The caller closes it.
func nodeOn(t *testing.T, dir, blocks string) *Node {
	t.Helper()
	cfg := config(dir)
	cfg.Blocks = blocks
	n, err := New(cfg)
	check(t, err)
	return n
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	check(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

func found(t *testing.T, n *Node) (all []pinset.NodePin) {
	t.Helper()
	for pin, err := range n.Unlisted(t.Context()) {
		check(t, err)
		all = append(all, pin)
	}
	return all
}

// A new computer that gets the disk of a dead one knows none of its blocks, and must not wipe it.
func TestUnknownDataIsNeverGarbage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		dir      string // the data directory that opens the disk
		remove   []string
		list     string // replaces the list
		wantName string
	}{
		{name: "new computer", dir: "new", wantName: "photos"},
		{name: "backup of the stopped peer", dir: "stopped", wantName: "photos"},
		{name: "snapshot of the running peer", dir: "running", wantName: "photos"},
		{name: "snapshot and no list", dir: "running", remove: []string{blockdir.ListFile}},
		{name: "no mark and no list", dir: "new", remove: []string{blockdir.OwnerFile, blockdir.ListFile}},
		{name: "damaged list", dir: "new", list: "{\"cid\x00\x00\n"},
		{name: "backup and empty list", dir: "stopped", list: "{"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			old := t.TempDir()
			blocks := filepath.Join(t.TempDir(), "blocks")
			data := noise(1, 600_000)
			check(t, nodeOn(t, old, blocks).Close())
			dirs := map[string]string{"new": t.TempDir(), "stopped": copyOf(t, old)}
			n := nodeOn(t, old, blocks)
			dirs["running"] = copyOf(t, old)
			root := add(t, n, file(data), pinset.AddOptions{}, "photos")
			check(t, n.Close())
			for _, name := range c.remove {
				check(t, os.Remove(filepath.Join(blocks, name)))
			}

			if c.list != "" {
				check(t, os.WriteFile(filepath.Join(blocks, blockdir.ListFile), []byte(c.list), 0o600))
			}
			check(t, nodeOn(t, dirs[c.dir], blocks).Close()) // a start that ends before the search
			n = nodeOn(t, dirs[c.dir], blocks)
			defer n.Close()

			if results, err := n.RemoveBlocks(t.Context(), []cid.Cid{root}); err != nil || results[0] == nil {
				t.Errorf("block rm: %v, %v", results, err)
			}
			if deleted := collect(t, n); deleted > 0 {
				t.Fatalf("garbage collection deleted %d blocks", deleted)
			}
			if got, want := found(t, n), []pinset.NodePin{{CID: root, Name: c.wantName}}; !slices.Equal(got, want) {
				t.Errorf("found %v, want %v", got, want)
			}
			if !bytes.Equal(read(t, n, root.String()), data) {
				t.Error("read something else")
			}
		})
	}
}

func TestFoundDataStaysUntilItIsForgotten(t *testing.T) {
	t.Parallel()
	blocks := filepath.Join(t.TempDir(), "blocks")
	n := nodeOn(t, t.TempDir(), blocks)
	kept := add(t, n, file([]byte("a")), pinset.AddOptions{}, "a")
	deleted := add(t, n, file([]byte("b")), pinset.AddOptions{}, "b")
	check(t, n.Close())
	check(t, nodeOn(t, t.TempDir(), blocks).Close()) // the names also survive a second new computer
	n = nodeOn(t, t.TempDir(), blocks)
	defer n.Close()

	check(t, n.Pin(t.Context(), kept, pinset.PinOptions{Name: "for a moment"}))
	check(t, n.Unpin(t.Context(), kept, pinset.Recursive))
	check(t, n.ForgetUnlisted(t.Context(), []cid.Cid{deleted}))
	if got := found(t, n); !slices.Equal(got, []pinset.NodePin{{CID: kept, Name: "a"}}) {
		t.Errorf("found %v, want only a", got)
	}
	if blocks := collect(t, n); blocks != 1 || string(read(t, n, kept.String())) != "a" {
		t.Errorf("garbage collection deleted %d blocks, want that of b", blocks)
	}
}

func TestFoundDataHasItsLatestName(t *testing.T) {
	t.Parallel()
	for _, keepsDatabase := range []bool{false, true} {
		cfg := config(t.TempDir())
		cfg.Peer = "old"
		n, err := New(cfg)
		check(t, err)
		root := add(t, n, file([]byte("a")), pinset.AddOptions{}, "pinfold:old ")
		check(t, n.Label(t.Context(), map[cid.Cid]string{pinset.V1(root): "photos"}))
		check(t, n.Close())
		cfg.Peer = "new"
		if !keepsDatabase {
			cfg.Dir = t.TempDir()
		}

		n, err = New(cfg)
		check(t, err)
		if got := found(t, n); !slices.Equal(got, []pinset.NodePin{{CID: root, Name: "pinfold:old photos"}}) {
			t.Errorf("with the old database %t: found %v", keepsDatabase, got)
		}
		check(t, n.Close())
	}
}

func TestOwnGarbageIsNotFoundAfterARestart(t *testing.T) {
	t.Parallel()
	for _, crash := range []bool{false, true} {
		dir := t.TempDir()
		blocks := filepath.Join(t.TempDir(), "blocks")
		n := nodeOn(t, dir, blocks)
		add(t, n, file([]byte("a")), pinset.AddOptions{}, "a")
		check(t, n.Unpin(t.Context(), add(t, n, file([]byte("b")), pinset.AddOptions{}, "b"), pinset.Recursive))
		if crash {
			dir = copyOf(t, dir)
		}

		check(t, n.Close())
		n = nodeOn(t, dir, blocks)
		if deleted := collect(t, n); deleted != 1 || len(found(t, n)) > 0 {
			t.Errorf("crash %t: deleted %d blocks and found %v", crash, deleted, found(t, n))
		}
		check(t, n.Close())
	}
}

func TestTwoNodesNeverShareABlockFolder(t *testing.T) {
	t.Parallel()
	first := testNode(t)
	add(t, first, file([]byte("a")), pinset.AddOptions{}, "")
	cfg := config(t.TempDir())
	cfg.Blocks = first.cfg.Blocks
	if _, err := New(cfg); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("second node: %v", err)
	}

	check(t, blockdir.WriteOwnerFile(cfg.Blocks, blockdir.Owner{Start: "other"})) // as on a file system without locks
	for c, err := range first.GC(t.Context()) {
		if err == nil {
			t.Errorf("deleted %s in the folder of another node", c)
		}
	}
	if err := first.store.Checkpoint(); err == nil {
		t.Error("saved the index in the folder of another node")
	}
	check(t, blockdir.WriteOwnerFile(cfg.Blocks, blockdir.Owner{Start: first.folder.start}))
}
