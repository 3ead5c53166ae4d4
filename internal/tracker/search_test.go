package tracker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/pinset"
)

// Lacking counts only the member other.
func (s *sets) Lacking(cids []cid.Cid) []int {
	counts := make([]int, len(cids))
	for i, k := range cids {
		if !s.Covered(context.Background(), pinAt(k, ""), other) {
			counts[i]++
		}
	}
	return counts
}

func (s *sets) Searched(cids []cid.Cid, _ map[peer.ID]bool) []bool { return make([]bool, len(cids)) }

// Every item gets a whole first search, and the report says so without any other change. After
// that, only two searches run at a time.
func TestRepeatedSearchesAreRationed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = nil
		r.start()
		defer r.stop()

		r.pinMany(scheduler.MaxSearches + 8)
		settle(20 * time.Second)
		before := r.Report()
		if len(before.NotFound) > 0 {
			t.Errorf("%d items are not found before a search has ended", len(before.NotFound))
		}
		settle(time.Minute)
		if now := r.Report(); len(now.NotFound) != scheduler.MaxSearches+8 || now.Version == before.Version {
			t.Errorf("%d items are not found, version %d after %d", len(now.NotFound), now.Version, before.Version)
		}

		for range 20 {
			settle(15 * time.Second)
			if n := r.Stats().Fetching; n > 2 {
				t.Fatalf("%d searches run", n)
			}
		}
	})
}

func TestSearchWakes(t *testing.T) {
	for name, wake := range map[string]func(*rig, pinset.Pin){
		"a reported copy": func(r *rig, _ pinset.Pin) { r.sets.cover(func(pinset.Pin, peer.ID) bool { return true }) },
		"new origins": func(r *rig, p pinset.Pin) {
			p.Origins = []string{"/ip4/192.0.2.1/tcp/4001"}
			r.sets.pin(p)
		},
		"recover":     func(r *rig, p pinset.Pin) { _ = r.Recover(r.t.Context(), p.CID) },
		"recover all": func(r *rig, _ pinset.Pin) { _ = r.RecoverAll(r.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t, self, other)
				var alive atomic.Bool
				r.world.SimulatedDAG = sized(1024, func(cid.Cid) bool { return !alive.Load() })
				r.start()
				defer r.stop()

				p := pinAt(testCID(1), "x", self, other)
				r.sets.pin(p)
				settle(35 * time.Minute) // the fourth search has ended, and the next is far away
				alive.Store(true)
				settle(time.Minute)
				r.wantStatus(p.CID, pinset.StatusWaiting)

				wake(r, p)
				settle(time.Minute)
				r.wantStatus(p.CID, pinset.StatusPinned)
			})
		})
	}
}
