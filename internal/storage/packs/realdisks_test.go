package packs

import (
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func listing(list map[string]int64) func(*Config) {
	return func(c *Config) { c.Listed = maps.Clone(list) }
}

func clone(disk *vfs.MemFS) *vfs.MemFS {
	return disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
}

func (m *model) copyOfDisk() *vfs.MemFS { return clone(m.disk) }

// lacks returns a durable block that a store does not have, or -1.
func (m *model) lacks(s *testStore) int {
	for i, b := range m.blocks {
		if _, err := s.Get(b.hash()); err != nil && m.promises[i] == durable {
			return i
		}
	}
	return -1
}

// checkBackups lets earlier copies of the folder take its place, and merges them into it.
func (m *model) checkBackups() {
	m.mu.Lock()
	copies, list := slices.Clone(m.copies), maps.Clone(m.list)
	m.mu.Unlock()
	if len(copies) == 0 {
		return
	}

	restored := open(m.t, "blocks", smallPacks, on(clone(copies[m.rnd.IntN(len(copies))])), listing(list))
	if i := m.lacks(restored); i >= 0 && !restored.isChanged {
		m.t.Fatalf("a restored folder lacks block %d, and the store does not say so", i)
	}
	restored.close()

	disk := m.copyOfDisk()
	open(m.t, "blocks", smallPacks, on(disk)).close() // as the guide says
	for range 3 {
		backup := copies[len(copies)-1-m.rnd.IntN(min(len(copies), 8))]
		names, _ := listPacks(backup, "blocks/packs") // an early copy has no such folder
		overwrites := m.rnd.IntN(3) > 0
		for _, name := range names {
			if _, err := disk.Stat("blocks/packs/" + name); err != nil || overwrites {
				check(m.t, vfs.CopyAcrossFS(backup, "blocks/packs/"+name, disk, "blocks/packs/"+name))
			}
		}

		merged := open(m.t, "blocks", smallPacks, on(disk))
		check(m.t, merged.Erase(m.t.Context()))
		if i := m.lacks(merged); i >= 0 {
			m.t.Fatalf("a merge has cost block %d", i)
		}
		merged.close()
	}
}

// snapshotDisk gives no space back for a deleted pack.
type snapshotDisk struct {
	vfs.FS
	free *atomic.Int64
}

func newSnapshotDisk(fs vfs.FS, free int64) snapshotDisk {
	d := snapshotDisk{fs, new(atomic.Int64)}
	d.free.Store(free)
	return d
}

func (d snapshotDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	free := d.free.Load()
	names, err := listPacks(d.FS, "blocks/packs")
	for _, name := range names {
		if info, err := d.Stat("blocks/packs/" + name); err == nil {
			free -= info.Size()
		}
	}
	return vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: 1 << 40}, err
}

func (d snapshotDisk) Remove(path string) error {
	if info, err := d.Stat(path); err == nil && strings.HasSuffix(path, suffix) {
		d.free.Add(-info.Size())
	}
	return d.FS.Remove(path)
}

// checkSnapshots erases on a disk that is at its reserve, and where deleting a file frees nothing.
func (m *model) checkSnapshots() {
	disk := newSnapshotDisk(m.copyOfDisk(), 1<<30)
	start := func() *testStore {
		return open(m.t, "blocks", smallPacks, on(disk), func(c *Config) { c.Reserve, c.FreeingTime = 1<<30, time.Nanosecond })
	}
	before, _ := disk.GetDiskUsage("")

	var err error
	for range 3 {
		s := start()
		if err = s.Erase(m.t.Context()); err != nil && (!errors.Is(err, ErrNotFreed) || s.Usage().Reclaimable > 0) {
			m.t.Fatalf("%v, and %d bytes count as free", err, s.Usage().Reclaimable)
		}
		s.close()
	}
	if after, _ := disk.GetDiskUsage(""); before.AvailBytes-after.AvailBytes > 30_000 {
		m.t.Fatalf("rewrites have taken %d bytes, which is more than one pack", before.AvailBytes-after.AvailBytes)
	}

	disk.free.Add(2 << 30)
	s := start()
	check(m.t, s.Erase(m.t.Context()))
	if i := m.lacks(s); i >= 0 || s.Usage().Dead > 0 {
		m.t.Fatalf("with space again, block %d is lost, or dead bytes stay: %+v", i, s.Usage())
	}
	s.close()
}

func TestOnlyListedPacksAreOwnAfterARebuild(t *testing.T) {
	dir := t.TempDir()
	blocks := series(0, 3, 600_000)
	s := open(t, dir)
	s.put(blocks...)
	check(t, s.Save())
	removed := packFiles(t, dir)[0]
	content, err := os.ReadFile(removed)
	check(t, errors.Join(err, s.Delete(blocks[0].hash()), s.RemoveEmpty(t.Context())))
	s.close()
	list := s.Unrecorded()
	maps.DeleteFunc(list, func(_ string, length int64) bool { return length == 0 })

	for _, hasReturned := range []bool{false, true} {
		if hasReturned {
			check(t, os.WriteFile(removed, content, 0o600))
		}
		check(t, os.RemoveAll(filepath.Join(dir, indexDir)))
		s = open(t, dir, listing(list))
		if s.isForeign != hasReturned {
			t.Errorf("a removed pack has returned: %t; foreign: %t", hasReturned, s.isForeign)
		}
		s.close()
	}
}

func TestPackThatCannotBeOpenedCostsOnlyItself(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	own, foreign := noise(1, 1000), noise(2, 1000)
	for dir, b := range map[string]block{dir: own, other: foreign} {
		s := open(t, dir)
		s.put(b)
		s.close()
	}
	path := filepath.Join(dir, Dir, "root.car")
	check(t, os.Rename(packFiles(t, other)[0], path))
	denied := on(errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && op.Path == path {
			return fs.ErrPermission
		}
		return nil
	})))

	s := open(t, dir, denied)
	s.want(own)
	check(t, s.Erase(t.Context()))
	if p := s.Problems(); s.IsRebuilding() || len(p) != 1 || p[0].Path != path || !errors.Is(p[0].Err, fs.ErrPermission) {
		t.Fatalf("rebuilding: %t; problems: %v", s.IsRebuilding(), p)
	}
	s.close()

	s = open(t, dir)
	s.want(own, foreign)
	if !s.isForeign {
		t.Error("the pack can be read now, and its blocks pass for the store's own")
	}
}
