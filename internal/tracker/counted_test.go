package tracker

import (
	"context"
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// If an item changes while Protect works on it, the change counts, and not the assignment
// that was read when the item was queued.
func TestConcurrentChangeDuringWork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.Fetches = 1
		r.cfg.ResyncInterval = time.Minute
		r.start()
		defer r.stop()

		blocker, c := testCID(1), testCID(2)
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(2*time.Second), ipfsclienttest.OpPin)})
		r.sets.pin(pinAt(blocker, "first"))
		settle(200 * time.Millisecond)
		r.sets.pin(pinAt(c, "file")) // waits in the queue behind the first fetch, with its assignment recorded
		settle(500 * time.Millisecond)
		ended := make(chan error)
		go func() { ended <- r.bringIn(context.Background(), c, r.PinName("file"), 1024) }()
		settle(500 * time.Millisecond)
		r.sets.unpin(c, "") // while Protect works on the item
		if err := <-ended; err != nil {
			t.Fatal(err)
		}

		settle(2 * time.Minute) // the first check may have been before the import was settled
		r.wantPinned(c, "")
	})
}

// If garbage collection removes the blocks of a partial fetch, they no longer count
// towards the quota, and the item can be fetched again.
func TestCollectedPartialFetchFreesQuota(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.world.SimulatedDAG = sized(80*mb, nil)
		r.cfg.Lent = func() uint64 { return 100 * mb }
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: 10 * mb, Block: 262144, HideSize: true})
		r.start()
		defer func() { r.stop() }()

		p := pinAt(c, "x")
		p.Size = 80 * mb
		r.sets.pin(p)
		settle(6 * time.Second)
		r.stop() // after about 60 MB have arrived
		for _, err := range r.node.GC(context.Background()) {
			if err != nil {
				t.Fatal(err)
			}
		}

		r.start()
		settle(3 * time.Second)
		l := r.status(c)
		t.Logf("%+v %d", l, r.Stats().Used)
		if l.Status != pinset.StatusPinning {
			t.Errorf("status %s: %s", l.Status, l.Error)
		}
	})
}

// The size that a root announces is in the ledger before the other blocks arrive, so a
// partial fetch still counts after a crash.
func TestPartialFetchCountsAfterCrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.world.SimulatedDAG = sized(20*gb, nil)
		r.cfg.Lent = func() uint64 { return 60 * gb }
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: gb, Block: 1 << 20})
		r.start()
		defer func() { r.stop() }()

		r.sets.pin(pinAt(c, "x")) // a pin of unknown size
		settle(10 * time.Second)
		r.kill()
		r.node.Stop() // so that the next start cannot ask the node about the item
		r.start()
		settle(time.Second)
		if s := r.Stats(); s.Used < 9*gb {
			t.Errorf("%d bytes are booked, 10 GB lie there", s.Used)
		}
	})
}

// A partial fetch also counts after a crash if its root announces no size.
func TestPartialFetchOfUnknownSizeCountsAfterCrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.world.SimulatedDAG = sized(20*gb, nil)
		r.cfg.Lent = func() uint64 { return 100 * gb }
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: gb, Block: 1 << 20, HideSize: true})
		r.start()
		defer func() { r.stop() }()

		r.sets.pin(pinAt(c, "x"))
		settle(10 * time.Second)
		r.kill()
		r.node.Stop()
		r.start()
		settle(time.Second)
		if s := r.Stats(); s.Used < 9*gb || s.Used > 11*gb {
			t.Errorf("%d bytes are booked, 10 GB lie there", s.Used)
		}

		r.node.Start()
		settle(time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		if s := r.Stats(); s.Used != 20*gb {
			t.Errorf("%d bytes are booked of 20 GB", s.Used)
		}
	})
}

// If an import could not be measured, the tracker measures it later, also after a
// restart. Until then, it counts as 0 bytes.
func TestImportOfUnknownSizeIsMeasuredLater(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer func() { r.stop() }()
		c := testCID(1)
		slow := ipfsclienttest.Fail(pinset.Errorf(pinset.KindTimeout, "too slow"))
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(slow, ipfsclienttest.OpDAGSize)})
		if err := r.bringIn(t.Context(), c, r.PinName("file"), 0); err != nil {
			t.Fatal(err)
		}

		r.sets.pin(pinAt(c, "file"))
		settle(time.Hour)
		if n := r.node.Calls(ipfsclienttest.OpDAGSize); n == 0 || n > 20 {
			t.Errorf("%d attempts in an hour", n)
		}

		r.stop()
		r.node.Break(ipfsclienttest.Faults{})
		r.start()
		settle(time.Minute)
		if s := r.Stats(); s.Used != 1024 || s.Queued+s.Postponed != 0 {
			t.Errorf("the import is not measured: %+v", s)
		}
	})
}
