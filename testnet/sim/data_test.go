package sim_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	dataFrom  = flag.Uint64("data.from", 1, "first seed of TestDataIsSafe and the other generated lives of whole daemons")
	dataSeeds = flag.Uint64("data.seeds", 0, "number of seeds of these tests; each has its own default")
	dataKeys  = flag.Uint64("data.keys", 0, "number that gives the members other keys, and so the data other holders")
	dataLog   = flag.Bool("data.log", false, "show the logs of the peers in the tests of the data")
)

const mb = 1 << 20

// TestDataIsSafe adds and removes files on members that are nearly full, while directories go
// back in time, peers run twice, and nodes fail and lose blocks. The seed determines the steps, but
// not the keys and the order of goroutines, so use -count to repeat a failure.
func TestDataIsSafe(t *testing.T) {
	for seed := range tiertest.Seeds(*dataFrom, seeds(tiertest.Pick[uint64](t, 1, 7))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			lent := make([]uint64, 3+r.IntN(2))
			for i := range lent {
				lent[i] = mb + r.Uint64N(mb)
			}

			simulate(t, seed, lent, func(w *world) {
				s := &steps{world: w, snapshots: map[*computer]*snapshot{}}
				for range 16 {
					s.next()
					time.Sleep([]time.Duration{0, 100 * time.Millisecond, 3 * time.Second, 12 * time.Second}[w.rand.IntN(4)])
					if c := pick(r, w.computers); r.IntN(8) == 0 && c.api != nil {
						comeBack := c.failNode(pick(r, nodeFaults))
						time.Sleep(pick(r, []time.Duration{10 * time.Second, reportTime}))
						comeBack()
					}
					s.running().checkCounts()
				}
			})
		})
	}
}

// seeds returns how many seeds a test runs.
func seeds(usual uint64) uint64 { return cmp.Or(*dataSeeds, usual) }

// steps makes random steps.
type steps struct {
	*world
	snapshots map[*computer]*snapshot
	removed   []cid.Cid
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// running returns a random computer, and starts it if necessary.
func (s *steps) running() *computer {
	for range 3 {
		if c := pick(s.rand, s.computers); c.api != nil {
			return c
		}
	}
	c := pick(s.rand, s.computers)
	c.start()
	return c
}

func (s *steps) next() {
	c := s.running()
	n := s.rand.IntN(100)
	switch {
	case n < 40 || len(s.added) == 0:
		s.addSome(c)
	case n < 50:
		c.shutDown()
	case n < 58:
		pick(s.rand, s.computers).start()
	case n < 74:
		s.goBack(c)
	case n < 79 && len(s.computers) == len(s.members):
		s.addSome(c.clone(s.rand.IntN(3) > 0))
	case n < 86:
		if f := pick(s.rand, s.allFiles()); c.node.Holds(f.cid) && !c.isUnknown(f) { // verify does not check the owner's pins
			c.lose(f)
			_, err := c.api.Verify(s.t.Context()) // the checks in the background take days
			s.note("%s verifies: %v", c, err)
		}
	case n < 94 || len(s.removed) == 0:
		f := pick(s.rand, s.added)
		_ = c.remove(f) // it may be gone already
		s.removed = append(s.removed, f.cid)
	default:
		for p, err := range c.api.Stream(s.t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{CIDs: s.removed}}) {
			s.note("%s restores %s: %v", c, p.Pin.Name, err)
		}
	}
}

func (s *steps) addSome(c *computer) {
	for range 1 + s.rand.IntN(3) {
		size := 50_000 + s.rand.IntN(250_000)
		if s.rand.IntN(4) == 0 {
			c.add(size, 1, 1, pick(s.rand, s.members))
		} else {
			c.add(size, 2, 2+s.rand.IntN(2))
		}
	}
}

// goBack takes a snapshot of a computer, or rolls it back to the last one. The peer then often
// signs changes before it meets a member that knows what it has forgotten.
func (s *steps) goBack(c *computer) {
	if s.snapshots[c] == nil {
		s.snapshots[c] = c.snapshot()
		s.addSome(c)
		time.Sleep(5 * time.Second)
		if s.rand.IntN(2) == 0 {
			return
		}
	}

	alone := s.rand.IntN(2) == 0
	for _, other := range s.computers {
		if alone {
			other.shutDown()
		}
	}

	c.rollBack(s.snapshots[c], s.rand.IntN(3) > 0)
	c.start()
	s.addSome(c)
	if alone {
		pick(s.rand, s.computers).start()
	}
}

// B is rolled back and signs numbers again, which an old report of A includes.
// That report must not seem to cover B's new pins.
func TestOldReportDoesNotCoverNewPin(t *testing.T) {
	simulate(t, 0, []uint64{50 * mb, 50 * mb, 50 * mb}, func(w *world) {
		a, b, c := w.computers[0], w.computers[1], w.computers[2]
		before := b.snapshot()
		for range 5 {
			b.add(1000, 2, 3)
		}

		time.Sleep(20 * time.Second)
		a.shutDown()
		c.shutDown()
		b.rollBack(before, true)
		b.start()
		if b.add(1000, 1, 1, a.member) == nil {
			w.t.Fatal("B has noticed the rollback")
		}

		c.start()
		time.Sleep(3 * time.Minute)
		b.checkCounts()
		c.checkCounts()
	})
}

// Only A has space left. The others are full of copies beyond the minimum, and must give up
// some of them for the second copies of new files.
func TestExtraCopiesMakeRoom(t *testing.T) {
	simulate(t, 0, []uint64{20 * mb, 2 * mb, 2 * mb, 2 * mb}, func(w *world) {
		a := w.computers[0]
		for range 8 {
			a.add(250_000, 1, 4)
		}
		time.Sleep(20 * time.Second)
		for range 6 {
			if a.add(250_000, 2, 3) == nil {
				w.t.Error("A refuses a file")
			}
		}
	})
}

// B's directory is restored, but its node still has a file. When B learns of the file again,
// its space is used up. It must keep the file, because nobody else has it.
func TestRestoredPeerKeepsOnlyCopy(t *testing.T) {
	simulate(t, 0, []uint64{2 * mb, 2 * mb}, func(w *world) {
		a, b := w.computers[0], w.computers[1]
		before := b.snapshot()
		f := a.add(3*mb/2, 1, 1, b.member)
		time.Sleep(time.Minute)
		a.shutDown()
		b.shutDown()
		b.restore(before, true)
		b.unknown[f.cid] = true
		b.start()
		b.add(3*mb/2, 1, 1, b.member)
		a.start()
		time.Sleep(2 * time.Minute)
		if !b.node.Holds(f.cid) {
			w.t.Error("the only copy is gone")
		}
	})
}

// A copy loses a block while it is in the trash, where nothing checks it.
// It must not count as a copy again after a restore.
func TestCopyFromTheTrashIsChecked(t *testing.T) {
	simulate(t, 0, []uint64{2 * mb, 2 * mb}, func(w *world) {
		a, b := w.computers[0], w.computers[1]
		f := a.add(300_000, 2, 2)
		time.Sleep(time.Minute)
		_, err := b.api.Unpin(w.t.Context(), pinset.Removal{CID: f.cid})
		w.must(err)
		time.Sleep(time.Minute)
		b.lose(f)
		for _, err := range b.api.Stream(w.t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{CIDs: []cid.Cid{f.cid}}}) {
			w.must(err)
		}
	})
}

// B's snapshot has a copy, but not yet the record that its fetch has ended. After the rollback,
// B has less space than it needs. It must not take the copy for a fetch that it may undo.
func TestCopyWithoutRecordIsKept(t *testing.T) {
	simulate(t, 0, []uint64{2 * mb, 2 * mb}, func(w *world) {
		a, b := w.computers[0], w.computers[1]
		f := a.add(mb, 2, 2)
		time.Sleep(100 * time.Millisecond)
		before := b.snapshot()
		time.Sleep(time.Minute)
		b.rollBack(before, true)
		dir := datadir.Dir(b.dir)
		cfg, err := dir.LoadConfig(map[string]string{"give": fmt.Sprint(mb, "B")})
		w.must(errors.Join(err, dir.SaveConfig(cfg)))
		b.start()
		time.Sleep(time.Minute)
		if !b.node.Holds(f.cid) {
			w.t.Error("B has deleted its copy")
		}
	})
}
