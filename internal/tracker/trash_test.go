package tracker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

const week = 7 * 24 * time.Hour

func trashRig(t *testing.T) *rig {
	r := newRig(t, self, other, third)
	r.cfg.TrashPeriod = func() time.Duration { return week }
	r.start()
	t.Cleanup(func() { r.stop() })
	return r
}

func newPin(c cid.Cid) pinset.Pin {
	p := pinAt(c, "x", self)
	p.Created = time.Now().UTC().Truncate(time.Second)
	return p
}

// A removal on a pin's first day can be a mistake, too, and would be final without the trash.
func TestEveryRemovalGoesIntoTheTrash(t *testing.T) {
	for name, change := range map[string]func(*pinset.Pin){
		"a pin of today":     func(*pinset.Pin) {},
		"a pin that expires": func(p *pinset.Pin) { p.ExpireAt = p.Created.Add(time.Minute) },
		"a pin of a link":    func(p *pinset.Pin) { p.Owner = "tenant" },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := trashRig(t)
				p := newPin(testCID(1))
				change(&p)
				r.sets.pin(p)
				settle(time.Minute)
				r.sets.unpin(p.CID, p.Owner)
				settle(time.Hour)

				r.wantKept("after an hour", p.CID, true)
				got, err := r.InTrash(t.Context(), p.CID)
				if left := time.Until(time.Unix(got.Until, 0)); err != nil || !got.Fresh || (left-week+time.Hour).Abs() > time.Minute {
					t.Errorf("it stays for %s: %+v, %v", left, got, err)
				}
			})
		})
	}
}

func TestTrashCountsAsUsedUntilItsTimeIsOver(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.cfg.TrashPeriod = func() time.Duration { return 5 * time.Hour }
		r.cfg.Lent = func() uint64 { return 1500 }
		r.start()
		defer func() { r.stop() }()

		old := testCID(1)
		next := pinAt(testCID(2), "next", self)
		r.sets.pin(pinAt(old, "old", self))
		settle(time.Minute)
		r.sets.unpin(old, "")
		next.Size = 1024
		r.sets.pin(next)
		settle(time.Minute)
		r.stop()
		r.start()
		settle(3 * time.Hour)
		r.wantStatus(old, pinset.StatusUnpinned)
		switch l := r.wantStatus(next.CID, pinset.StatusRefused); {
		case !strings.Contains(l.Error, "pinfold trash empty"):
			t.Errorf("Error = %q, want %q in it", l.Error, "pinfold trash empty")
		case r.pinned(old) == "":
			t.Error("the old copy is no longer pinned")
		case r.Stats().Trash.Bytes != 1024:
			t.Errorf("Stats().Trash.Bytes = %v, want 1024", r.Stats().Trash.Bytes)
		case r.Report().Trash != 1024:
			t.Errorf("Report().Trash = %v, want 1024", r.Report().Trash)
		}

		settle(4 * time.Hour)
		r.wantPinned(old, "")
		r.wantStatus(next.CID, pinset.StatusPinned)
	})
}

func TestRestoreAndEmptyTrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := trashRig(t)
		restored := testCID(1)
		chosen := testCID(2)
		rest := testCID(3)
		direct := newPin(testCID(4))
		r.sets.pin(newPin(restored), newPin(chosen), newPin(rest), direct)
		settle(time.Minute)
		for _, c := range []cid.Cid{restored, chosen, rest} {
			r.sets.unpin(c, "")
		}

		direct.Mode = pinset.Direct // as after a removal and a new pin of only the root
		r.sets.pin(direct)
		settle(tiertest.Pick(t, 3*time.Hour, 48*time.Hour))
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
				t.Errorf("EmptyTrash(%v) = %+v, %v; want %d copies freed", step.cids, freed, err, step.want)
			}
			settle(time.Second)
			r.wantPinned(chosen, "")
		}

		r.wantPinned(rest, "")
		r.wantStatus(restored, pinset.StatusPinned)
	})
}

func TestTrashIsBlamedOnlyIfEmptyingItHelps(t *testing.T) {
	for size, helps := range map[uint64]bool{1024: true, 2000: false} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t, self, other)
				r.cfg.TrashPeriod = func() time.Duration { return week }
				r.cfg.Lent = func() uint64 { return 1500 }
				defer r.start().stop()

				r.sets.pin(pinAt(testCID(1), "old", self))
				settle(time.Minute)
				r.sets.unpin(testCID(1), "")
				r.sets.pin(sizedPin(2, size))
				settle(time.Minute)

				r.wantStatus(testCID(2), pinset.StatusRefused)
				if blamed := slices.ContainsFunc(r.Health(), func(f health.Finding) bool { return f.Code == "trash" }); blamed != helps {
					t.Errorf("the trash is blamed: %t, want %t", blamed, helps)
				}
			})
		})
	}
}
