package tracker

import (
	"context"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
	"github.com/pinfold/pinfold/pinset"
)

func (r *rig) wantTakeOver(c cid.Cid, o pinset.TakeOverOptions, outcome, reason string) {
	r.t.Helper()
	if got, err := r.TakeOver(context.Background(), c, o); err != nil || got.Outcome != outcome || got.Reason != reason {
		r.t.Errorf("TakeOver: %+v, %v, want %s %q", got, err, outcome, reason)
	}
}

func TestTakeOverLeavesOtherPinsAlone(t *testing.T) {
	for _, tc := range []struct {
		reason   string
		name     string // of the pin on the node
		options  pinset.TakeOverOptions
		imported bool
		lent     uint64
	}{
		{reconciler.LeftNamed, "mine", pinset.TakeOverOptions{}, true, gb},
		{reconciler.LeftOtherMode, "", pinset.TakeOverOptions{Mode: pinset.Direct}, true, gb},
		{"not allocated", "", pinset.TakeOverOptions{Objection: "not allocated"}, true, gb},
		{reconciler.LeftNotPinned, "", pinset.TakeOverOptions{}, false, gb},
		{reconciler.LeftNoSpace, "", pinset.TakeOverOptions{}, true, 1000},
	} {
		t.Run(tc.reason, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newOwnedRig(t)
				c := testCID(1)
				r.cfg.Lent = func() uint64 { return tc.lent }
				defer r.start().stop()
				r.ownerPins(c, pinset.Recursive, tc.name)
				if tc.imported {
					r.sets.pin(pinAt(c, "x"))
				}

				settle(time.Minute)
				r.wantTakeOver(c, tc.options, pinset.PinLeft, tc.reason)
				if tc.imported {
					r.wantStatus(c, pinset.StatusPinned) // the pin still counts as a copy
				}

				r.sets.unpin(c, "")
				settle(time.Hour)
				r.wantPinned(c, "recursive "+tc.name)
			})
		})
	}
}

func TestSpareCopyThatWasTakenOverGoesByTheUsualRules(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newOwnedRig(t, self, other)
		r.cfg.TrashPeriod = func() time.Duration { return 2 * time.Hour }
		r.cfg.GracePeriod = func() time.Duration { return time.Hour }
		defer r.start().stop()

		spare, removed := testCID(1), testCID(2)
		for _, c := range []cid.Cid{spare, removed} {
			r.ownerPins(c, pinset.Recursive, "")
			r.sets.pin(pinAt(c, "x", other))
			settle(time.Minute)
			r.wantTakeOver(c, pinset.TakeOverOptions{DryRun: true}, pinset.PinTaken, "")
			r.wantPinned(c, "recursive ")
			r.wantTakeOver(c, pinset.TakeOverOptions{}, pinset.PinTaken, "")
		}

		ours := "recursive " + r.PinName("x")
		r.sets.unpin(removed, "")
		settle(time.Hour)
		r.wantPinned(removed, ours) // in the trash
		settle(4 * time.Hour)
		r.wantPinned(removed, "")
		r.wantPinned(spare, ours) // nobody else has it

		r.sets.set(func() { r.sets.confirms = func(cid.Cid, peer.ID) (bool, error) { return false, nil } })
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		settle(4 * time.Hour)
		r.wantPinned(spare, ours) // the holder reports it, but does not confirm it
		r.sets.set(func() { r.sets.confirms = nil })
		settle(2 * time.Hour)
		r.wantPinned(spare, "")
	})
}
