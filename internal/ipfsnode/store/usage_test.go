package store

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/pinset"
)

// meter is a store that measures its folder before each sync and each removal of a pack.
type meter struct {
	*testStore
	t            *testing.T
	lent         atomic.Uint64
	peak, writes atomic.Int64
	kept         map[int]blocks.Block
	next         int
}

func newMeter(t *testing.T, dir string, lent uint64) *meter {
	m := &meter{t: t, kept: map[int]blocks.Block{}}
	m.lent.Store(lent)
	watched := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case !strings.HasSuffix(op.Path, ".car"):
		case op.Kind == errorfs.OpFileWriteAt:
			m.writes.Add(1)
		case op.Kind == errorfs.OpRemove || op.Kind == errorfs.OpFileSync:
			m.peak.Store(max(m.peak.Load(), folderSize(dir)))
		}
		return nil
	}))
	m.testStore = openStore(t, dir, func(c *Config) { c.Limit, c.FS = m.lent.Load, watched })
	return m
}

func folderSize(dir string) (size int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			size += disk.Taken(info)
		}
		return nil
	})
	return size
}

// fill stores blocks until one is refused, and returns their number.
func (m *meter) fill(size int) (count int) {
	ss := m.NewSession()
	defer ss.End()
	for ; ; count++ {
		b := block(m.next, size)
		if err := ss.Put(m.t.Context(), b); pinset.KindOf(err) == pinset.KindRefused {
			check(m.t, ss.Flush())
			return count
		} else if err != nil {
			m.t.Fatal(err)
		}
		m.kept[m.next] = b
		m.next++
	}
}

func (m *meter) remove(i int) {
	if b, ok := m.kept[i]; ok {
		nothing := func(context.Context) (*BlockSet, error) { return NewBlockSet(), nil }
		_, err := m.Remove(m.t.Context(), nothing, []cid.Cid{b.Cid()})
		check(m.t, err)
		delete(m.kept, i)
	}
}

func (m *meter) checkAll() {
	m.t.Helper()
	for _, b := range m.kept {
		_, err := m.Get(m.t.Context(), b.Cid())
		check(m.t, err)
	}
	if peak := uint64(m.peak.Load()); peak > m.lent.Load() {
		m.t.Errorf("the folder has taken %d bytes of %d", peak, m.lent.Load())
	}
}

func TestTwoMegabytesAreUsedAndNeverExceeded(t *testing.T) {
	for size, want := range map[int]uint64{800: 1_000_000, 30_000: 1_600_000, 262_144: 1_700_000} {
		m := newMeter(t, t.TempDir(), 2_000_000)
		for range 4 {
			m.fill(size)
			check(t, m.Checkpoint())
			m.fill(size)
			if m.Used() < want {
				t.Errorf("blocks of %d bytes fill only %d", size, m.Used())
			}
			for i := 0; i < m.next; i += 3 {
				m.remove(i)
			}
		}
		m.checkAll()
	}
}

func TestSmallChangesOfAFullStoreRewriteLittle(t *testing.T) {
	const size, changes = 4000, 1000
	rnd := rand.New(rand.NewPCG(1, 1))
	for name, tc := range map[string]struct {
		victim func(m *meter) int
		limit  float64 // bytes that are written for each byte freed, with the new one
	}{
		"of new data":      {func(m *meter) int { return slices.Max(slices.Collect(maps.Keys(m.kept))) }, 2},
		"of random blocks": {func(m *meter) int { return rnd.IntN(m.next) }, 40},
	} {
		m := newMeter(t, t.TempDir(), 16_000_000)
		m.fill(size)
		check(t, m.Checkpoint())
		m.fill(size)

		m.writes.Store(0)
		stored := 0
		for range changes {
			m.remove(tc.victim(m))
			stored += m.fill(size)
		}
		ratio := float64(m.writes.Load()) / float64(stored)
		t.Logf("changes %s: %.1f bytes written for each of %d blocks", name, ratio, stored)
		if ratio > tc.limit || stored < changes/2 {
			t.Errorf("changes %s: want at most %.0f, and most of the space back", name, tc.limit)
		}
		m.checkAll()
	}
}

func TestLoweredLimitHolds(t *testing.T) {
	for _, lowered := range []uint64{3_000_000, 6_000_000} { // below and above the size of the only pack
		m := newMeter(t, t.TempDir(), 1<<30)
		ss := m.NewSession()
		for ; m.next < 200; m.next++ {
			m.kept[m.next] = block(m.next, 20_000)
			m.put(t, ss, m.kept[m.next])
		}
		ss.End()
		for i := 0; i < m.next; i += 2 {
			m.remove(i)
		}

		m.lent.Store(lowered)
		check(t, m.Reclaim(t.Context()))
		m.peak.Store(0)
		for range 2 {
			m.fill(20_000)
			m.remove(1)
		}
		m.checkAll()
		if m.Used() < lowered*85/100 {
			t.Errorf("only %d bytes of %d can be used", m.Used(), lowered)
		}
	}
}

func TestRepairFitsIntoAFullStore(t *testing.T) {
	dir := t.TempDir()
	m := newMeter(t, dir, 4_000_000)
	m.fill(10_000)
	m.lent.Store(m.Taken() + 20_000) // as after a conversion at the limit

	packstest.Flip(t, dir, m.kept[5].Cid())
	if _, err := m.Get(t.Context(), m.kept[5].Cid()); err == nil {
		t.Fatal("got a damaged block")
	}
	m.put(t, m.NewSession(), m.kept[5])
	if m.fill(10_000) > 0 {
		t.Error("new data has taken the spare space")
	}
}

func TestLargeSessionsDoNotMixTheirBlocks(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	sessions := []*Session{s.NewSession(), s.NewSession()}
	for i := range 100 {
		s.put(t, sessions[i%2], block(i, 200_000+i%2*8))
	}

	changes, last := 0, 0
	for _, section := range packstest.Sections(dir) {
		if len(section.Bytes) != last {
			changes++
		}
		last = len(section.Bytes)
	}
	if changes > 15 {
		t.Errorf("the session changes %d times from one block to the next, want that only in their first megabyte", changes)
	}
}

// The disk comes back with what was synced, and with other files than those that the store has open.
func TestDiskIsMountedAgain(t *testing.T) {
	for name, kind := range map[string]errorfs.OpKind{"a write": errorfs.OpFileWriteAt, "a sync": errorfs.OpFileSync, "a removal": errorfs.OpRemove} {
		t.Run("during "+name, func(t *testing.T) {
			dir := t.TempDir()
			folder, away := filepath.Join(dir, "blocks"), filepath.Join(dir, "away")
			var isArmed atomic.Bool
			unplugs := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == kind && strings.HasSuffix(op.Path, ".car") && isArmed.Swap(false) {
					return errors.Join(os.Rename(folder, away), os.Mkdir(folder, 0o700), syscall.EIO)
				}
				return nil
			}))
			s := openStore(t, dir, func(c *Config) { c.FS = unplugs })
			first, witness := s.NewSession(), s.NewSession()
			s.put(t, first, block(0, 800), block(1, 800), block(2, 800))
			check(t, errors.Join(first.Flush(), s.delete(block(0, 800).Cid().Hash())))
			s.put(t, first, block(3, 800))
			s.put(t, witness, block(3, 800))

			isArmed.Store(true)
			if err := s.Erase(t.Context()); err == nil || !IsDiskError(s.NewSession().Put(t.Context(), block(4, 800))) {
				t.Fatalf("without a disk, Erase returns %v, or a block is stored", err)
			}
			check(t, errors.Join(os.Remove(folder), os.CopyFS(folder, os.DirFS(away)), os.RemoveAll(away))) // the first fails unless nothing was written
			if has, err := s.has(t, block(3, 800)), witness.Flush(); !has && err == nil {
				t.Error("a session relies on a block that is lost")
			}

			last := s.NewSession()
			s.put(t, last, block(3, 800), block(4, 800))
			check(t, errors.Join(last.Flush(), s.Erase(t.Context())))
			s.close(t)
			s = openStore(t, dir)
			for i := 1; i <= 4; i++ {
				_, err := s.Get(t.Context(), block(i, 800).Cid())
				check(t, err)
			}
		})
	}
}

func TestScratchFileIsRealAndGivesWay(t *testing.T) {
	dir := t.TempDir()
	m := newMeter(t, dir, 4_000_000)
	check(t, m.Recover(t.Context()))
	raw, err := os.ReadFile(m.scratchPath())
	if err != nil || int64(len(raw)) < m.packSize() || bytes.Count(raw, []byte{0}) > len(raw)/100 {
		t.Fatalf("the file has %d bytes, or they are not random: %v", len(raw), err)
	}

	m.fill(30_000)
	m.checkAll()
	if m.Used() < 3_500_000 {
		t.Errorf("blocks fill only %d bytes", m.Used())
	}
}
