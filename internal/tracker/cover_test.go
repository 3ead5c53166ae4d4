package tracker

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

const third = peer.ID("third")

// A copy that is now assigned to other members stays until all required holders have
// reported the pin, and then for the grace period.
func TestCopyOutlivesItsCoverByTheGrace(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third).start()
		defer r.stop()
		c := testCID(1)
		r.sets.pin(pinAt(c, "x", self))
		settle(time.Minute)
		r.sets.pin(pinAt(c, "x", other, third))
		settle(2 * 24 * time.Hour)
		if l := r.wantStatus(c, pinset.StatusPinned); !l.Temporary {
			t.Error("not shown as interim")
		}

		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == other })
		settle(2 * 24 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned) // only one of two holders has the pin
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		settle(23 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		settle(2 * time.Hour)
		r.wantStatus(c, pinset.StatusRemote)
		r.wantPinned(c, "")
	})
}

// A member that has been offline for long may never come back, so its report proves nothing.
func TestCopyStaysWhileAHolderIsAbsent(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third, "fourth").start()
		defer r.stop()
		absent := map[peer.ID]bool{other: true}
		p := pinAt(testCID(1), "x", other, third)
		for i := uint64(2); slices.Contains(r.sets.View().TemporaryHolders(allocation.ItemOf(p, 0), absent), self); i++ {
			p.CID = testCID(i)
		}

		c := p.CID
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		r.sets.pin(pinAt(c, "x", self))
		settle(time.Minute)
		r.sets.setOffline(map[peer.ID]bool{other: true, third: true})
		r.sets.pin(p)
		settle(2 * 24 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		r.sets.setOffline(absent)
		settle(2 * 24 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		r.sets.setOffline(nil)
		settle(time.Hour)
		r.wantStatus(c, pinset.StatusRemote)
	})
}

// A full holder never gets the item. An old copy does not wait for it if another holder has
// the item.
func TestCopyDoesNotWaitForAFullHolder(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third).start()
		defer r.stop()
		c := testCID(1)
		r.sets.pin(pinAt(c, "x", self))
		settle(time.Minute)
		p := pinAt(c, "x", other, third)
		p.Replication.Min = 1
		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == third })
		r.sets.pin(p)
		settle(2 * 24 * time.Hour)
		r.wantStatus(c, pinset.StatusRemote)
	})
}

func TestCoverThatIsLostStartsTheGraceAnew(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other).start()
		defer r.stop()
		c := testCID(1)
		r.sets.pin(pinAt(c, "x", self))
		settle(time.Minute)
		all := func(pinset.Pin, peer.ID) bool { return true }
		r.sets.cover(all)
		r.sets.pin(pinAt(c, "x", other))
		settle(20 * time.Hour)
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return false })

		// The check at the end of the grace period notices that the copies of the others are
		// gone.
		settle(10 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		r.sets.cover(all)
		settle(20 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		settle(6 * time.Hour)
		r.wantStatus(c, pinset.StatusRemote)
	})
}

func TestGraceSurvivesARestart(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other).start()
		c := testCID(1)
		r.sets.pin(pinAt(c, "x", self))
		settle(time.Minute)
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		r.sets.pin(pinAt(c, "x", other))
		settle(12 * time.Hour)
		r.kill()
		settle(6 * time.Hour)
		r.start()
		defer r.stop()

		settle(5 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		settle(2 * time.Hour)
		r.wantPinned(c, "")
	})
}

func TestMembershipMovesItemsAndBackMovesNothing(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self).start()
		defer r.stop()
		const n = 200
		for i := range uint64(n) {
			r.sets.pin(pinAt(testCID(i), "x"))
		}

		settle(time.Minute)
		digest := r.Report().View
		r.sets.setMembers(self, other)
		settle(time.Hour)
		rep := r.Report()
		s := r.Stats()
		switch {
		case !rep.Ready:
			t.Error("after a join: rep.Ready = false, want true")
		case rep.View == digest:
			t.Error("after a join: the report still has the old view")
		case len(rep.Missing) != 0:
			t.Errorf("after a join: rep.Missing = %+v, want none", rep.Missing)
		case rep.Items >= n*3/4:
			t.Errorf("after a join: rep.Items = %v, want less than %v", rep.Items, n*3/4)
		case rep.Items <= n/4:
			t.Errorf("after a join: rep.Items = %v, want more than %v", rep.Items, n/4)
		}

		if s.Items[pinset.StatusPinned] != n {
			t.Errorf("items %v, want %d pinned", s.Items, n)
		}

		before := r.node.Calls("pin")
		r.sets.setMembers(self)
		settle(time.Hour)
		if got := r.node.Calls("pin"); got != before || r.Report().Items != n {
			t.Errorf("%d fetches after a leave, and %d items held, want 0 and %d", got-before, r.Report().Items, n)
		}
	})
}

func TestReportCountsTheBytesOfSurplusCopies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self).start()
		defer r.stop()
		for i := range uint64(20) {
			r.sets.pin(pinAt(testCID(i), "x"))
		}
		settle(time.Minute)
		before := r.Report()

		r.sets.setMembers(self, other)
		settle(time.Minute)
		after := r.Report()
		if after.Items >= before.Items || before.Bytes == 0 {
			t.Fatalf("%d of %d copies with %d bytes are still assigned, want fewer", after.Items, before.Items, before.Bytes)
		}
		if after.Bytes != before.Bytes {
			t.Errorf("the report has %d bytes, want %d", after.Bytes, before.Bytes)
		}
	})
}

// add imports a file as the add command does.
func (r *rig) add(name, text string) cid.Cid {
	r.t.Helper()
	var c cid.Cid
	dir := files.NewMapDirectory(map[string]files.Node{name: files.NewBytesFile([]byte(text))})
	for a, err := range r.node.Add(context.Background(), dir, pinset.AddOptions{CIDVersion: 1}, ledger.PinPrefix(testMark).PinName(name)) {
		if err != nil {
			r.t.Fatal(err)
		}
		c = a.CID
	}
	return c
}

func TestAddedDataIsKeptUntilEnoughHaveIt(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third).start()
		defer r.stop()
		r.world.SimulatedDAG = nil
		c := r.add("file", "some text")
		if err := r.bringIn(context.Background(), c, r.PinName("file"), 9); err != nil {
			t.Fatal(err)
		}
		if l := r.wantStatus(c, pinset.StatusPinned); !l.Temporary || l.Size != 9 {
			t.Errorf("protected: %+v", l)
		}

		p := pinAt(c, "file", other, third)
		p.Replication.Min = 1
		r.sets.pin(p)
		settle(2 * 24 * time.Hour)
		r.wantPinned(c, "recursive "+r.PinName("file"))

		// One of the two holders is enough to reach the minimum.
		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == max(other, third) })
		settle(24 * time.Hour)
		r.wantPinned(c, "recursive "+r.PinName("file"))
		settle(2 * time.Hour)
		r.wantPinned(c, "")
	})
}

func TestProtect(t *testing.T) {
	for _, tc := range []struct {
		name string
		do   func(r *rig, c cid.Cid)
		kind pinset.Kind // kind of the expected error, unless ok is set
		ok   bool
		pin  string
		at   pinset.Status // expected status after the grace period
	}{
		{"and assigned here", func(r *rig, c cid.Cid) { r.sets.pin(pinAt(c, "file", self)) }, 0, true, "recursive M", pinset.StatusPinned},
		{"and never pinned in the cluster", func(*rig, cid.Cid) {}, 0, true, "", pinset.StatusUnpinned},
		{"what came in unpinned", func(r *rig, c cid.Cid) {
			r.node.Forget(ledger.PinPrefix(testMark).Wrapper(c, ledger.WholeDAG))
			r.sets.pin(pinAt(c, "file", self))
		}, 0, true, "recursive M", pinset.StatusPinned},
		{"what the owner has", func(r *rig, c cid.Cid) {
			r.ownerPins(c, pinset.Recursive, "mine")
			r.sets.pin(pinAt(c, "file", self))
		}, 0, true, "recursive mine", pinset.StatusPinned},
		{"what the owner has directly", func(r *rig, c cid.Cid) {
			r.ownerPins(c, pinset.Direct, "mine")
			r.sets.pin(pinAt(c, "file", self))
		}, 0, true, "direct mine", pinset.StatusPinned},
		{"beyond the lent bytes", func(r *rig, c cid.Cid) { r.cfg.Lent = func() uint64 { return 5 } }, pinset.KindRefused, false, "", pinset.StatusUnpinned},
		{"while the node is away", func(r *rig, c cid.Cid) { r.node.Stop() }, pinset.KindUnavailable, false, "recursive M", pinset.StatusUnpinned},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newOwnedRig(t, self, other)
				r.world.SimulatedDAG = nil
				c := r.add("file", "some text")
				r.cfg.GracePeriod = anHour
				tc.do(r, c)
				r.start()
				defer r.stop()

				err := r.bringIn(context.Background(), c, r.PinName("file"), 9)
				if (err == nil) != tc.ok || !tc.ok && pinset.KindOf(err) != tc.kind {
					t.Errorf("Protect: %v (kind %v), want ok %v, kind %v", err, pinset.KindOf(err), tc.ok, tc.kind)
				}

				settle(4 * time.Hour)
				r.node.Start()
				want := tc.pin
				if want == "recursive M" {
					want = "recursive " + r.PinName("file")
				}

				r.wantPinned(c, want)
				r.wantStatus(c, tc.at)
			})
		})
	}
}

// If a file is added and its pin is removed before the tracker has seen that pin, the
// copy is unpinned like any other.
func TestAddedAndRemovedAtOnceIsUnpinned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		settle(time.Second)
		c := testCID(1)
		settled, err := r.Protect(t.Context(), pinset.ImportedDAG{CID: c, Name: r.PinName("file"), Size: 1024})
		if err != nil {
			t.Fatal(err)
		}

		r.sets.pin(pinAt(c, "file"))
		r.sets.unpin(c, "")
		settled()
		settle(2 * time.Minute)
		r.wantPinned(c, "")
		if s := r.Stats(); s.Used != 0 {
			t.Errorf("%d bytes used, want 0", s.Used)
		}
	})
}

// If another member has pinned the same data at the same time, a worker can find the pin of
// the new import before Protect records it. The pin is still pinfold's own.
func TestProtectAfterAWorkerHasSeenThePin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.ownerPins(c, pinset.Recursive, r.PinName(""))
		r.sets.pin(pinAt(c, "file"))
		settle(time.Second)
		if err := r.bringIn(t.Context(), c, r.PinName(""), 1024); err != nil {
			t.Fatal(err)
		}

		settle(time.Second)
		if l, s := r.wantStatus(c, pinset.StatusPinned), r.Stats(); l.External || s.Used != 1024 {
			t.Errorf("%d bytes used, %+v: want a pin by pinfold", s.Used, l)
		}
	})
}
