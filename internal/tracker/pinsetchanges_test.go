package tracker

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// When a member leaves, extra copies that wait in the queue can become required. They are
// then fetched before the remaining extra copies.
func TestExtraCopyBecomesRequired(t *testing.T) {
	r := newRig(t, self, other)
	r.node = r.world.Node()
	tr, err := New(t.Context(), r.cfg, r.allDeps())
	if err != nil {
		t.Fatal(err)
	}

	for i := range 20 {
		p := pinAt(merkledag.NewRawNode(fmt.Append(nil, i)).Cid(), "x")
		p.Replication = pinset.Replication{Min: 1, Max: 2}
		r.sets.pin(p)
	}

	extra := func() int {
		if _, err := tr.planner.EvaluateAll(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		for _, lane := range tr.scheduler.Lanes() {
			if lane.Name == queue.Excess.String() {
				return lane.Count
			}
		}
		return 0
	}
	if n := extra(); n == 0 || n == 20 {
		t.Fatalf("%d of 20 copies are extra ones", n)
	}

	r.sets.setMembers(self)
	if n := extra(); n != 0 {
		t.Errorf("%d copies wait as extra ones, although this peer is the only member", n)
	}
}

// A schedule for large downloads does not delay a small pin that arrives while this peer
// catches up.
func TestPinFromBeforeCatchingUpIsNew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.setTrafficLimits(TrafficLimits{Schedule: hours(t, 6, 8)})
		caughtUp := make(chan struct{})
		r.deps = func(d *Deps) { d.CaughtUp = caughtUp }
		r.start()
		defer r.stop()
		r.sets.pin(pinAt(testCID(1), "x"))
		settle(time.Second)
		close(caughtUp)
		settle(time.Minute)
		r.wantStatus(testCID(1), pinset.StatusPinned)
	})
}

// A pin is perhaps missing on the IPFS node. If a user then changes it, it must still be
// checked, and this peer must not report it as pinned before that.
func TestChangedPinIsStillChecked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		settle(time.Second)
		r.wantStatus(p.CID, pinset.StatusPinned)
		r.stop()
		tr, err := New(t.Context(), r.cfg, r.allDeps())
		if err != nil {
			t.Fatal(err)
		}

		tr.scheduler.Check(pinset.V1(p.CID))
		if err := tr.planner.EvaluateChanges(t.Context(), r.sets.View(), pinset.Changes{CIDs: []cid.Cid{p.CID}}); err != nil {
			t.Fatal(err)
		}
		if tr.scheduler.Stats().Missing != 1 {
			t.Error("the check was cancelled")
		}
	})
}

// pinAtRate adds perSecond pins each second for the duration d, and returns the total.
func (r *rig) pinAtRate(perSecond int, d time.Duration) (pins int) {
	for end := time.Now().Add(d); time.Now().Before(end); pins++ {
		r.sets.pin(pinAt(ipfsclienttest.CID(uint64(pins)), "x"))
		settle(time.Second / time.Duration(perSecond))
	}
	return pins
}

func TestFetchesKeepUpWithNewPins(t *testing.T) {
	for name, perSecond := range map[string]int{"single pins": 10, "a burst": 500} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t).start()
				defer r.stop()
				settle(time.Second)
				pins := r.pinAtRate(perSecond, 2*time.Second)
				if n := r.Stats().Fetched; n != uint64(pins) {
					t.Errorf("when the last pin arrives, only %d of %d are fetched", n, pins)
				}
			})
		})
	}
}

func TestGarbageCollectionDuringABurstFindsTheDataUnpinned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		defer r.start().stop()
		r.sets.pin(pinAt(c, "file"))
		settle(time.Second)
		r.pinAtRate(500, 2100*time.Millisecond)
		r.sets.unpin(c, "")
		began := time.Now()
		r.AwaitUnpins(t.Context())
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("AwaitUnpins took %s", took)
		}
		r.wantPinned(c, "")
	})
}

func TestQueueShowsThePinsOfABurst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpPin)})
		pins := r.pinAtRate(500, 2100*time.Millisecond)
		q, err := r.Queue(t.Context(), pins)
		if n := len(q.Running) + q.Waiting + q.Delayed; n != pins || err != nil {
			t.Errorf("the queue has %d of %d pins (%v)", n, pins, err)
		}
	})
}

// Evaluating all items also updates the pins of cached items.
func TestEvaluationUpdatesCachedItems(t *testing.T) {
	r := newRig(t)
	r.node = r.world.Node()
	tr, err := New(t.Context(), r.cfg, r.allDeps())
	if err != nil {
		t.Fatal(err)
	}

	for _, owner := range []string{"", "alice", "bob"} {
		p := pinAt(testCID(1), "x")
		p.Owner = owner
		r.sets.pin(p)
		if _, err := tr.planner.EvaluateAll(t.Context(), false); err != nil {
			t.Fatal(err)
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	_ = tr.scheduler.Run(ctx, func(_ context.Context, l *scheduler.Lease) (scheduler.Outcome, error) {
		defer stop()
		if read := l.TakeReading(); read == nil || len(read.Pins) != 3 {
			t.Errorf("the worker gets %+v, want 3 cached pins", read)
		}
		return scheduler.Outcome{}, nil
	})
}
