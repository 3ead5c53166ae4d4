package tracker

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

const elsewhere = peer.ID("elsewhere")

// setView replaces the members by the given ones.
func (s *sets) setView(members ...allocation.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = allocation.NewView(members, allocation.Policy{Replication: pinset.Replication{Min: 2, Max: 2}})
	close(s.moved)
	s.moved = make(chan struct{})
}

// holdingRig returns a running tracker that is alone, and holds a pin.
func holdingRig(t *testing.T, p pinset.Pin) *rig {
	r := newRig(t)
	r.sets.setView(allocation.Member{ID: self, Cap: 1000})
	r.cfg.GracePeriod = func() time.Duration { return 10 * time.Second }
	r.cfg.Lent = func() uint64 { return 1500 }
	r.start()
	t.Cleanup(func() { r.stop() })

	r.sets.pin(p)
	settle(time.Minute)
	return r
}

func TestLastCopyOutsideAHouseholdWaitsForItsSuccessor(t *testing.T) {
	c := testCID(1)
	home := []string{"", "one"}
	for name, release := range map[string]func(*rig){
		"it confirms":  func(r *rig) { r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self }) },
		"it refuses":   func(r *rig) { r.sets.setRefusals(c, elsewhere) },
		"it is absent": func(r *rig) { r.sets.setOffline(map[peer.ID]bool{elsewhere: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := holdingRig(t, pinAt(c, "x"))
				r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == other || by == third })
				r.sets.setView(
					allocation.Member{ID: self, Cap: 1000, State: allocation.Draining}, allocation.Member{ID: elsewhere, Cap: 1},
					allocation.Member{ID: other, Cap: 1 << 30, Domains: home}, allocation.Member{ID: third, Cap: 1 << 30, Domains: home},
				)

				settle(time.Hour)
				r.wantStatus(c, pinset.StatusPinned)
				if spare, _, err := r.reclaimer.FindExcess(t.Context(), 1); len(spare) > 0 || err != nil {
					t.Errorf("%d copies could make room, %v", len(spare), err)
				}

				// Anybody can take a sleeper's name.
				r.sets.onlyPresumes.Store(true)
				r.sets.setOffline(map[peer.ID]bool{elsewhere: true})
				settle(2 * time.Hour)
				r.wantStatus(c, pinset.StatusPinned)
				r.sets.setOffline(nil)
				r.sets.onlyPresumes.Store(false)

				release(r)
				settle(2 * time.Hour)
				r.wantPinned(c, "")
			})
		})
	}
}

func TestFullMirrorTakesRequiredCopies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		mirrored, required := testCID(1), testCID(2)
		r := holdingRig(t, pinAt(mirrored, "x", other, third))
		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
		r.sets.setView(allocation.Member{ID: self, Cap: 1000, Mirror: true}, allocation.Member{ID: other, Cap: 1000}, allocation.Member{ID: third, Cap: 1000})
		settle(time.Hour)
		r.wantStatus(mirrored, pinset.StatusPinned)

		r.sets.pin(pinAt(required, "y", self))
		settle(10 * time.Minute)
		r.wantStatus(required, pinset.StatusPinned)
		r.wantStatus(mirrored, pinset.StatusRefused)
	})
}

func TestMirrorDoesNotConfirmInPlaceOfAShardsHolder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		shard := pinAt(testCID(1), "x")
		shard.Raid = pinset.UsualRaid
		shard.Shard = 1
		r := holdingRig(t, shard)
		r.sets.setView(
			allocation.Member{ID: self, Cap: 1000, State: allocation.Draining},
			allocation.Member{ID: other, Cap: 1000, Mirror: true}, allocation.Member{ID: third, Cap: 1000, Mirror: true},
		)
		holders := r.sets.View().Allocate(allocation.ItemOf(shard, 0)).Holders

		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == holders[1] })
		settle(time.Hour)
		r.wantStatus(shard.CID, pinset.StatusPinned)

		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == holders[0] })
		settle(2 * time.Hour)
		r.wantPinned(shard.CID, "")
	})
}
