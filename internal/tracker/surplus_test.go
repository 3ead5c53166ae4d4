package tracker

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// A copy has moved to another member, who has not reported it yet.
func TestSurplusCopyIsAsDeepAsTheDeepestPin(t *testing.T) {
	for _, tc := range []struct {
		name         string
		held, pinned pinset.Mode
		want         int
	}{
		{"both are recursive", pinset.Recursive, pinset.Recursive, 1},
		{"both are direct", pinset.Direct, pinset.Direct, 1},
		{"a deeper copy is in the trash", pinset.Recursive, pinset.Direct, 0},
		{"a pin is deeper", pinset.Direct, pinset.Recursive, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t, self, other).start()
				defer func() { r.stop() }() // a restart replaces it
				check := func(when string, want int) {
					t.Helper()
					settle(time.Minute)
					if got := r.Report(); !got.Ready || len(got.Surplus) != want {
						t.Errorf("%s: ready = %v with %d surplus copies, want %d", when, got.Ready, len(got.Surplus), want)
					}
				}

				c := testCID(1)
				here := pinAt(c, "file", self)
				here.Mode = tc.held
				r.sets.pin(here)
				check("while it is assigned", 0)

				moved, further := pinAt(c, "file", other), pinAt(c, "file", other)
				moved.Mode = pinset.Direct
				further.Mode = tc.pinned
				further.Owner = "shop"
				r.sets.pin(moved, further)
				check("after it has moved", tc.want)

				r.kill()
				r.start()
				check("after a restart", tc.want)

				r.sets.unpin(c, further.Owner)
				r.sets.unpin(c, "")
				check("after it is unpinned", 0)
			})
		})
	}
}
