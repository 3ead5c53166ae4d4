package tracker

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// surplusRig returns a running tracker whose copy of a CID has just moved to two other members.
// Their reports say that they have it.
func surplusRig(t *testing.T, c cid.Cid, confirms func(cid.Cid, peer.ID) (bool, error)) *rig {
	r := newRig(t, self, other, third)
	r.cfg.GracePeriod = func() time.Duration { return 10 * time.Second }
	r.sets.confirms = confirms
	r.start()
	t.Cleanup(func() { r.stop() })
	r.sets.pin(pinAt(c, "x", self))
	settle(time.Minute)
	r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
	r.sets.pin(pinAt(c, "x", other, third))
	return r
}

// A status report can list a copy that is gone. A peer that relied on it would delete the only one.
func TestWrongReportsCostNoCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testCID(1)
		r := surplusRig(t, c, func(_ cid.Cid, id peer.ID) (bool, error) { return id == other, nil })
		settle(5 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		if w, err := r.PreviewLeave(t.Context()); err != nil || w.Needed.Copies != 1 || !slices.Equal(w.WaitsFor, []peer.ID{third}) {
			t.Errorf("%+v, %v, want to wait for the third member", w, err)
		}
		r.sets.set(func() { r.sets.confirms = nil })
		settle(time.Hour)
		r.wantPinned(c, "")
	})
}

func TestHoldersCanConfirmOnDifferentDays(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		c := testCID(1)
		online := other
		r := surplusRig(t, c, func(_ cid.Cid, id peer.ID) (bool, error) {
			if id != online {
				return false, errors.New("not connected")
			}
			return true, nil
		})

		settle(24 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		r.stop()
		online = third
		r.start()
		settle(time.Hour)
		r.wantPinned(c, "")
	})
}

func TestOnlyConfirmationsThatAreStillGoodCount(t *testing.T) {
	const day = 24 * time.Hour
	for _, tc := range []struct {
		name         string
		other, third time.Duration // age of each confirmation; 0 if there is none
		absent       peer.ID
		want         bool
	}{
		{name: "today and some days ago", other: time.Hour, third: 6 * day, want: true},
		{name: "one is too old", other: time.Hour, third: 8 * day},
		{name: "none is recent", other: 2 * day, third: 2 * day},
		{name: "an absent holder has only a report", other: time.Hour, absent: third},
		{name: "a holder has become absent", other: time.Hour, third: 4 * day, absent: third},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := testCID(1)
			r := surplusRig(t, c, func(cid.Cid, peer.ID) (bool, error) { return false, nil })
			r.sets.setOffline(map[peer.ID]bool{tc.absent: true})
			got := holders.Confirmations{}
			for id, age := range map[peer.ID]time.Duration{other: tc.other, third: tc.third} {
				if age > 0 {
					got[id.String()] = holders.Confirmation{Depth: ledger.WholeDAG, At: time.Now().Add(-age).UnixMilli()}
				}
			}

			required := []holders.Requirement{{Pin: pinAt(c, "x", other, third), Among: []peer.ID{other, third}, Need: 2}}
			if r.holders.IsConfirmed(t.Context(), required, got) != tc.want {
				t.Errorf("%s: want %v", tc.name, tc.want)
			}
		})
	}
}

// readingHolders answer "not yet" until a certain time.
type readingHolders struct {
	holders.Members
	until time.Time
}

func (h readingHolders) Confirm(ctx context.Context, id peer.ID, cids []cid.Cid) ([]pinset.Local, error) {
	kept, err := h.Members.Confirm(ctx, id, cids)
	for i := range kept {
		if time.Now().Before(h.until) {
			kept[i].Status = pinset.StatusQueued
		}
	}
	return kept, err
}

func TestCopyGoesSoonAfterTheHoldersHaveReadTheirs(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	bubble(t, func(t *testing.T) {
		c := testCID(1)
		r := newRig(t, self, other, third)
		r.cfg.GracePeriod = func() time.Duration { return 10 * time.Second }
		until := time.Now().Add(5 * time.Hour)
		r.deps = func(d *Deps) { d.Holders = readingHolders{d.Holders, until} }
		r.start()
		defer r.stop()

		r.sets.pin(pinAt(c, "x", self))
		settle(time.Minute)
		r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
		r.sets.pin(pinAt(c, "x", other, third))
		settle(time.Until(until) - time.Second)
		r.wantStatus(c, pinset.StatusPinned)
		settle(2 * r.cfg.RecheckInterval)
		r.wantPinned(c, "")
	})
}

func TestEvictedPeerKeepsItsDataUntilItLeaves(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testCID(1)
		r := surplusRig(t, c, nil)
		r.sets.set(func() { r.sets.evicted = true })
		r.sets.setMembers(other, third)
		settle(5 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		r.stop()
		for _, evicted := range []bool{false, true} {
			r.ConsentToLeave(false)
			if _, err := r.Leave(t.Context(), evicted); err != nil || r.pinned(c) == "" {
				t.Errorf("without the owner's consent: the pin is %q, %v", r.pinned(c), err)
			}
			r.ConsentToLeave(true)
			if _, err := r.Leave(t.Context(), evicted); err != nil || (r.pinned(c) == "") != evicted {
				t.Errorf("evicted %v: the pin is %q, %v", evicted, r.pinned(c), err)
			}
		}
	})
}

// Two members that both want to delete their copies must not rely on each other.
func TestOnlyCopiesThatStayAreConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		surplus, assigned, vanished := testCID(1), testCID(2), testCID(3)
		r := surplusRig(t, surplus, func(cid.Cid, peer.ID) (bool, error) { return false, nil })
		r.sets.pin(pinAt(assigned, "a", self), pinAt(vanished, "v", self))
		settle(time.Minute)
		r.node.Forget(vanished)
		kept, err := r.Kept(t.Context(), []cid.Cid{surplus, assigned, vanished, testCID(4)})
		if err != nil || len(kept) != 1 || kept[0].CID != assigned {
			t.Errorf("%+v, %v, want only %s", kept, err, assigned)
		}
	})
}

// A member confirms its copy. Later it deletes the copy, because this peer has confirmed its own.
// It then stays offline, so that its old report still counts.
func TestConfirmationEndsWhenThisPeerConfirms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testCID(1)
		online := other
		r := surplusRig(t, c, func(_ cid.Cid, id peer.ID) (bool, error) {
			if id != online {
				return false, errors.New("not connected")
			}
			return true, nil
		})

		settle(time.Hour)
		r.sets.pin(pinAt(c, "x", self))
		settle(time.Minute)
		if kept, err := r.Kept(t.Context(), []cid.Cid{c}); err != nil || len(kept) != 1 {
			t.Fatalf("Kept = %+v, %v; want one copy", kept, err)
		}

		r.stop()
		online = third
		r.sets.pin(pinAt(c, "x", other, third))
		r.start()
		settle(time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
	})
}

func TestHolderConfirmsOnlyWhatItHasRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, p := keepRig(t, func(r *rig) {
			r.cfg.Checks = fakeChecks{isReading: true}
		})
		if kept, err := r.Kept(t.Context(), []cid.Cid{p.CID}); err != nil || len(kept) != 1 || kept[0].Status != pinset.StatusQueued {
			t.Errorf("%+v, %v, want a copy that is still being read", kept, err)
		}
	})
}

type fakeChecks struct {
	isReading bool
	suspects  chan<- cid.Cid // can be nil
}

func (c fakeChecks) CheckSoon(k cid.Cid) {
	if c.suspects != nil {
		c.suspects <- k
	}
}

func (c fakeChecks) Readable(_ context.Context, copies []pinset.Local) []pinset.Local {
	if c.isReading {
		copies[0].Status = pinset.StatusQueued
	}
	return copies
}

func (fakeChecks) DiskError() error { return nil }

// unsyncedKubo gives no sign of life, so its copies are read.
type unsyncedKubo struct{}

func (unsyncedKubo) IsKnownToSync(context.Context) bool                { return false }
func (unsyncedKubo) Beat(context.Context, time.Duration, func()) error { return errors.ErrUnsupported }

func TestUnsyncedCopyCountsNowhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, self)
		r.cfg.Kubo, r.cfg.IsIntact = unsyncedKubo{}, func(context.Context, cid.Cid) bool { return true }
		r.start()
		defer r.stop()
		p := newPin(testCID(1))
		r.sets.pin(p)

		for _, counts := range []bool{false, true} {
			settle(40 * time.Second)
			l, _ := r.Local(t.Context(), p.CID)
			kept, _ := r.Kept(t.Context(), []cid.Cid{p.CID})
			got := []bool{l.Status == pinset.StatusPinned, len(r.Report().Missing) == 0, kept[0].Status == pinset.StatusPinned}
			if slices.Contains(got, !counts) || !l.HasData() {
				t.Errorf("status, report and confirmation count the copy: %v, want %t; has the data: %t", got, counts, l.HasData())
			}
		}
	})
}
