package tracker

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// pinFor pins a CID with one copy that the allocation assigns to the given holder. It
// tries CIDs from a number on.
func (r *rig) pinFor(holder peer.ID, from uint64) cid.Cid {
	r.t.Helper()
	for i := from; ; i++ {
		p := pinAt(testCID(i), "x")
		if r.sets.View().Allocate(allocation.ItemOf(p, 0)).Holders[0] == holder {
			r.sets.pin(p)
			return p.CID
		}
	}
}

// While a holder is offline, this peer keeps temporary copies of pins that the holder
// never had. After a long absence, it also does so for pins that the holder had. When the
// holder is back and has reported the pins, the temporary copies are removed after the
// grace period.
func TestTemporaryCopyForOfflineHolder(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other).start()
		defer r.stop()
		has := map[cid.Cid]bool{}
		r.sets.cover(func(p pinset.Pin, _ peer.ID) bool { return has[p.CID] })
		old := r.pinFor(other, 100)
		has[old] = true
		before := r.pinFor(other, 200) // the holder is offline, but no other member has noticed yet
		settle(time.Minute)
		r.wantPinned(old, "")
		r.wantPinned(before, "")
		rep := r.Report()

		r.sets.setOffline(map[peer.ID]bool{other: false})
		settle(time.Minute)
		after := r.pinFor(other, 300)
		settle(time.Minute)
		for _, c := range []cid.Cid{before, after} {
			if l := r.wantStatus(c, pinset.StatusPinned); !l.Temporary {
				t.Errorf("%s is not shown as interim", c)
			}
		}

		r.wantPinned(old, "")
		r.sets.coveredEarlier = map[cid.Cid]bool{old: true}
		delete(has, old)
		r.sets.setMembers(self, other) // a new membership, under which the holder has the same items
		settle(time.Minute)
		r.wantPinned(old, "")
		has[old] = true
		switch now := r.Report(); {
		case !now.Ready:
			t.Error("the promise changed: now.Ready = false, want true")
		case now.Items != rep.Items:
			t.Errorf("the promise changed: now.Items = %v, want %v", now.Items, rep.Items)
		case len(now.Missing) != 0:
			t.Errorf("the promise changed: now.Missing = %+v, want none", now.Missing)
		case now.View != rep.View:
			t.Errorf("the promise changed: now.View = %v, want %v", now.View, rep.View)
		}

		r.sets.setOffline(map[peer.ID]bool{other: true})
		settle(time.Minute)
		r.wantStatus(old, pinset.StatusPinned)
		settle(2 * 24 * time.Hour)
		r.wantStatus(old, pinset.StatusPinned) // the holder's old status report does not count

		r.sets.setOffline(nil)
		settle(2 * 24 * time.Hour)
		r.wantPinned(old, "")
		r.wantStatus(before, pinset.StatusPinned) // the holder is back, but does not have this item
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		settle(20 * time.Hour)
		r.wantStatus(before, pinset.StatusPinned)
		settle(10 * time.Hour)
		for _, c := range []cid.Cid{before, after} {
			r.wantPinned(c, "")
			r.wantStatus(c, pinset.StatusRemote)
		}
	})
}

// If the holder returns and fetches the item before this peer has it, this peer stops
// trying.
func TestTemporaryCopyThatArrivesLate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.world.SimulatedDAG = nil // nothing has a provider
		r.start()
		defer r.stop()

		r.sets.setOffline(map[peer.ID]bool{other: false})
		c := r.pinFor(other, 1)
		settle(10 * time.Minute)
		r.wantStatus(c, pinset.StatusWaiting)
		if n := len(r.Report().Missing); n > 0 {
			t.Errorf("the report names %d items that are not assigned here", n)
		}

		r.sets.setOffline(nil)
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		settle(2 * time.Hour)
		r.wantStatus(c, pinset.StatusRemote)
		if e, err := r.account.Get(t.Context(), pinset.V1(c)); err != nil || e.Exists() {
			t.Errorf("the ledger still has %+v, %v", e, err)
		}
	})
}

// If the pin is removed, the temporary copy is unpinned, or its fetch is cancelled.
func TestTemporaryCopyOfRemovedPinGoes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other).start()
		defer r.stop()
		r.sets.setOffline(map[peer.ID]bool{other: false})
		held := r.pinFor(other, 1)
		settle(time.Minute)
		r.wantStatus(held, pinset.StatusPinned)
		r.sets.unpin(held, "")
		settle(time.Minute)
		r.wantPinned(held, "")
		r.world.SimulatedDAG = nil
		late := r.pinFor(other, 100)
		settle(time.Second) // the fetch is running, and would continue for three seconds
		r.sets.unpin(late, "")
		settle(500 * time.Millisecond)
		r.wantStatus(late, pinset.StatusUnpinQueued)
		settle(scheduler.LatePinWindow)
		r.wantStatus(late, pinset.StatusUnpinned)
	})
}

func TestTemporaryCopySurvivesCrash(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other).start()
		r.sets.setOffline(map[peer.ID]bool{other: false})
		c := r.pinFor(other, 1)
		settle(time.Minute)
		r.kill()
		r.sets.setOffline(nil) // after a start, no member is known to be offline
		r.start()
		defer r.stop()
		settle(2 * 24 * time.Hour)
		if l := r.wantStatus(c, pinset.StatusPinned); !l.Temporary {
			t.Error("not interim any more")
		}
	})
}

// A member that comes back online may have items that no one else provides, so the items
// that have had a copy are retried at once.
func TestReturningMemberTriggersRetry(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.world.SimulatedDAG = nil
		r.start()
		defer r.stop()

		r.sets.setOffline(map[peer.ID]bool{other: false})
		c := r.lineFor(1, 1024, self).CID
		dead := r.pinFor(self, 1000)
		settle(12 * time.Hour)
		l := r.wantStatus(c, pinset.StatusWaiting)
		settle(time.Until(l.Retry) + 10*time.Minute)
		if l = r.wantStatus(c, pinset.StatusWaiting); time.Until(l.Retry) < 20*time.Minute {
			t.Fatalf("it is tried again in %v anyway", time.Until(l.Retry))
		}

		r.world.SimulatedDAG = ipfsclienttest.Everything
		settle(time.Minute)
		r.wantStatus(c, pinset.StatusWaiting)
		r.sets.setOffline(nil)
		settle(time.Minute)
		r.wantStatus(c, pinset.StatusPinned)
		r.wantStatus(dead, pinset.StatusWaiting)
	})
}

// lineFor pins a CID with one copy, whose members rank in the given order. It tries CIDs
// from a number on.
func (r *rig) lineFor(from, size uint64, line ...peer.ID) pinset.Pin {
	r.t.Helper()
	for i := from; ; i++ {
		p := pinAt(testCID(i), "x")
		if slices.Equal(r.sets.View().Ranked(allocation.ItemOf(p, 0))[:len(line)], line) {
			p.Size = size
			r.sets.pin(p)
			return p
		}
	}
}

// If a member refuses to hold a temporary copy, the next one in rank order holds it
// instead.
func TestTemporaryCopyMovesOnFromFullMember(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third).start()
		defer r.stop()
		r.sets.setOffline(map[peer.ID]bool{other: false})
		p := r.lineFor(1, gb, other, third, self)
		apart := r.lineFor(1000, gb, third, other, self) // third is online and holds this one
		settle(time.Hour)
		r.wantPinned(p.CID, "")
		r.sets.setRefusals(p.CID, third)
		settle(time.Minute)
		if l := r.wantStatus(p.CID, pinset.StatusPinned); !l.Temporary {
			t.Error("not shown as interim")
		}

		r.wantPinned(apart.CID, "")
		r.sets.setOffline(nil)
		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == other })
		settle(2 * 24 * time.Hour)
		r.wantPinned(p.CID, "")
	})
}

// If an online holder refuses an item, the next member in rank order keeps a temporary
// copy. Members that refuse it too are skipped. The temporary copy is removed once the
// holder has space again and has reported the pin.
func TestTemporaryCopyForFullHolder(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third).start()
		defer r.stop()
		near := r.lineFor(1, gb, other, self, third)
		far := r.lineFor(1000, gb, other, third, self)
		settle(time.Hour)
		r.wantPinned(near.CID, "")
		r.wantPinned(far.CID, "")
		r.sets.setRefusals(near.CID, other)
		settle(time.Minute)
		if l := r.wantStatus(near.CID, pinset.StatusPinned); !l.Temporary {
			t.Error("not shown as interim")
		}
		if got := r.Report().Temporary; !slices.Equal(got, []cid.Cid{pinset.V1(near.CID)}) {
			t.Errorf("it says that it stands in for %v", got)
		}

		r.sets.setRefusals(far.CID, other)
		settle(time.Minute)
		r.wantPinned(far.CID, "")
		r.sets.setRefusals(far.CID, other, third)
		settle(time.Minute)
		r.wantStatus(far.CID, pinset.StatusPinned)
		r.wantStatus(near.CID, pinset.StatusPinned) // the holder may have space by now, but does not have the item yet
		r.sets.setRefusals(far.CID)
		settle(2 * 24 * time.Hour)
		r.wantStatus(far.CID, pinset.StatusPinned)
		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by == other })
		settle(2 * 24 * time.Hour)
		r.wantPinned(near.CID, "")
		r.wantPinned(far.CID, "")
		if n := len(r.Report().Temporary); n > 0 || r.scheduler.Stats().Handoffs != 0 {
			t.Errorf("it says that it stands in for %d, by the count %d", n, r.scheduler.Stats().Handoffs)
		}
	})
}

// While the latest exceptions of a holder have not arrived, other members do not know which
// items it lacks. They keep no temporary copies for it.
func TestUnknownRefusalsCauseNoTemporaryCopies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.sets.setsUnknown = true
		r.start()
		defer r.stop()
		p := r.lineFor(1, gb, other, self)
		r.sets.setRefusals(p.CID, other)
		settle(time.Hour)
		r.wantPinned(p.CID, "")
	})
}

// The report lists items that this peer is a holder of, but refuses, so that others can
// hold them.
func TestReportListsRefusedItems(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		var lent atomic.Uint64
		lent.Store(gb / 2)
		r.cfg.Lent = lent.Load
		r.start()
		defer r.stop()

		p := r.lineFor(1, gb, self, other)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusRefused)
		rep := r.Report()
		if got := rep.Refused; !slices.Equal(got, []cid.Cid{pinset.V1(p.CID)}) || len(rep.Missing) != 1 || len(rep.RefusedTemporary) > 0 {
			t.Errorf("refused %v, %d missing, declined %v", got, len(rep.Missing), rep.RefusedTemporary)
		}

		lent.Store(2 * gb)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)
		if now := r.Report(); len(now.Refused) > 0 || len(now.Missing) > 0 || now.Version == rep.Version {
			t.Errorf("it still says that it refuses %v, %d missing", now.Refused, len(now.Missing))
		}
	})
}

// If this peer has no space for a temporary copy, its report lists the CID until there is
// space.
func TestReportListsRefusedTemporaryCopies(t *testing.T) {
	t.Run("known sizes", func(t *testing.T) { testTemporaryCopyWithoutSpace(t, gb) })
	t.Run("unknown sizes, at once", func(t *testing.T) { testTemporaryCopyWithoutSpace(t, 0) })
}

func testTemporaryCopyWithoutSpace(t *testing.T, size uint64) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		var lent atomic.Uint64
		lent.Store(3 * gb / 2)
		r.cfg.Lent = lent.Load
		r.world.SimulatedDAG = sized(gb, nil)
		r.start()
		defer r.stop()

		r.sets.setOffline(map[peer.ID]bool{other: false})
		own := r.lineFor(1, size, self, other)
		settle(time.Minute)
		r.wantStatus(own.CID, pinset.StatusPinned)
		before := r.Report().Version
		p := r.lineFor(1000, size, other, self)
		settle(time.Minute)
		if used := r.Stats().Used; used != gb {
			t.Errorf("%d bytes are used", used)
		}
		if l := r.wantStatus(p.CID, pinset.StatusRefused); !strings.Contains(l.Error, "lent by this computer are used") {
			t.Errorf("refused since %q", l.Error)
		}

		rep := r.Report()
		if got := rep.RefusedTemporary; !slices.Equal(got, []cid.Cid{pinset.V1(p.CID)}) || len(rep.Missing) != 0 || rep.Version == before {
			t.Errorf("declined %v, %d missing, version %d after %d", got, len(rep.Missing), rep.Version, before)
		}

		lent.Store(5 * gb)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)
		if got := r.Report().RefusedTemporary; len(got) > 0 {
			t.Errorf("declined %v, and it is held", got)
		}

		r.sets.unpin(p.CID, "")
		settle(time.Minute)
		if n := len(r.Report().RefusedTemporary); n > 0 || r.scheduler.Stats().Refused != 0 {
			t.Errorf("%d are declined, by the count %d", n, r.scheduler.Stats().Refused)
		}
	})
}
