package tracker

import (
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

const week = 7 * 24 * time.Hour

func trashRig(t *testing.T) *rig {
	r := newRig(t, self, other, third)
	r.cfg.TrashPeriod, r.sets.author = func() time.Duration { return week }, other
	r.start()
	t.Cleanup(func() { r.stop() })
	return r
}

func newPin(c cid.Cid) pinset.Pin {
	p := pinAt(c, "x", self)
	p.Created = time.Now().UTC().Truncate(time.Second)
	return p
}

func TestWhichRemovalsGoIntoTheTrash(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	expireIn := func(d time.Duration) func(*pinset.Pin) {
		return func(p *pinset.Pin) { p.ExpireAt = time.Now().Add(d).UTC().Truncate(time.Second) }
	}
	filesRoot := func(p *pinset.Pin) { p.Metadata = map[string]string{pinset.FilesMetadata: "root"} }
	const day = 24 * time.Hour
	for _, tc := range []struct {
		name    string
		first   func(*pinset.Pin) // as the other member adds it
		change  func(*pinset.Pin) // by the third member, an hour before the removal
		age     time.Duration
		remover peer.ID
		kept    time.Duration
	}{
		{"by the adder within a day", nil, nil, 20 * time.Hour, other, 0},
		{"by the adder later", nil, nil, 2 * day, other, week},
		{"by another member", nil, nil, time.Hour, third, week},
		{"by a member that has pinned it again", nil, func(p *pinset.Pin) { p.Name = "mine" }, time.Hour, third, week},
		{"an old pin that is new on this peer", func(p *pinset.Pin) { p.Created = time.Unix(1, 0) }, nil, time.Hour, other, week},
		{"a replaced root of ipfs files", filesRoot, nil, 3 * day, other, 0},
		{"somebody else's root", filesRoot, nil, 3 * day, third, week},
		{"a pin that was made to look like a root", nil, filesRoot, 3 * day, other, week},
		{"expired as announced", expireIn(3 * day), nil, 3 * day, third, 0},
		{"removed before its expiry", expireIn(30 * day), nil, 3 * day, third, week},
		{"expiry brought forward", nil, expireIn(time.Minute), 3 * day, third, week - time.Hour},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, p := trashRig(t), newPin(testCID(1))
				if tc.first != nil {
					tc.first(&p)
				}

				r.sets.pin(p)
				settle(tc.age - time.Hour + time.Minute)
				if tc.change != nil {
					tc.change(&p)
					r.sets.set(func() { r.sets.author = third })
					r.sets.pin(p)
				}

				settle(time.Hour)
				r.sets.unpin(p.CID, "")
				if err := r.Removed(t.Context(), p.CID, tc.remover); err != nil {
					t.Fatal(err)
				}

				settle(time.Second)
				until, err := r.TrashedUntil(t.Context(), p.CID)
				if got := max(time.Until(until), 0); err != nil || (got-tc.kept).Abs() > time.Minute || (r.pinned(p.CID) != "") != (tc.kept > 0) {
					t.Errorf("kept for %s, want %s; the pin is %q, %v", got, tc.kept, r.pinned(p.CID), err)
				}
			})
		})
	}
}

func TestTrashCountsAsUsedUntilItsTimeIsOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.cfg.TrashPeriod, r.cfg.Lent = func() time.Duration { return 5 * time.Hour }, func() uint64 { return 1500 }
		r.start()
		defer func() { r.stop() }()

		old, next := testCID(1), pinAt(testCID(2), "next", self)
		r.sets.pin(newPin(old))
		settle(time.Minute)
		r.sets.unpin(old, "")
		next.Size = 1024
		r.sets.pin(next)
		settle(time.Minute)
		r.stop()
		r.start()
		settle(3 * time.Hour)
		r.wantStatus(old, pinset.StatusUnpinned)
		if l := r.wantStatus(next.CID, pinset.StatusRefused); !strings.Contains(l.Error, "pinfold trash empty") || r.pinned(old) == "" || r.Stats().Trash.Bytes != 1024 || r.Report().Trash != 1024 {
			t.Errorf("%q, %+v", l.Error, r.Stats())
		}

		settle(4 * time.Hour)
		r.wantPinned(old, "")
		r.wantStatus(next.CID, pinset.StatusPinned)
	})
}

func TestRestoreAndEmptyTrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := trashRig(t)
		restored, chosen, rest, direct := testCID(1), testCID(2), testCID(3), newPin(testCID(4))
		r.sets.pin(newPin(restored), newPin(chosen), newPin(rest), direct)
		settle(time.Minute)
		for _, c := range []cid.Cid{restored, chosen, rest} {
			r.sets.unpin(c, "")
		}

		direct.Mode = pinset.Direct // as after a removal and a new pin of only the root
		r.sets.pin(direct)
		settle(2 * 24 * time.Hour)
		r.sets.pin(newPin(restored))
		settle(time.Minute)
		r.wantStatus(restored, pinset.StatusPinned)
		if !strings.HasPrefix(r.pinned(direct.CID), "recursive") {
			t.Errorf("the data below a root is gone: %q", r.pinned(direct.CID))
		}

		for _, step := range []struct {
			cids []cid.Cid
			want uint64
		}{{[]cid.Cid{restored, chosen}, 1}, {nil, 2}} {
			if freed, err := r.EmptyTrash(t.Context(), step.cids, pinset.AdminRequests); err != nil || freed.Freed.Copies != step.want {
				t.Errorf("%v: %+v, %v", step.cids, freed, err)
			}
			settle(time.Second)
			r.wantPinned(chosen, "")
		}

		r.wantPinned(rest, "")
		r.wantStatus(restored, pinset.StatusPinned)
	})
}

// A link's removals skip the trash. That must not free data which somebody else had pinned.
func TestLinkFreesOnlyItsOwnData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := trashRig(t)
		own, trashed, unseen := newPin(testCID(1)), newPin(testCID(2)), newPin(testCID(3))
		own.Owner = "tenant"
		r.sets.pin(own, trashed, unseen)
		settle(time.Minute)
		r.sets.unpin(trashed.CID, "")
		r.sets.unpin(unseen.CID, "") // the link's pin comes and goes before the tracker looks
		settle(time.Minute)
		trashed.Owner = "tenant"
		r.sets.pin(trashed)
		settle(time.Minute)
		for _, p := range []pinset.Pin{own, trashed, unseen} {
			r.sets.unpin(p.CID, "tenant")
			if err := r.ReleaseSole(t.Context(), p.CID, "tenant"); err != nil {
				t.Fatal(err)
			}
			settle(time.Minute)
			if kept := r.pinned(p.CID) != ""; kept == (p.CID == own.CID) {
				t.Errorf("%s: kept is %v", p.CID, kept)
			}
		}
	})
}

// A worker can read the pins of a part that two versions share just before both are removed.
func TestSharedPartThatIsRemovedMeanwhileSkipsTheTrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, first, second := trashRig(t), newPin(testCID(1)), newPin(testCID(1))
		first.Owner, second.Owner = pinset.PartOwner+"1", pinset.PartOwner+"2"
		r.sets.pin(first)
		settle(time.Minute)
		e, err := r.ledger.Get(t.Context(), pinset.V1(first.CID))
		if err != nil {
			t.Fatal(err)
		}

		r.sets.unpin(first.CID, first.Owner)
		r.sets.set(func() { r.sets.originErr = pinset.NotFound("removed") })
		r.notePins(t.Context(), &e, r.sets.View(), []pinset.Pin{first, second})
		if !skipsTrash(time.Now(), &e, memberHash(other)) {
			t.Error("the entry no longer says who has added the part")
		}
	})
}
