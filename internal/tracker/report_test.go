package tracker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// lateStore reads at once but returns a minute later, if the context has the key lateStore{}.
type lateStore struct{ ds.Batching }

func delayIfLate(ctx context.Context) {
	if ctx.Value(lateStore{}) != nil {
		time.Sleep(time.Minute)
	}
}

func (s lateStore) Get(ctx context.Context, k ds.Key) ([]byte, error) {
	defer delayIfLate(ctx)
	return s.Batching.Get(ctx, k)
}

func (s lateStore) Query(ctx context.Context, q query.Query) (query.Results, error) {
	defer delayIfLate(ctx)
	return s.Batching.Query(ctx, q)
}

// An item counts as pinned while its worker counts the blocks, although the ledger does not
// say so yet. The worker can finish just after a caller has read the ledger.
func TestPinnedItemIsNotReportedAsQueuedAgain(t *testing.T) {
	c := testCID(1)
	for name, read := range map[string]func(*rig, context.Context) (pinset.Local, error){
		"Local": func(r *rig, ctx context.Context) (pinset.Local, error) { return r.Local(ctx, c) },
		"All": func(r *rig, ctx context.Context) (l pinset.Local, err error) {
			for l, err = range r.All(ctx) {
			}
			return l, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t)
				r.world.SimulatedDAG = sized(80*mb, nil)
				r.deps = func(d *Deps) { d.Ledger = lateStore{d.Ledger} }
				r.start()
				defer r.stop()
				r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(10*time.Second), ipfsclienttest.OpDAGSize)})
				r.sets.pin(pinAt(c, "file"))
				settle(time.Second)
				r.wantStatus(c, pinset.StatusPinned)
				if l, err := read(r, context.WithValue(t.Context(), lateStore{}, true)); l.Status != pinset.StatusPinned {
					t.Errorf("status = %s (%v), want pinned", l.Status, err)
				}
			})
		})
	}
}

// After a restart, the worker finds the pin on the node and counts its blocks without a fetch.
func TestPinnedItemHasATimestampWhileItsBlocksAreCounted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.world.SimulatedDAG = sized(80*mb, nil)
		r.start()
		defer func() { r.stop() }()

		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(10*time.Second), ipfsclienttest.OpDAGSize)})
		r.sets.pin(pinAt(c, "file"))
		settle(time.Second)
		r.kill()
		r.start()
		settle(time.Second)
		if l := r.wantStatus(c, pinset.StatusPinned); l.Since.IsZero() {
			t.Errorf("Since is zero: %+v", l)
		}
	})
}

// The item turns out to exceed the disk quota when its blocks are counted.
func TestItemIsNotReportedAsPinnedWhileItIsUnpinnedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.world.SimulatedDAG = sized(80*mb, nil)
		var lent atomic.Uint64
		lent.Store(100 * mb)
		r.cfg.Lent = lent.Load
		r.start()
		defer r.stop()

		r.node.Break(ipfsclienttest.Faults{Before: func(ctx context.Context, call ipfsclienttest.Call) error {
			if call.Op == ipfsclienttest.OpDAGSize && r.node.Calls(ipfsclienttest.OpPin) > 0 {
				lent.Store(mb)
			}
			return ipfsclienttest.On(ipfsclienttest.Slow(10*time.Second), ipfsclienttest.OpUnpin)(ctx, call)
		}})

		r.sets.pin(pinAt(c, "file"))
		settle(time.Second)
		r.wantStatus(c, pinset.StatusUnpinning)
	})
}

// Each call of a subscriber makes every peer with a waiting client read the status again.
func TestStatusChangedSkipsPinsThatAreLeftToOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		c := testCID(1)
		var calls atomic.Int64
		defer r.start().stop()
		r.scheduler.Subscribe(func(cid.Cid) { calls.Add(1) })
		settle(time.Second)
		r.sets.pin(pinAt(c, "file", other))
		settle(time.Second)
		if n := calls.Load(); n != 0 {
			t.Errorf("%d calls for a new pin, want none", n)
		}

		r.sets.unpin(c, "")
		settle(time.Second)
		if calls.Load() == 0 {
			t.Error("no call when the pin was removed")
		}
	})
}

// The list begins while the item is fetched. Then blocks turn out to be missing.
func TestSlowListDoesNotReportAFailedItemAsPinned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(80*mb, nil)
		r.deps = func(d *Deps) { d.Ledger = lateStore{d.Ledger} }
		defer r.start().stop()

		r.node.Break(ipfsclienttest.Faults{
			Before: ipfsclienttest.On(ipfsclienttest.Fail(pinset.NotFound("a block")), ipfsclienttest.OpDAGSize),
			After:  ipfsclienttest.On(ipfsclienttest.Slow(3*time.Second), ipfsclienttest.OpPin),
		})
		r.sets.pin(pinAt(testCID(1), "file"))
		settle(time.Second)
		for l, err := range r.All(context.WithValue(t.Context(), lateStore{}, true)) {
			if l.Status == pinset.StatusPinned || err != nil {
				t.Errorf("status = %s (%v)", l.Status, err)
			}
		}
	})
}
