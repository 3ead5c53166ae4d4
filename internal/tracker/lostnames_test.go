package tracker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
	"github.com/pinfold/pinfold/pinset"
)

var lostName = pinset.TakeOverOptions{LostName: true}

// pinOurs pins the test CIDs 1 to n in the cluster, and waits for their copies.
func (r *rig) pinOurs(n uint64) (cids []cid.Cid) {
	for i := range n {
		cids = append(cids, testCID(i+1))
		r.sets.pin(pinAt(testCID(i+1), "x"))
	}
	settle(time.Minute)
	return cids
}

// move stops the tracker, and gives it a new node with the same pins, but without their names.
func (r *rig) move(keepsKey bool) {
	r.stop()
	pins := r.nodePins()
	if !keepsKey {
		r.node = r.world.Node()
		r.cfg.NodeID = r.node.ID().String()
	}
	for _, pin := range pins {
		r.ownerRepins(pin.CID, "")
	}
	settle(time.Minute)
}

// ownerRepins replaces a pin, as `ipfs pin add` does.
func (r *rig) ownerRepins(c cid.Cid, name string) {
	r.t.Helper()
	if err := r.node.Pin(r.t.Context(), c, pinset.PinOptions{Name: name, ReplaceExternal: true}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) nodePins() (pins []pinset.NodePin) {
	r.t.Helper()
	for pin, err := range r.node.Pins(r.t.Context()) {
		if err != nil {
			r.t.Fatal(err)
		}
		pins = append(pins, pin)
	}
	return pins
}

func (r *rig) wantLostNames(want ...cid.Cid) {
	r.t.Helper()
	var got []cid.Cid
	for pin, err := range r.LostNames(r.t.Context()) {
		if err != nil {
			r.t.Fatal(err)
		}
		got = append(got, pin.CID)
	}

	want = slices.SortedFunc(slices.Values(want), pinset.CompareCIDs)
	if !slices.Equal(got, want) || r.lostNames.Count() != len(want) {
		r.t.Errorf("lost names: %v, counted as %d, want %v", got, r.lostNames.Count(), want)
	}
}

func newMovingRig(t *testing.T) *rig {
	r := newRig(t)
	r.cfg.ResyncInterval = time.Minute
	return r
}

func TestTakeOverAfterAMoveTakesOnlyOurPins(t *testing.T) {
	for _, keepsKey := range []bool{false, true} {
		t.Run(fmt.Sprint("same key: ", keepsKey), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newMovingRig(t)
				r.cfg.TrashPeriod = func() time.Duration { return 10 * time.Minute }
				r.start()
				defer func() { r.stop() }()

				private, shared, later := testCID(10), testCID(11), testCID(12)
				r.ownerPins(private, pinset.Recursive, "")
				r.ownerPins(shared, pinset.Recursive, "mine")
				r.sets.pin(pinAt(shared, "x"))
				ours := r.pinOurs(4)
				kept, removed, claimed, repinned := ours[0], ours[1], ours[2], ours[3]
				r.ownerRepins(repinned, "")
				settle(2 * time.Minute)
				r.wantLostNames()

				r.move(keepsKey)
				r.sets.unpin(removed, "")
				r.sets.pin(pinAt(later, "x"))
				r.start()
				settle(time.Minute)
				r.kill()
				r.start()
				r.wantLostNames(kept, removed, claimed)
				alarm := healthtest.Raised(t, "lost-names", r.Health())

				r.ownerRepins(claimed, "mine")
				owners := []cid.Cid{private, shared, repinned, claimed}
				for _, c := range owners {
					r.wantTakeOver(c, lostName, pinset.PinLeft, reconciler.LeftNotOurs)
				}
				settle(20 * time.Minute)
				r.wantLostNames(kept, removed)
				r.wantPinned(removed, "recursive ")

				r.wantTakeOver(kept, lostName, pinset.PinTaken, "")
				r.wantTakeOver(removed, lostName, pinset.PinTaken, "")
				alarm.Ended(r.Health())
				settle(5 * time.Minute)
				if s := r.Stats(); s.Used != 3*1024 || s.Trash.Copies != 1 {
					t.Errorf("%d bytes used and %d copies in the trash, want three copies and one", s.Used, s.Trash.Copies)
				}

				for _, p := range r.sets.all() {
					r.sets.unpin(p.CID, "")
				}
				settle(20 * time.Minute)
				if left := r.nodePins(); len(left) != len(owners) || slices.ContainsFunc(left, func(p pinset.NodePin) bool { return !slices.Contains(owners, p.CID) }) {
					t.Errorf("the node pins %v, want the owner's %v", left, owners)
				}
			})
		})
	}
}

func TestPinsThatTheOwnerMakesAgainAreNoMove(t *testing.T) {
	for _, tc := range []struct {
		name           string
		ours, repinned uint64
		whileStopped   bool
	}{
		{"the only one", 1, 1, false},
		{"the only one, while pinfold is stopped", 1, 1, true},
		{"all but one", 4, 3, false},
		{"all but one, while pinfold is stopped", 4, 3, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newMovingRig(t).start()
				defer func() { r.stop() }()
				ours := r.pinOurs(tc.ours)

				if tc.whileStopped {
					r.stop()
				}
				for _, c := range ours[:tc.repinned] {
					r.ownerRepins(c, "")
				}
				if tc.whileStopped {
					r.start()
				}

				settle(2 * time.Minute)
				r.wantLostNames()
				r.wantTakeOver(ours[0], lostName, pinset.PinLeft, reconciler.LeftNotOurs)
			})
		})
	}
}

func TestOwnerWhoPinsEverythingAgainHasNotMoved(t *testing.T) {
	for name, restarts := range map[string]bool{"new pins": false, "pins from before the start": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newMovingRig(t).start()
				defer func() { r.stop() }()
				ours := r.pinOurs(3)
				if restarts {
					r.stop()
					settle(time.Minute)
					r.start()
					settle(2 * time.Minute)
				}

				for _, c := range ours {
					r.ownerRepins(c, "")
				}
				settle(2 * time.Minute)
				r.wantLostNames()
			})
		})
	}
}

func TestMoveOfASinglePinCountsOnceTheNewNodeIsConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newMovingRig(t).start()
		defer func() { r.stop() }()
		ours := r.pinOurs(1)

		r.move(false)
		r.cfg.NodeID = ""
		r.start()
		settle(2 * time.Minute)
		r.wantLostNames()

		r.stop()
		r.cfg.NodeID = r.node.ID().String()
		r.start()
		settle(2 * time.Minute)
		r.wantLostNames(ours...)
	})
}

func TestUnlistedDataStaysAfterAMoveAndATakeOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newMovingRig(t).start()
		defer func() { r.stop() }()
		ours := r.pinOurs(2)

		r.stop()
		r.sets.unpin(ours[0], "")
		r.cfg.Stale = true
		r.start()
		settle(time.Minute)
		r.cfg.Stale = false

		r.move(false)
		r.start()
		settle(2 * time.Minute)
		r.wantTakeOver(ours[0], lostName, pinset.PinTaken, "")
		settle(20 * time.Minute)
		r.wantPinned(ours[0], "recursive "+r.PinName("x"))
		if n := r.account.Totals().Unlisted.Copies; n != 1 {
			t.Errorf("%d unlisted copies, want 1", n)
		}
	})
}

// The CID of a wrapper shows whose it is, so it needs no take-over.
func TestWrappersStayOursAfterAMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newMovingRig(t).start()
		defer func() { r.stop() }()
		owners, foreign := testCID(1), testCID(2)
		r.ownerPins(owners, pinset.Recursive, "mine")
		r.ownerPins(foreign, pinset.Recursive, ledger.PinPrefix("0123456789abcdef").PinName("theirs"))
		r.pinOurs(2)
		if err := r.AddFallback(t.Context(), owners); err != nil || len(r.nodePins()) != 4 {
			t.Fatalf("the node pins %v, want two wrappers too: %v", r.nodePins(), err)
		}

		r.move(false)
		r.start()
		settle(2 * time.Minute)
		r.wantLostNames()

		r.sets.unpin(owners, "")
		r.sets.unpin(foreign, "")
		settle(5 * time.Minute)
		r.wantPinned(owners, "recursive ")
		r.wantPinned(foreign, "recursive ")
		if left := r.nodePins(); len(left) != 2 {
			t.Errorf("the node pins %v, want no wrappers", left)
		}
	})
}

func TestTakeOverAfterAMoveSurvivesACrashAtEachStep(t *testing.T) {
	for _, isRemoved := range []bool{false, true} {
		for step := 1; step <= 10; step++ {
			t.Run(fmt.Sprintf("removed: %t, step %d", isRemoved, step), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					r := newMovingRig(t)
					r.cfg.TrashPeriod = func() time.Duration { return 10 * time.Minute }
					r.start()
					defer func() { r.stop() }()
					owners := testCID(10)
					r.ownerPins(owners, pinset.Recursive, "")
					r.sets.pin(pinAt(owners, "x"))
					c := r.pinOurs(1)[0]

					r.move(false)
					if isRemoved {
						r.sets.unpin(c, "")
					}
					r.crashAt(step, c)
					r.start()
					settle(time.Minute)
					if _, err := r.TakeOver(t.Context(), c, lostName); err == nil {
						t.Error("no crash")
					}

					r.kill()
					r.deps = nil
					r.start()
					settle(time.Minute)
					if _, err := r.TakeOver(t.Context(), c, lostName); err != nil {
						t.Error(err)
					}
					settle(2 * time.Minute)
					r.wantLostNames()
					r.wantPinned(c, "recursive "+r.PinName("x"))

					if !isRemoved {
						r.sets.unpin(c, "")
					}
					settle(20 * time.Minute)
					if left := r.nodePins(); len(left) != 1 || left[0] != (pinset.NodePin{CID: owners}) {
						t.Errorf("the node pins %v, want only the owner's pin", left)
					}
				})
			})
		}
	}
}
