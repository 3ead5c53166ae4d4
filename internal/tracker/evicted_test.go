//go:build secondtier

package tracker

import (
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// A peer that was removed from the cluster unpins, after the grace period, the copies
// that others had reported to hold. It keeps the copies that no other member holds, and
// its owner's pins.
func TestEvictedMemberUnpinsWhatOthersHold(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third)
		r.node = r.world.Node()
		r.ownerPins(testCID(4), pinset.Recursive, "mine")
		r.start()
		defer r.stop()

		held, alone, thin, owned := testCID(1), testCID(2), testCID(3), testCID(4)
		for _, c := range []cid.Cid{held, alone, thin, owned} {
			r.sets.pin(pinAt(c, "x", self, other))
		}

		settle(time.Minute)
		r.sets.mu.Lock()
		r.sets.coveredEarlier = map[cid.Cid]bool{held: true, owned: true}
		r.sets.coveredEarlierBy = map[cid.Cid]peer.ID{thin: other}
		r.sets.mu.Unlock()
		settle(2 * time.Hour)
		r.wantStatus(held, pinset.StatusPinned) // while the peer is a member, it keeps its assigned copies

		r.sets.setMembers(other, third)
		settle(23 * time.Hour)
		r.wantStatus(held, pinset.StatusPinned)
		settle(2 * time.Hour)
		r.wantPinned(held, "")
		settle(30 * time.Hour)
		for _, c := range []cid.Cid{alone, thin} {
			r.wantPinned(c, "recursive "+r.PinName("x"))
		}
		r.wantPinned(owned, "recursive mine")
	})
}

// A removed peer keeps its copies if something changes within the grace period. It may
// become a member again, or the other member may be offline for days or no longer report
// the pin.
func TestReturningMemberKeepsCopiesWithinGrace(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	for name, during := range map[string]func(r *rig){
		"it is a member again":       func(r *rig) { r.sets.setMembers(self, other) },
		"the other is away for days": func(r *rig) { r.sets.setOffline(map[peer.ID]bool{other: true}) },
		"the other does not say it any more": func(r *rig) {
			r.sets.mu.Lock()
			defer r.sets.mu.Unlock()
			r.sets.coveredEarlier = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t, self, other).start()
				defer r.stop()
				c := testCID(1)
				r.sets.pin(pinAt(c, "x", self, other))
				settle(time.Minute)
				r.sets.mu.Lock()
				r.sets.coveredEarlier = map[cid.Cid]bool{c: true}
				r.sets.mu.Unlock()
				r.sets.setMembers(other)
				settle(12 * time.Hour)
				during(r)
				settle(40 * time.Hour)
				r.wantPinned(c, "recursive "+r.PinName("x"))
			})
		})
	}
}
