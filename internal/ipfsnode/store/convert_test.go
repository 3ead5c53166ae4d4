package store

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
)

var longAgo = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// oldFolder writes blocks in the layout of formats 1 to 4.
func oldFolder(t *testing.T, dir string, count, size int) (folder blockdir.Folder, all []blocks.Block) {
	folder = blockdir.Usual(filepath.Join(dir, "blocks"))
	for i := range count {
		all = append(all, block(i, size))
		path := folder.Path(all[i].Cid().Hash())
		check(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, all[i].RawData(), 0o600), os.Chtimes(path, longAgo, longAgo)))
	}
	check(t, os.WriteFile(filepath.Join(folder.Dir, "usage.json"), []byte("{}"), 0o600))
	return folder, all
}

func inOrder(blks ...blocks.Block) func(func(multihash.Multihash) error) error {
	return func(move func(multihash.Multihash) error) (err error) {
		for _, b := range blks {
			err = errors.Join(err, move(b.Cid().Hash()))
		}
		return err
	}
}

func TestConversionKeepsAgeAndOrderAndUnreadableFiles(t *testing.T) {
	dir := t.TempDir()
	folder, all := oldFolder(t, dir, 20, 800)
	damaged, unreadable := folder.Path(all[18].Cid().Hash()), folder.Path(all[19].Cid().Hash())
	check(t, errors.Join(os.Truncate(damaged, 100), os.Remove(unreadable), os.Mkdir(unreadable, 0o700)))
	s := openStore(t, dir)
	if _, err := os.ReadFile(filepath.Join(folder.Dir, "usage.json")); err == nil || errors.Is(err, os.ErrNotExist) {
		t.Errorf("9bdfa5e8 would open the folder: %v", err)
	}
	if !s.has(t, all[0]) || s.has(t, all[18]) {
		t.Error("before the conversion, only an intact file must count")
	}

	check(t, s.Convert(t.Context(), inOrder(all[:10]...)))
	sections := packstest.Sections(dir)
	isSame := func(s packstest.Section, b blocks.Block) bool { return s.CID == b.Cid() }
	if len(sections) != 18 || !slices.EqualFunc(sections[:10], all[:10], isSame) {
		t.Errorf("the packs have %d blocks, want 18, and the first in their order", len(sections))
	}
	if left := slices.Collect(folder.Hashes()); len(left) != 1 || !disk.Exists(unreadable) {
		t.Errorf("files = %v, want only the unreadable one", left)
	}

	young := NewBlockSet()
	young.Add(all[19].Cid())
	if added, err := s.AddYoung(t.Context(), young, time.Now(), time.Hour); added || err != nil || s.NeverPinned(all[0].Cid()) {
		t.Errorf("a block is young or has never been pinned: %t, %v", added, err)
	}
}

func TestConversionAtTheLimit(t *testing.T) {
	const size = 50_000
	dir := t.TempDir()
	folder, all := oldFolder(t, dir, 100, size)
	m := newMeter(t, dir, 1<<30)
	m.lent.Store(uint64(folderSize(dir)))
	for i, b := range all {
		m.kept[i] = b
	}

	check(t, m.Convert(t.Context(), inOrder()))
	m.lent.Add(size + 2*8192)
	m.checkAll()
	if left := slices.Collect(folder.Hashes()); len(left) > 0 || m.Used() != 100*size {
		t.Errorf("%d files are left, and %d bytes used", len(left), m.Used())
	}
}

// The block files are on the real disk, where a removal counts at once.
func TestPowerCutsDuringTheConversion(t *testing.T) {
	dir := t.TempDir()
	folder, all := oldFolder(t, dir, 30, 3000)
	mem := vfs.NewCrashableMem()
	for path := folder.Dir; path != filepath.Dir(path); path = filepath.Dir(path) {
		check(t, mem.MkdirAll(path, 0o700))
		parent, err := mem.OpenDir(filepath.Dir(path))
		check(t, err)
		check(t, errors.Join(parent.Sync(), parent.Close()))
	}

	type cut struct {
		disk  *vfs.MemFS
		moved []cid.Cid
	}
	var mu sync.Mutex
	var cuts []cut
	rnd := rand.New(rand.NewPCG(1, 1))
	onStep := func(errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		var c cut
		for _, b := range all {
			if !disk.Exists(folder.Path(b.Cid().Hash())) {
				c.moved = append(c.moved, b.Cid())
			}
		}
		c.disk = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * rnd.IntN(2), RNG: rnd})
		cuts = append(cuts, c)
		return nil
	}

	limit := uint64(folderSize(dir)) + 150_000 // for a few batches
	s := openStore(t, dir, func(c *Config) {
		c.FS, c.Limit = errorfs.Wrap(mem, errorfs.InjectorFunc(onStep)), func() uint64 { return limit }
	})
	check(t, s.Convert(t.Context(), inOrder()))
	s.close(t)

	for i, c := range cuts {
		s := openStore(t, dir, func(cfg *Config) { cfg.FS = c.disk })
		for _, k := range c.moved {
			if _, err := s.Get(t.Context(), k); err != nil {
				t.Fatalf("cut %d of %d: %v", i, len(cuts), err)
			}
		}
		s.close(t)
	}
}
