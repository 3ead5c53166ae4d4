package tracker

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

func TestHolderCorrectsAFalseSize(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		settle(time.Minute)
		r.sets.set(func() { r.sets.published = 0 })
		p.Size = 1e15
		r.sets.pin(p)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)
		r.sets.set(func() {
			if r.sets.published == 0 || r.sets.published > gb {
				t.Errorf("published %d bytes", r.sets.published)
			}
		})
	})
}

func TestRefusalEndsWithTheFalseSize(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		p := pinAt(testCID(1), "x", self)
		p.Size = 1e15
		r.sets.pin(p)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusRefused)
		p.Size = 0
		r.sets.pin(p)
		settle(time.Hour)
		r.wantStatus(p.CID, pinset.StatusPinned)
	})
}
