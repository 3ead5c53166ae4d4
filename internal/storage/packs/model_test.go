package packs

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

var modelSeeds = flag.Int("packs.seeds", 3, "number of seeds of TestStoreAgainstAMap")

// promise is what the model knows of a block.
type promise int

const (
	absent   promise = iota // also after a power cut
	deleted                 // a power cut can bring it back
	unsynced                // a power cut or a failure can take it
	durable
)

// powerCut is what a disk has after a cut at one step.
type powerCut struct {
	disk     *vfs.MemFS
	step     string
	promises map[int]promise
	list     map[string]int64
}

// model runs a store on a disk that fails at times, and whose power it cuts at each step.
type model struct {
	t      *testing.T
	rnd    *rand.Rand
	blocks []block
	store  *testStore
	disk   *vfs.MemFS

	mu        sync.Mutex
	tears     *rand.Rand
	promises  map[int]promise
	list      map[string]int64 // the user's list of the packs, which no cut harms
	cuts      []powerCut
	copies    []*vfs.MemFS // backups from any moment
	failIn    int          // number of steps until the disk fails, or 0
	failure   error        // of each further step
	hasFailed bool         // after that, a cut can shorten a pack, or leave entries of one that has gone
}

// onStep is called before each operation of the disk.
func (m *model) onStep(op errorfs.Op) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if op.Kind.ReadOrWrite() == errorfs.OpIsRead || op.Kind == errorfs.OpFileClose {
		return nil
	}
	m.cut(fmt.Sprint(op.Kind, " ", op.Path))

	if m.failIn == 1 && (m.failure != syscall.ENOSPC || op.Kind != errorfs.OpRemove && !strings.HasSuffix(op.Path, Dir)) {
		m.hasFailed = true
		return m.failure
	}
	m.failIn = max(m.failIn-1, min(m.failIn, 1))
	return nil
}

// cut keeps none of the unsynced sectors and names, some, or all. m.mu must be held.
func (m *model) cut(step string) {
	disk := m.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * m.tears.IntN(3), RNG: m.tears})
	m.makeRenamesAtomic(disk)
	m.cuts = append(m.cuts, powerCut{disk, step, maps.Clone(m.promises), maps.Clone(m.list)})
	if m.tears.IntN(20) == 0 {
		m.copies = append(m.copies, m.copyOfDisk())
	}
}

// makeRenamesAtomic leaves one name of a pack, where a clone of pebble's has both.
func (m *model) makeRenamesAtomic(disk *vfs.MemFS) {
	names, _ := listPacks(disk, "blocks/packs") // an early disk has no such folder
	for i, name := range names {
		if i > 0 && isOpenName(name) && strings.HasPrefix(names[i-1], strings.TrimSuffix(name, "open.car")) {
			check(m.t, disk.Remove("blocks/packs/"+names[i-m.tears.IntN(2)]))
		}
	}
}

func (m *model) promise(i int, p promise) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.promises[i] = p
}

func (m *model) turn(from, to promise) {
	for i := range m.blocks {
		if m.promises[i] == from {
			m.promise(i, to)
		}
	}
}

func (m *model) setFailure(in int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failIn, m.failure = in, err
}

func smallPacks(c *Config) { c.PackSize = func() int64 { return 30_000 } }

func (m *model) start() {
	m.store = open(m.t, "blocks", smallPacks, on(errorfs.Wrap(m.disk, errorfs.InjectorFunc(m.onStep))), func(c *Config) {
		c.Listed, c.Record = maps.Clone(m.list), m.record
		c.Check = func() error { // a disk that gives only errors is away
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.failIn == 1 && m.failure == syscall.EIO {
				return m.failure
			}
			return nil
		}
	})
}

func (m *model) record() error {
	changes := m.store.Unrecorded()
	m.mu.Lock()
	maps.Copy(m.list, changes)
	maps.DeleteFunc(m.list, func(_ string, length int64) bool { return length == 0 })
	m.mu.Unlock()
	m.store.Recorded(changes)
	return nil
}

// step makes one random call.
func (m *model) step() {
	s, ctx := m.store, m.t.Context()
	i := m.rnd.IntN(len(m.blocks))
	b := m.blocks[i]
	failures, _ := s.Failures()
	var err error
	var isSynced, isSaved bool

	switch choice := m.rnd.IntN(20); {
	case choice < 10 && m.promises[i] < unsynced:
		m.promise(i, unsynced)
		err = s.Append(b.hash(), b, Lane(m.rnd.IntN(2)), time.Now())
	case choice < 14 && m.promises[i] >= unsynced:
		m.promise(i, deleted)
		check(m.t, s.Delete(b.hash()))
	case choice < 17:
		err, isSynced = s.Flush(), true
	case choice == 17:
		err, isSynced, isSaved = s.Save(), true, true
	case choice == 18:
		dead := s.Usage().Dead
		_, err = s.Reclaim(ctx, 1<<30, func() bool { return s.Usage().Dead < dead })
	default:
		if err = s.Erase(ctx); err == nil {
			m.checkErased()
		}
	}

	if now, _ := s.Failures(); err != nil || now != failures {
		m.afterFailure(err)
		return
	}
	if isSynced {
		check(m.t, m.record())
		m.turn(unsynced, durable)
	}
	if isSaved {
		m.turn(deleted, absent)
	}
}

// afterFailure finds out which unsynced blocks the store has forgotten, and lets the disk work again.
func (m *model) afterFailure(err error) {
	if m.failIn != 1 {
		m.t.Fatalf("the disk works, but the store has failed: %v", err)
	}
	m.setFailure(0, nil)
	for i, b := range m.blocks {
		if _, err := m.store.Stat(b.hash()); m.promises[i] == unsynced && errors.Is(err, ErrNotFound) {
			m.promise(i, deleted)
		}
	}
}

func (m *model) checkErased() {
	names, err := listPacks(m.disk, "blocks/packs")
	check(m.t, err)
	for _, name := range names {
		raw, err := m.disk.UnsafeGetFileDataBuffer("blocks/packs/" + name)
		check(m.t, err)
		for i, b := range m.blocks {
			if m.promises[i] < unsynced && bytes.Contains(raw, b[:32]) {
				m.t.Fatalf("after Erase, %s has block %d", name, i)
			}
		}
	}
}

// compare checks a store against some promises. After a cut, only some of them hold.
func (m *model) compare(s *testStore, promises map[int]promise, step string) {
	isCut := s != m.store
	var size int64
	for i, b := range m.blocks {
		got, err := s.Get(b.hash())
		p := promises[i]
		switch {
		case err != nil && !errors.Is(err, ErrNotFound), err == nil && !bytes.Equal(got, b):
			m.t.Fatalf("%s: block %d: %v", step, i, err)
		case err != nil && (p == durable || p == unsynced && !isCut):
			m.t.Fatalf("%s: block %d is lost", step, i)
		case err == nil && (p == absent || p == deleted && !isCut):
			m.t.Fatalf("%s: block %d is back", step, i)
		}
		size += int64(len(got))
	}

	if u := s.Usage(); u.Data != size {
		m.t.Fatalf("%s: %d bytes are used, want %d", step, u.Data, size)
	}
}

// checkCuts starts a store after each cut so far. What that store has found must outlast the next cut.
func (m *model) checkCuts() {
	m.mu.Lock()
	m.cut("after a call")
	cuts := m.cuts
	m.cuts = nil
	m.mu.Unlock()

	for _, c := range cuts {
		s := open(m.t, "blocks", smallPacks, on(c.disk), listing(c.list))
		m.compare(s, c.promises, "cut before "+c.step)
		if (s.isChanged || s.isForeign) && !m.hasFailed && m.failIn != 1 {
			m.t.Fatalf("cut before %s: the store takes its packs for those of another", c.step)
		}
		s.close()
	}
}

// kill ends the process, but the disk keeps its cache. What the next one finds there is durable.
func (m *model) kill() {
	hadFailed := m.hasFailed
	m.setFailure(1, syscall.EIO)
	m.store.close()
	m.setFailure(0, nil)
	m.hasFailed = hadFailed
	m.start()
	check(m.t, m.record())
	for i, b := range m.blocks {
		_, err := m.store.Get(b.hash())
		if m.promises[i] == deleted || m.promises[i] == unsynced {
			m.promise(i, map[bool]promise{true: durable, false: absent}[err == nil])
		}
	}
}

func TestStoreAgainstAMap(t *testing.T) {
	for seed := range uint64(*modelSeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			m := &model{t: t, rnd: rand.New(rand.NewPCG(seed, 0)), tears: rand.New(rand.NewPCG(seed, 1)), disk: vfs.NewCrashableMem(), promises: map[int]promise{}, list: map[string]int64{}}
			for i := range 24 {
				m.blocks = append(m.blocks, noise(i, 100+m.rnd.IntN(12_000)))
			}
			check(t, errors.Join(m.disk.MkdirAll("blocks", 0o700), syncDir(m.disk, "")))
			m.start()

			for n := range 150 {
				switch choice := m.rnd.IntN(30); {
				case choice == 0:
					m.kill()
				case choice < 3 && n > 50:
					m.setFailure(1+m.rnd.IntN(6), []error{syscall.EIO, syscall.ENOSPC}[choice-1])
				}
				m.step()
				m.compare(m.store, m.promises, fmt.Sprint("call ", n))
				m.checkCuts()
				if n%6 == 0 {
					m.checkBackups()
					m.checkSnapshots()
				}
			}
		})
	}
}
