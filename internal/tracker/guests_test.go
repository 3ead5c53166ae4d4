package tracker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestCopyStaysUntilTheGuestIsConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testCID(1)
		r := surplusRig(t, c, nil)
		r.sets.set(func() { r.sets.guests = []peer.ID{third} })
		settle(5 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		if spare, _, err := r.reclaimer.FindExcess(t.Context(), 1); len(spare) > 0 || err != nil {
			t.Errorf("%d copies could make room, %v", len(spare), err)
		}
		if w, err := r.PreviewLeave(t.Context()); err != nil || w.Needed.Copies != 1 || len(w.Guests) != 1 {
			t.Errorf("%+v, %v, want to wait for the guest", w, err)
		}

		advises := func(f health.Finding) bool { return strings.Contains(f.Advice, "pinfold peers confirm "+string(third)) }
		if !slices.ContainsFunc(r.Health(), advises) {
			t.Errorf("health: %+v", r.Health())
		}

		r.sets.set(func() { r.sets.guests = nil })
		settle(2 * time.Hour)
		r.wantPinned(c, "")
		if slices.ContainsFunc(r.Health(), advises) {
			t.Error("the finding stays")
		}
	})
}

// The thief of an admin's key confirms a key of its own, and moves the pin to the two.
// If their word counted, all honest copies would go.
func TestCopyStaysWhileOnlyNewcomersAndTheirAdminHaveIt(t *testing.T) {
	for name, by := range map[string]peer.ID{"the other holder has confirmed it": other, "a third party has": "admin"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := testCID(1)
				r := newRig(t, self, other, third)
				r.cfg.Keep = 10 * time.Hour
				r.cfg.GracePeriod = func() time.Duration { return 10 * time.Second }
				r.start()
				t.Cleanup(func() { r.stop() })
				r.sets.pin(pinAt(c, "x", self))
				settle(time.Minute)
				r.sets.set(func() { r.sets.newcomers = []pinset.Newcomer{{ID: third, Name: "third", By: by, At: time.Now()}} })
				r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
				r.sets.pin(pinAt(c, "x", other, third))
				settle(5 * time.Hour)
				if by != other {
					r.wantPinned(c, "")
					return
				}

				r.wantStatus(c, pinset.StatusPinned)
				if spare, _, err := r.reclaimer.FindExcess(t.Context(), 1); len(spare) > 0 || err != nil {
					t.Errorf("%d copies could make room, %v", len(spare), err)
				}
				if w, err := r.PreviewLeave(t.Context()); err != nil || w.Needed.Copies != 0 {
					t.Errorf("the owner cannot leave: %+v, %v", w, err)
				}
				if !slices.ContainsFunc(r.Health(), func(f health.Finding) bool { return f.Code == "kept-for-newcomers" }) {
					t.Errorf("health: %+v", r.Health())
				}

				settle(8 * time.Hour)
				r.wantPinned(c, "")
			})
		})
	}
}
