package tracker

import (
	"context"
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// If a CID is pinned again while its old copy is about to be unpinned, its status is not
// "pinned". If it is too late to keep the copy, it is unpinned and then fetched again for the new pin.
func TestUnpinQueuedIsNotReportedAsPinned(t *testing.T) {
	for _, tc := range []struct {
		mode   pinset.Mode
		during ipfsclienttest.Op
		let    bool
	}{
		{pinset.Direct, ipfsclienttest.OpPinOf, true},
		{pinset.Recursive, ipfsclienttest.OpPinOf, false},
		{pinset.Direct, ipfsclienttest.OpUnpin, true},
		{pinset.Recursive, ipfsclienttest.OpUnpin, true},
	} {
		mode := tc.mode
		t.Run(mode.String()+" during "+string(tc.during), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t).start()
				defer func() { r.stop() }()
				c := testCID(1)
				r.sets.pin(pinAt(c, "first", self))
				settle(time.Minute)
				r.wantStatus(c, pinset.StatusPinned)
				again := pinAt(c, "first", self)
				again.Mode = mode
				looked := false
				before := pinset.StatusPinned
				let := false
				r.node.Break(ipfsclienttest.Faults{Before: func(_ context.Context, call ipfsclienttest.Call) error {
					if call.Op == tc.during && !looked { // the tracker has read the pinset already
						looked = true
						r.sets.pin(again)
						before = r.status(c).Status
					}
					let = let || call.Op == ipfsclienttest.OpUnpin
					return nil
				}})

				r.sets.unpin(c, "")
				settle(time.Minute)
				if !looked || let != tc.let {
					t.Fatalf("looked at: %v, let go: %v; want true and %v", looked, let, tc.let)
				}
				if before == pinset.StatusPinned {
					t.Errorf("its status was %s, and then it was let go", before)
				}

				r.node.Break(ipfsclienttest.Faults{})
				r.wantStatus(c, pinset.StatusPinned)
				r.wantPinned(c, mode.String()+" "+r.PinName("first"))
			})
		})
	}
}
