package tracker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const oneDay = 24 * time.Hour

// keepRig returns a running peer that keeps removed data for two days, in a cluster whose policy has
// no trash. It holds one old pin, of which the other members report a copy.
func keepRig(t *testing.T, change func(*rig)) (*rig, pinset.Pin) {
	r := newRig(t, self, other, third)
	r.cfg.Keep = 2 * oneDay
	r.cfg.GracePeriod = func() time.Duration { return time.Minute }
	r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
	if change != nil {
		change(r)
	}

	r.start()
	t.Cleanup(func() { r.stop() })
	p := pinAt(testCID(1), "x", self, other)
	r.sets.pin(p)
	settle(time.Minute)
	return r, p
}

func (r *rig) wantKept(when string, c cid.Cid, want bool) {
	r.t.Helper()
	if kept := r.pinned(c) != ""; kept != want {
		r.t.Errorf("%s: the copy is there: %v, want %v", when, kept, want)
	}
}

func (r *rig) empty(choice pinset.TrashChoice) pinset.EmptiedTrash {
	r.t.Helper()
	done, err := r.EmptyTrash(r.t.Context(), nil, choice)
	if err != nil {
		r.t.Fatal(err)
	}
	settle(time.Minute)
	return done
}

// To a peer that starts, a clock that has jumped looks like a long time without power.
func TestKeepCountsOnlyWhileThePeerRuns(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r, p := keepRig(t, nil)
		r.sets.unpin(p.CID, "")
		settle(oneDay)
		r.stop()
		settle(100 * oneDay)
		r.start()
		settle(22 * time.Hour)
		r.wantKept("after 46 hours of its own", p.CID, true)
		settle(4 * time.Hour)
		r.wantKept("after 50 hours", p.CID, false)
	})
}

func TestAdminOnlyAsksToEmptyTheTrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, p := keepRig(t, nil)
		r.sets.unpin(p.CID, "")
		settle(time.Minute)
		r.empty(pinset.OwnerAccepts)
		r.wantKept("nobody has asked", p.CID, true)
		if done := r.empty(pinset.AdminRequests); done.Waiting.Copies != 1 || done.Freed.Copies != 0 || r.Stats().Requested.Copies != 1 {
			t.Errorf("%d copies wait, %d are freed, %d requested; want 1, 0, 1", done.Waiting.Copies, done.Freed.Copies, r.Stats().Requested.Copies)
		}

		r.wantKept("an admin has asked", p.CID, true)

		r.sets.pin(p)
		settle(time.Minute)
		r.sets.unpin(p.CID, "")
		settle(time.Minute)
		r.empty(pinset.OwnerAccepts)
		r.wantKept("the request was about an earlier removal", p.CID, true)

		r.empty(pinset.AdminRequests)
		r.empty(pinset.OwnerAccepts)
		r.wantKept("the owner has accepted", p.CID, false)
	})
}

// loseState restarts the peer with a state that has no pins, and returns the deltas of the old one.
func (r *rig) loseState() (deltas map[cid.Cid]bool) {
	r.stop()
	deltas = r.sets.deltas
	r.sets = newSets(self, other, third)
	r.start()
	settle(3 * oneDay)
	return deltas
}

func TestMissingPinIsNotARemovedPin(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	for name, tc := range map[string]struct {
		then func(r *rig, p pinset.Pin, lost map[cid.Cid]bool)
		kept bool
	}{
		"the pin returns": {func(r *rig, p pinset.Pin, _ map[cid.Cid]bool) { r.sets.pin(p) }, true},
		"its removal arrives": {func(r *rig, _ pinset.Pin, lost map[cid.Cid]bool) {
			r.sets.set(func() { r.sets.deltas = lost })
		}, false},
		"the owner deletes it": {func(r *rig, p pinset.Pin, _ map[cid.Cid]bool) {
			if n, err := r.DeleteUnlisted(r.t.Context(), []cid.Cid{p.CID}); err != nil || n.Copies != 1 {
				r.t.Errorf("DeleteUnlisted = %+v, %v; want one copy", n, err)
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, p := keepRig(t, nil)
				lost := r.loseState()
				r.empty(pinset.OwnerDeletes)
				switch list, err := r.Unlisted(t.Context()); {
				case err != nil:
					t.Error(err)
				case len(list) != 1:
					t.Errorf("list = %+v, want one", list)
				case list[0].Name != "x":
					t.Errorf("list[0].Name = %q, want %q", list[0].Name, "x")
				case list[0].Size != 1024:
					t.Errorf("list[0].Size = %v, want 1024", list[0].Size)
				}

				r.wantKept("without its pin", p.CID, true)
				tc.then(r, p, lost)
				settle(3 * oneDay)
				r.wantKept("in the end", p.CID, tc.kept)
				if s := r.Stats(); s.Unlisted.Copies != 0 {
					t.Errorf("unlisted copies = %d, want 0", s.Unlisted.Copies)
				}
			})
		})
	}
}

// downloadEmpty replaces the pinset by an empty one, as a downloaded snapshot can.
func (s *sets) downloadEmpty() {
	s.set(func() {
		clear(s.pins)
		s.download += "x"
		s.rescan = true
	})
	wait.Signal(s.wake)
}

func TestPinThatVanishesWithASnapshotIsUnlisted(t *testing.T) {
	for name, vanish := range map[string]func(r *rig){
		"while the peer runs": func(r *rig) { r.sets.downloadEmpty() },
		"just before a crash": func(r *rig) {
			r.stop()
			r.sets.downloadEmpty()
			r.start()
		},
		"and the snapshot claims the lost deltas": func(r *rig) {
			r.stop()
			deltas := r.sets.deltas
			r.sets = newSets(self, other, third)
			r.start()
			settle(time.Minute)
			r.sets.downloadEmpty()
			r.sets.set(func() { r.sets.deltas = deltas })
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, p := keepRig(t, func(r *rig) { r.cfg.ResyncInterval = time.Minute })
				vanish(r)
				settle(5 * time.Minute)
				r.empty(pinset.OwnerDeletes)
				r.wantKept("without its pin", p.CID, true)
				if s := r.Stats(); s.Unlisted.Copies != 1 || s.Trash.Copies != 0 {
					t.Errorf("without its pin: %+v", s)
				}

				r.sets.pin(p)
				settle(time.Minute)
				r.sets.unpin(p.CID, "")
				settle(time.Minute)
				if s := r.Stats(); s.Unlisted.Copies != 0 || s.Trash.Copies != 1 {
					t.Errorf("after a real removal: %+v", s)
				}
			})
		})
	}
}

func TestTrashOfAStaleDataDirectoryIsUnlisted(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r, p := keepRig(t, nil)
		r.sets.unpin(p.CID, "")
		settle(oneDay)
		for _, r.cfg.Stale = range []bool{true, false} {
			r.stop()
			r.start()
			settle(3 * oneDay)
			r.wantKept("after the time in the trash", p.CID, true)
			if s := r.Stats(); s.Unlisted.Copies != 1 || s.Trash.Copies != 0 {
				t.Errorf("%d copies are unlisted and %d in the trash, want 1 and 0", s.Unlisted.Copies, s.Trash.Copies)
			}
		}
	})
}

func TestLeavingDeletesTheTrashOnlyForTheOwner(t *testing.T) {
	for name, tc := range map[string]struct{ consent, unlisted, kept bool }{
		"by the owner": {true, false, false}, "with a token": {false, false, true}, "an unlisted copy": {true, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, p := keepRig(t, nil)
				if tc.unlisted {
					r.loseState()
				}
				r.sets.unpin(p.CID, "")
				settle(time.Minute)
				r.stop()
				r.ConsentToLeave(tc.consent)
				if _, err := r.Leave(t.Context(), false); err != nil {
					t.Fatal(err)
				}
				r.wantKept("after leaving", p.CID, tc.kept)
			})
		})
	}
}

func TestChangeThatLeavesOneHolderGoesThroughTheTrash(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	for name, tc := range map[string]struct {
		holders int
		silent  peer.ID // does not confirm
		kept    bool
	}{
		"two holders":            {2, "", false},
		"one holder":             {1, "", true},
		"only one of two answer": {2, third, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, p := keepRig(t, nil)
				r.sets.cover(func(_ pinset.Pin, id peer.ID) bool { return id != tc.silent })
				p.Include = nil
				p.Replication = pinset.Replication{Min: 1, Max: tc.holders}
				for r.sets.View().Holds(self, allocation.ItemOf(p, 0)) || r.sets.View().Allocate(allocation.ItemOf(p, 0)).Holders[0] != other {
					p.Salt++
				}

				r.sets.pin(p)
				settle(46 * time.Hour)
				r.wantKept("before the end of tracker.keep", p.CID, tc.kept)
				if inTrash := r.Stats().Trash.Copies == 1; inTrash != (tc.holders == 1) {
					t.Errorf("copies in the trash = %d, want one: %t", r.Stats().Trash.Copies, tc.holders == 1)
				}

				settle(4 * time.Hour)
				r.wantKept("afterwards", p.CID, false)
			})
		})
	}
}

func TestCopyThatAChangeHasCutStillNeedsItsHolder(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r, p := keepRig(t, nil)
		r.sets.pin(pinAt(p.CID, "x", other))
		settle(time.Hour)
		r.sets.pin(p)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)

		r.sets.pin(pinAt(p.CID, "x", other))
		settle(time.Hour)
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return false })
		r.empty(pinset.OwnerDeletes)
		settle(3 * oneDay)
		r.wantKept("the holder has lost its copy", p.CID, true)
	})
}

// setCopies changes the policy's replication.
func (s *sets) setCopies(least, most int) {
	s.set(func() {
		s.view = allocation.NewView(s.view.Members(), allocation.Policy{Replication: pinset.Replication{Min: least, Max: most}})
		close(s.moved)
		s.moved = make(chan struct{})
	})
}

func TestLowerPolicyFreesNoSpaceAtOnce(t *testing.T) {
	for _, most := range []int{1, 2} {
		t.Run("", func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, _ := keepRig(t, func(r *rig) {
					r.sets.setMembers(self, other)
					r.sets.setCopies(2, 2)
					r.cfg.Lent = func() uint64 { return 2500 }
				})

				r.sets.cover(func(_ pinset.Pin, id peer.ID) bool { return id != self })
				first := allocation.NewView(r.sets.View().Members(), allocation.Policy{Replication: pinset.Replication{Min: 1, Max: most}})
				p := pinAt(testCID(2), "x")
				for n := uint64(3); first.Allocate(allocation.ItemOf(p, 0)).Holders[0] == self; n++ {
					p.CID = testCID(n)
				}

				r.sets.pin(p)
				settle(time.Minute)
				r.sets.setCopies(1, most)
				next := pinAt(testCID(100), "next", self)
				next.Size = 1024
				r.sets.pin(next)
				settle(time.Hour)
				r.wantKept("space is short", p.CID, true)
				r.wantStatus(next.CID, pinset.StatusRefused)
				r.stop()
				r.cfg.Keep = time.Hour
				r.start()
				settle(3 * time.Hour)
				r.wantKept("after tracker.keep", p.CID, false)
			})
		})
	}
}

// The pins of a restored split pin's parts return only when a writer has read its manifest.
// The parts must stay while the manifest is unreachable.
func TestPartsWaitForARestoredSplitPin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var restored atomic.Bool
		r, whole := keepRig(t, func(r *rig) {
			r.cfg.Keep = time.Hour
			r.cfg.Splits = fakeSplits{awaitsParts: restored.Load}
		})
		part := pinAt(testCID(2), "x", self)
		part.Owner = pinset.PartOwner + "1"
		r.sets.pin(part)
		settle(time.Minute)
		r.sets.unpin(part.CID, part.Owner)
		r.sets.unpin(whole.CID, "")
		restored.Store(true)
		settle(5 * time.Hour)
		r.wantKept("the part", part.CID, true)
		r.wantKept("another pin", whole.CID, false)
		restored.Store(false)
		settle(2 * time.Hour)
		r.wantKept("the part, once no split pin waits", part.CID, false)
	})
}

type fakeSplits struct{ awaitsParts func() bool }

func (s fakeSplits) AwaitsParts(context.Context) bool            { return s.awaitsParts() }
func (fakeSplits) ConfirmSplit(context.Context, pinset.Pin) bool { return false }

func (fakeSplits) UnneededParts(context.Context) (map[string][]pinset.UnneededPart, error) {
	return nil, nil
}
