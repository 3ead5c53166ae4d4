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
		if spare, _, err := r.findSpare(t.Context(), 1); len(spare) > 0 || err != nil {
			t.Errorf("%d copies could make room, %v", len(spare), err)
		}
		if w, err := r.PreviewLeave(t.Context()); err != nil || w.Needed.Copies != 1 || len(w.Guests) != 1 {
			t.Errorf("%+v, %v, want to wait for the guest", w, err)
		}
		advises := func(f health.Finding) bool { return strings.Contains(f.Advice, "pinfold confirm "+string(third)) }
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
