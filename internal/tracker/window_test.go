package tracker

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// slowToCancel is a node that takes two seconds to end a cancelled fetch.
type slowToCancel struct{ Node }

func (n slowToCancel) Pin(ctx context.Context, c cid.Cid, o pinset.PinOptions) error {
	err := n.Node.Pin(ctx, c, o)
	if ctx.Err() != nil {
		time.Sleep(2 * time.Second)
	}
	return err
}

// If an item is pinned again while its fetch is being cancelled, the same run fetches it
// again. Its disk space is reserved only once.
func TestPinnedAgainWhileItsFetchEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(100*gb, nil)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: gb / 100})
		r.deps = func(d *Deps) { d.Node = slowToCancel{r.node} }
		r.start()
		defer r.stop()

		p := pinAt(testCID(1), "x")
		p.Size = 100 * gb
		for range 3 {
			r.sets.pin(p)
			settle(time.Minute)
			r.wantStatus(p.CID, pinset.StatusPinning)
			if s := r.Stats(); s.Reserved != p.Size {
				t.Fatalf("%d bytes reserved, want %d", s.Reserved, p.Size)
			}
			r.sets.unpin(p.CID, "")
			settle(time.Second)
		}

		settle(time.Minute)
		if s := r.Stats(); s.Reserved != 0 || s.Fetching != 0 {
			t.Errorf("stats %+v, want nothing under way", s)
		}
	})
}

// The tracker reads the pinset again right before it unpins a copy.
func TestPinnedAgainBeforeUnpin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.Fetches = 1
		r.start()
		defer r.stop()

		first, again := pinAt(testCID(1), "x"), pinAt(testCID(2), "x")
		r.sets.pin(first, again)
		settle(time.Second)
		slow := ipfsclienttest.On(ipfsclienttest.Slow(10*time.Second), ipfsclienttest.OpUnpin)
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.OnCID(slow, first.CID)})
		r.sets.unpin(first.CID, "")
		settle(time.Second)
		r.sets.unpin(again.CID, "")
		settle(time.Second)
		r.sets.mu.Lock()
		r.sets.pins[again.Key()] = again // the tracker has not been notified yet
		r.sets.mu.Unlock()
		settle(time.Minute)
		if n := r.node.Calls("unpin"); n != 1 {
			t.Errorf("%d pins were taken off, want 1", n)
		}
		r.wantPinned(again.CID, "recursive pinfold:"+testMark+" x")
	})
}

// If the clock was years ahead and is then corrected, postponed items are retried.
func TestClockSetBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		l, err := ledger.Open(t.Context(), r.store, r.cfg.Cluster)
		if err != nil {
			t.Fatal(err)
		}

		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		e := ledger.Entry{Name: ledger.PinPrefix(testMark).PinName("x"), State: pinset.StatusPinError, Attempts: 9, Desired: ledger.WholeDAG, Seen: true}
		e.Retry = time.Now().AddDate(20, 0, 0).UnixMilli()
		if err := l.Put(t.Context(), ledger.Change{CID: pinset.V1(p.CID), New: e}); err != nil {
			t.Fatal(err)
		}

		r.start()
		defer r.stop()
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)
	})
}

// When a member rejoins, its node has pins before the pinset has arrived. Nothing is
// unpinned in this time.
func TestNothingIsUnpinnedBeforePinsetIsComplete(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		settle(time.Second)
		r.wantStatus(p.CID, pinset.StatusPinned)
		r.stop()
		r.sets.unpin(p.CID, "")
		caught := make(chan struct{})
		r.deps = func(d *Deps) { d.CaughtUp = caught }
		r.start()
		defer r.stop()

		settle(time.Hour)
		if err := r.Recover(t.Context(), p.CID); err != nil { // a user requests a check of the pin
			t.Fatal(err)
		}

		settle(3 * time.Hour)
		r.sets.pin(p)
		close(caught)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)
		if n := r.node.Calls("unpin"); n != 0 || !r.Report().Ready {
			t.Errorf("%d pins were let go, report %+v", n, r.Report())
		}
	})
}

// If the IPFS node is offline, importing an item that is being fetched fails at once.
func TestProtectFailsAtOnceIfNodeIsOffline(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(func(ctx context.Context, c ipfsclienttest.Call) error {
			if err := ipfsclienttest.Slow(5*time.Second)(ctx, c); err != nil {
				return err
			}
			return ipfsclienttest.Refuse(ctx, c)
		}, ipfsclienttest.OpPin)})

		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		settle(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		if err := r.bringIn(ctx, p.CID, "x", 0); pinset.KindOf(err) != pinset.KindUnavailable || ctx.Err() != nil {
			t.Errorf("protect: %v, want it unavailable", err)
		}
	})
}

// slowSets needs two seconds to read the pins of one CID.
type slowSets struct {
	*sets
	slow cid.Cid
}

func (s slowSets) PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error) {
	if c == s.slow {
		time.Sleep(2 * time.Second)
	}
	return s.sets.PinsOf(ctx, c)
}

// If the tracker has read a new pin more than a second ago, it reads the pin again before
// it fetches the data.
func TestRemovedBeforeItsFetch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		cids := []cid.Cid{testCID(1), testCID(2)}
		slices.SortFunc(cids, pinset.CompareCIDs)
		r.deps = func(d *Deps) { d.State = slowSets{r.sets, cids[1]} }
		r.start()
		defer r.stop()

		settle(time.Second)
		r.sets.pin(pinAt(cids[0], "x"), pinAt(cids[1], "x"))
		settle(time.Second)
		r.sets.unpin(cids[0], "")
		settle(time.Minute)
		r.wantPinned(cids[1], "recursive pinfold:"+testMark+" x")
		if n := r.node.Calls("pin"); n != 1 {
			t.Errorf("%d items were fetched, want 1", n)
		}
	})
}
