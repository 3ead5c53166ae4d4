package ipfsnode

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestBlockFilesMoveItemByItem(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	folder := blockdir.Usual(filepath.Join(dir, "blocks"))
	data := noise(1, 3<<20)
	n := nodeOn(t, dir, folder.Dir)
	root := add(t, n, file(data), pinset.AddOptions{}, "pinned")
	add(t, n, file([]byte("in no list")), pinset.AddOptions{}, "")
	check(t, n.Close())
	for _, s := range packstest.Sections(dir) {
		path := folder.Path(s.CID.Hash())
		check(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, s.Bytes, 0o600), os.RemoveAll(s.Path)))
	}

	n = nodeOn(t, dir, folder.Dir)
	defer func() { check(t, n.Close()) }()
	if !bytes.Equal(read(t, n, root.String()), data) {
		t.Error("read something else from the files")
	}
	check(t, errors.Join(n.store.Recover(t.Context()), n.convert(t.Context())))

	sections := packstest.Sections(dir)
	for b, err := range n.DAG(t.Context(), root) {
		check(t, err)
		if !bytes.Equal(sections[0].CID.Hash(), b.Cid().Hash()) {
			t.Fatalf("the pack has %s in the place of %s", sections[0].CID, b.Cid())
		}
		sections = sections[1:]
	}
	if left := slices.Collect(folder.Hashes()); len(left) > 0 || len(n.Health()) > 0 {
		t.Errorf("%d files are left; health: %v", len(left), n.Health())
	}
	if deleted := collect(t, n); deleted > 0 || len(found(t, n)) != 1 {
		t.Errorf("deleted %d blocks and found %v", deleted, found(t, n))
	}
}

func TestNothingIsConfirmedOrCollectedWithoutTheIndex(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	blocks := filepath.Join(dir, "blocks")
	n := nodeOn(t, dir, blocks)
	root := add(t, n, file(noise(1, 65<<20)), pinset.AddOptions{}, "too large to be read at the start")
	check(t, errors.Join(n.Close(), os.RemoveAll(filepath.Join(blocks, "index"))))
	n = nodeOn(t, dir, blocks)
	defer func() { check(t, n.Close()) }()

	alarm := healthtest.Raised(t, "rebuilding-index", n.Health())
	errs := map[string]error{"disk": n.CheckDisk()}
	_, errs["pin"] = n.PinOf(t.Context(), root)
	_, errs["read"] = n.LocalBlock(t.Context(), root)
	_, errs["removal"] = n.RemoveBlocks(t.Context(), []cid.Cid{root})
	for what, err := range errs {
		if pinset.KindOf(err) != pinset.KindUnavailable {
			t.Errorf("%s: %v, want KindUnavailable", what, err)
		}
	}

	check(t, errors.Join(n.checkPins(t.Context()), n.store.Recover(t.Context()), n.checkPins(t.Context())))
	alarm.Ended(n.Health())
	if pin, err := n.PinOf(t.Context(), root); err != nil || pin.Incomplete || collect(t, n) > 0 {
		t.Errorf("after the rebuild: %+v, %v, or blocks were collected", pin, err)
	}
}
