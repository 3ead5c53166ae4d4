package tracker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// These tests guard steps that involve several parts of the tracker, and must still look like one.

func TestConcurrentReportsAreSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const copies = 20
		r := newRig(t).start()
		defer r.stop()
		r.pinMany(copies)
		settle(10 * time.Second)

		// The reader wakes in the same instants as the tracker's loops.
		var reader sync.WaitGroup
		outages := 0
		missingAt := map[uint64]int{}
		reader.Go(func() {
			for range 120 {
				time.Sleep(5 * time.Second)
				for range 100 {
					report := r.Report()
					missing := len(report.Missing)
					if earlier, ok := missingAt[report.Version]; ok && earlier != missing {
						t.Errorf("version %d lacks both %d and %d copies", report.Version, earlier, missing)
					}
					missingAt[report.Version] = missing

					if report.DiskAway && missing != copies {
						t.Errorf("during an outage, only %d copies are missing", missing)
					}
					if report.DiskAway {
						outages++
					}
				}
			}
		})

		for range 4 {
			r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.Refuse})
			settle(2 * time.Minute)
			r.node.Break(ipfsclienttest.Faults{})
			settle(30 * time.Second)
		}
		reader.Wait()
		if outages == 0 {
			t.Error("no report has shown an outage")
		}
	})
}

// Otherwise two members could each delete their copy on the word of the other.
func TestCopyIsNotConfirmedWhileItIsReclaimed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, extra, _ := fullRig(t)
		var lastQuestions atomic.Int32
		confirm := func(c cid.Cid, _ peer.ID) (bool, error) {
			if c == extra && slices.Contains(r.Report().Refused, extra) {
				lastQuestions.Add(1)
				if kept, err := r.Kept(t.Context(), []cid.Cid{extra}); len(kept) > 0 || err != nil {
					t.Errorf("this peer confirms %v: %v", kept, err)
				}
			}
			return c == extra, nil
		}
		r.sets.set(func() { r.sets.confirms = confirm })

		r.sets.pin(r.rankedPin(0, 0))
		settle(time.Minute)
		r.wantPinned(extra, "")
		if lastQuestions.Load() == 0 {
			t.Error("nobody was asked after this peer had withdrawn its copy")
		}
	})
}

// remnantRig returns a rig that is not running. Of the parent, only the remnant of 100 kB exists.
func remnantRig(t *testing.T) (r *rig, parent, kept cid.Cid) {
	r = newRig(t)
	parent = testCID(1)
	kept = testCID(2)
	r.node = r.world.Node()
	r.deps = func(d *Deps) { d.Node = halfDeadNode{r.node, map[cid.Cid]uint64{parent: 2 * mb}} }
	r.cfg.Remnants = oneRemnant{Wrapper: remnant.Wrapper{Root: kept}, Bytes: 100_000}
	return r, parent, kept
}

// After a crash between two writes, the blocks would count twice or not at all.
func TestRemnantTakesOverItsParentsBytesInOneWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, parent, kept := remnantRig(t)
		d := r.store.(*disk)
		written, err := ledger.Open(t.Context(), d.seen, r.cfg.Cluster)
		if err != nil {
			t.Fatal(err)
		}

		type counts struct{ parent, remnant bool }
		var steps []counts
		d.strike = func(string) error {
			p, _ := written.Get(t.Context(), parent)
			k, _ := written.Get(t.Context(), kept)
			steps = append(steps, counts{p.UsedBytes() > 0, k.UsedBytes() > 0})
			return nil
		}

		r.start()
		r.sets.pin(pinAt(parent, "x"))
		settle(15 * time.Second)
		r.stop()

		want := []counts{{}, {parent: true}, {remnant: true}}
		if steps = slices.Compact(steps); len(steps) < len(want) || !slices.Equal(steps[:len(want)], want) {
			t.Errorf("the ledger has counted %+v, want %+v first", steps, want)
		}
	})
}

func TestOfDataThatNeverHadAPinOnlyImportsSkipTheTrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, parent, kept := remnantRig(t)
		r.cfg.TrashPeriod = func() time.Duration { return 3 * time.Hour }
		defer r.start().stop()

		imported := testCID(3)
		if err := r.bringIn(t.Context(), imported, "never pinned", 1024); err != nil {
			t.Fatal(err)
		}
		r.sets.pin(pinAt(parent, "x"))
		settle(15 * time.Second)
		r.sets.unpin(parent, "")

		settle(2 * time.Hour)
		r.wantPinned(imported, "")
		r.wantPinned(kept, "recursive pinfold:"+testMark+" x")
		settle(3 * time.Hour)
		r.wantPinned(kept, "")
	})
}

// oneRemnant finds the same remnant for each DAG.
type oneRemnant remnant.Found

func (r oneRemnant) Prepare(context.Context, cid.Cid) (remnant.Found, error) {
	return remnant.Found(r), nil
}
func (oneRemnant) Awaits(context.Context, cid.Cid) bool { return false }
