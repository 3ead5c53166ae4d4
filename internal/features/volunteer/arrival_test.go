package volunteer

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// withhold makes sure that no pin of a list arrives that the volunteer lacks.
func (h *helper) withhold(list *exportdag.List) *exportdag.List {
	for _, e := range slices.Concat(list.Entries...) {
		if _, exists := h.pins[keyOf(e.CID)]; !exists {
			h.late[e.CID] = true
		}
	}
	return list
}

// stored returns the units of which some version is on the disk.
func (h *helper) stored() map[pinset.PlacementKey]bool {
	units := map[pinset.PlacementKey]bool{}
	for _, p := range h.pins {
		if !h.late[p.CID] {
			units[p.PlacementKey] = true
		}
	}
	return units
}

// live makes some passes on each day.
func (h *helper) live(list *exportdag.List, days int) {
	for range days {
		h.scan(list, false)
		h.scan(list, false)
		h.now = h.now.Add(22 * time.Hour)
	}
}

// An archive replaces its items and dies. A volunteer that let the old ones expire would have nothing.
func TestVolunteerKeepsItsShareIfTheSuccessorsNeverArrive(t *testing.T) {
	for name, tc := range map[string]struct {
		room  uint64
		next  func(h *helper) *exportdag.List
		least int // of 60 units
	}{
		"new versions":              {130, func(h *helper) *exportdag.List { return h.list(0, 60, 10) }, 60},
		"new versions, and no room": {60, func(h *helper) *exportdag.List { return h.list(0, 60, 10) }, 60},
		"other items":               {130, func(h *helper) *exportdag.List { return h.list(60, 120, 0) }, 60},
		"other items, and no room":  {60, func(h *helper) *exportdag.List { return h.list(60, 120, 0) }, 47},
		"gaps":                      {60, func(h *helper) *exportdag.List { return h.list(0, 120, 0) }, 47},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHelper(t, tc.room)
			h.percent = 100 // no anomaly check
			h.live(h.list(0, 60, 0), 1)

			h.isNeeded = func(p pinset.PlacementKey) bool { return p > 60 }
			next := h.withhold(tc.next(h))
			h.live(next, 18)
			if n := len(h.stored()); n < tc.least {
				t.Errorf("%d units are left, want at least %d", n, tc.least)
			}
			if got := h.says(); got != "warning source-waiting" {
				t.Errorf("health has %q", got)
			}

			clear(h.late)
			h.live(next, 9)
			if got := h.count(); got != (pinCount{listed: 60}) || h.says() != "" {
				t.Errorf("when all has arrived, the pins are %+v, and health has %q", got, h.says())
			}
		})
	}
}

func TestLargeShareMovesToTheGaps(t *testing.T) {
	h := newHelper(t, 50)
	h.live(h.list(0, 50, 0), 1)
	h.isNeeded = func(p pinset.PlacementKey) bool { return p > 50 }
	h.live(h.list(0, 100, 0), 4)
	for placementKey := range h.stored() {
		if !h.isNeeded(placementKey) {
			t.Errorf("unit %d has not made room", placementKey)
		}
	}
}

func TestFullVolunteerWarnsIfItsLockTakesTheSpace(t *testing.T) {
	h := newHelper(t, 30)
	h.percent = 100
	h.live(h.list(0, 30, 0), 1)
	h.live(h.list(10, 30, 0), 9)
	if got := h.says(); got != "warning source-shrunk" {
		t.Errorf("while nothing needs the space, health has %q", got)
	}

	grown := h.list(10, 60, 0)
	h.live(grown, 1)
	if got := h.says(); got != "warning source-waiting, warning source-shrunk" || !h.delay.LacksSpace {
		t.Errorf("a day after the list has grown, health has %q", got)
	}

	h.scan(grown, true)
	h.live(grown, 8)
	if got := h.count(); got != (pinCount{listed: 30}) || h.says() != "" {
		t.Errorf("a week after --force, the pins are %+v, and health has %q", got, h.says())
	}
}

func TestLowerGiveAlwaysMakesRoom(t *testing.T) {
	for name, versions := range map[string][]int{"of listed units": {0, 10}, "of replaced versions": {10}} {
		h := newHelper(t, 70)
		h.live(h.list(0, 30, 0), 1)
		next := h.withhold(h.list(0, 30, versions...))
		h.live(next, 1)

		h.space = 107 * blockSize
		h.live(next, 1)
		if n := len(h.stored()); n > 10 || n == 0 {
			t.Errorf("%s: %d units are stored, and there is room for 10", name, n)
		}
	}
}

func TestOtherSelectionIsNoLoss(t *testing.T) {
	h := newHelper(t, 30)
	list := h.list(0, 30, 0)
	h.live(list, 1)
	h.memory.Only = []string{"maps/2*"}
	h.memory.IsReselected = true
	h.live(list, 1)
	if got := h.says(); got != "" {
		t.Errorf("health has %q", got)
	}
}

// An archive changes at random, and one day stops sending data. The volunteer has no anomaly check.
func TestShareNeverShrinksByItself(t *testing.T) {
	for seed := range tiertest.Seeds(uint64(0), tiertest.Pick[uint64](t, 6, 40)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			dice := rand.New(rand.NewPCG(seed, 90))
			h := newHelper(t, 10+dice.Uint64N(40))
			h.percent = 100
			from := 0
			to := 20 + dice.IntN(20)
			version := 0
			diesAt := dice.IntN(40)

			var hadAtDeath, most int
			var lastFull map[string]pinset.Pin // the share at the last scan that was not short
			for scan := range 60 {
				switch dice.IntN(8) {
				case 0:
					to += dice.IntN(10)
				case 1:
					from += dice.IntN(to - from) // a sudden loss
				case 2, 3:
					from, to = from+1, to+1
				case 4:
					version = min(version+1, 10)
				case 5:
					salt := pinset.PlacementKey(dice.IntN(3))
					h.isNeeded = func(p pinset.PlacementKey) bool { return (p+salt)%3 == 0 }
				}
				list := h.list(from, to, version)
				if scan >= diesAt {
					h.withhold(list)
				}
				if dice.IntN(20) == 0 {
					h.memory.HighWaterMarks = memory{}.HighWaterMarks
					lastFull = nil // a share does not show how large the list was
				}

				if scan == diesAt {
					hadAtDeath = min(len(h.stored()), to-from)
				}
				h.scan(list, false)

				after := h.stored()
				most = max(most, to-from)
				if (to-from)*5 >= most*4 {
					lastFull = maps.Clone(h.pins)
				}
				for key, p := range lastFull {
					if _, stays := h.pins[key]; stays {
						continue
					}
					if int(p.PlacementKey) <= from && !h.late[p.CID] {
						t.Fatalf("scan %d: unit %d has gone while the list is short", scan, p.PlacementKey)
					}
					delete(lastFull, key) // the list still has the unit
				}

				// Four fifths of the list can stay, and the volunteer keeps four fifths of that.
				if n := len(after); n*100 < (hadAtDeath-1)*64 {
					t.Fatalf("scan %d: %d units are left of the %d that the volunteer had when the archive died", scan, n, hadAtDeath)
				}
				h.now = h.now.Add([]time.Duration{0, 24 * time.Hour, 10 * 24 * time.Hour}[dice.IntN(3)])
			}
		})
	}
}
