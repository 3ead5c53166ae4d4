package tracker

import (
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestCopiesCountOnlyWhileTheNodeWorks(t *testing.T) {
	for name, fault := range map[string]ipfsclienttest.Fault{
		"stopped":           ipfsclienttest.Refuse,
		"hanging":           ipfsclienttest.Hang,
		"refuses the token": ipfsclienttest.Fail(pinset.Errorf(pinset.KindUnavailable, "access denied")),
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t).start()
				defer func() { r.stop() }()
				r.sets.pin(pinAt(testCID(1), "x"))
				settle(10 * time.Second)
				expect := func(when string, missing int, status pinset.Status) {
					t.Helper()
					r.wantStatus(testCID(1), status)
					if got := r.Report(); !got.Ready || got.DiskAway != (missing > 0) || len(got.Missing) != missing {
						t.Errorf("%s: Ready = %t, DiskAway = %t, %d missing; want true, %t, %d", when, got.Ready, got.DiskAway, len(got.Missing), missing > 0, missing)
					}
				}

				r.node.Break(ipfsclienttest.Faults{Before: fault})
				settle(55 * time.Second)
				expect("during a restart", 0, pinset.StatusPinned)
				settle(20 * time.Second)
				expect("later", 1, pinset.StatusUnexpected)

				r.stop()
				r.start()
				r.wantStatus(testCID(1), pinset.StatusUnexpected)
				settle(40 * time.Second)
				expect("after a restart of the peer", 1, pinset.StatusUnexpected)

				r.node.Break(ipfsclienttest.Faults{})
				settle(time.Minute)
				expect("when it is back", 0, pinset.StatusPinned)
			})
		})
	}
}

func TestSurplusCopyCountsWhileAHolderCannotServe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other).start()
		defer r.stop()
		k := testCID(1)
		r.sets.pin(pinAt(k, "x", self, other))
		settle(10 * time.Second)
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		r.sets.pin(pinAt(k, "x", other))
		r.sets.pin(pinAt(testCID(2), "never here", other))
		expect := func(when string, copies int) {
			t.Helper()
			settle(10 * time.Second)
			if got := r.Report(); len(got.Temporary) != copies || len(got.Missing) > 0 {
				t.Errorf("%s: %d temporary copies and %d missing, want %d and 0", when, len(got.Temporary), len(got.Missing), copies)
			}
		}
		expect("before", 0)

		r.sets.cover(func(pinset.Pin, peer.ID) bool { return false })
		r.sets.setUnable(map[peer.ID]bool{other: true})
		expect("during the outage", 1)
		r.wantStatus(k, pinset.StatusPinned)
		r.wantPinned(testCID(2), "")

		r.sets.setUnable(nil)
		expect("afterwards", 0)
	})
}

func TestRetryWaitsUntilANewBlockArrives(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return pinset.Progress{}, false }
		r.start()
		defer r.stop()
		r.sets.pin(pinAt(testCID(1), "x"))
		settle(20 * time.Minute)

		since := r.wantStatus(testCID(1), pinset.StatusWaiting).Since
		for range 1800 {
			settle(time.Second)
			if got := r.wantStatus(testCID(1), pinset.StatusWaiting).Since; !got.Equal(since) {
				t.Fatalf("waits since %s, want %s", got, since)
			}
		}
	})
}
