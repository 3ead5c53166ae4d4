package tracker

import (
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// tightRig returns a running peer with a trash of a week, and with space for some DAGs of 1 KiB.
func tightRig(t *testing.T, dags uint64) *rig {
	r := newRig(t, self, other, third)
	r.cfg.Keep = week
	r.cfg.Lent = func() uint64 { return dags*1024 + 500 }
	r.start()
	t.Cleanup(func() { r.stop() })
	return r
}

func sizedPin(n, size uint64) pinset.Pin {
	p := newPin(testCID(n))
	p.Size = size
	return p
}

func TestOnlyFreshTrashGivesWay(t *testing.T) {
	pin := func(r *rig, p pinset.Pin) {
		r.sets.pin(p)
		settle(time.Minute)
	}
	restart := func(r *rig, pause time.Duration) {
		r.stop()
		settle(pause)
		r.start()
		settle(time.Minute)
	}

	for name, tc := range map[string]struct {
		before func(*rig, pinset.Pin)
		stays  bool
	}{
		"a pin of today":  {pin, false},
		"after a restart": {func(r *rig, p pinset.Pin) { pin(r, p); restart(r, time.Hour) }, false},
		"a pin of yesterday, although the peer was off": {func(r *rig, p pinset.Pin) { pin(r, p); restart(r, oneDay) }, true},
		"an old pin that is new on this peer":           {func(r *rig, p pinset.Pin) { pin(r, pinAt(p.CID, "x", self)) }, true},
		"confirmed to another member": {func(r *rig, p pinset.Pin) {
			pin(r, p)
			if kept, err := r.Kept(r.t.Context(), []cid.Cid{p.CID}); len(kept) != 1 {
				r.t.Fatal(kept, err)
			}
			restart(r, 0)
		}, true},
		"old data that is pinned again": {func(r *rig, p pinset.Pin) {
			pin(r, pinAt(p.CID, "x", self))
			r.sets.unpin(p.CID, "")
			settle(time.Minute)
			pin(r, p)
		}, true},
		"on the node before its pin": {func(r *rig, p pinset.Pin) {
			r.ownerPins(p.CID, pinset.Recursive, r.PinName(p.Name))
			pin(r, p)
		}, true},
		"unlisted, and claimed after a worker has seen its pin": {func(r *rig, p pinset.Pin) {
			pin(r, p)
			if held, err := r.Claim(r.t.Context(), p.CID, pinset.Recursive); !held {
				r.t.Fatal(err)
			}
		}, true},
		"adopted from the node's owner": {func(r *rig, p pinset.Pin) {
			r.ownerPins(p.CID, pinset.Recursive, "mine")
			pin(r, p)
			if err := r.Adopt(r.t.Context(), p.CID); err != nil {
				r.t.Fatal(err)
			}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, removed, next := tightRig(t, 1), newPin(testCID(1)), sizedPin(2, 1024)
				tc.before(r, removed)
				r.sets.unpin(removed.CID, "")
				settle(10 * time.Minute)
				r.wantKept("while nothing needs its space", removed.CID, true)

				r.sets.pin(next)
				settle(time.Minute)
				r.wantKept("when its space is needed", removed.CID, tc.stays)
				r.wantKept("the next pin", next.CID, !tc.stays)
			})
		})
	}
}

func TestFreshnessNeedsBothClocks(t *testing.T) {
	const hour, day = 3_600_000, 24 * 3_600_000
	for _, tc := range []struct {
		name           string
		clock, running int64 // from the first sight to the removal
		want           bool
	}{
		{"an hour", hour, hour, true},
		{"the clock has stood still", hour, 2 * day, false},
		{"the clock has jumped ahead", 2 * day, hour, false},
		{"the clock has jumped back", -2 * day, hour, false},
	} {
		e := ledger.Entry{FirstSeen: 100 * day, FirstSeenUp: day, Trashed: 100*day + tc.clock, TrashedUp: day + tc.running}
		if e.IsFresh() != tc.want {
			t.Errorf("%s: fresh is %t", tc.name, !tc.want)
		}
	}
}

func TestOldestFreshTrashGivesWayFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const dags = 8
		r := tightRig(t, dags)
		for n := range uint64(dags) {
			r.sets.pin(newPin(testCID(n)))
			settle(time.Minute)
			r.sets.unpin(testCID(n), "")
		}

		r.sets.pin(sizedPin(100, 100*1024))
		settle(time.Minute)
		r.wantKept("for a pin that can never fit", testCID(0), true)

		r.sets.pin(sizedPin(101, 1024))
		settle(time.Minute)
		r.wantKept("the next pin", testCID(101), true)
		for n := range uint64(dags) {
			r.wantKept("one for the pin, and a quarter of the space more", testCID(n), n >= 3)
		}
	})
}

func TestDeleteFreshTrashLeavesEverythingElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := tightRig(t, 10)
		fresh, old, pinned := newPin(testCID(1)), pinAt(testCID(2), "x", self), newPin(testCID(3))
		r.sets.pin(fresh, old, pinned)
		settle(time.Minute)
		r.sets.unpin(fresh.CID, "")
		r.sets.unpin(old.CID, "")

		r.DeleteFreshTrash(t.Context())
		r.wantKept("fresh trash", fresh.CID, false)
		r.wantKept("other trash", old.CID, true)
		r.wantKept("a pin", pinned.CID, true)
	})
}
