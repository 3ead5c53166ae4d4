package tracker

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tracker/internal/reclaimer"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// newKuboLikeRig returns a rig whose node keeps unpinned data, and lends 100 MB. Each DAG
// has 60 MB.
func newKuboLikeRig(t *testing.T) *rig {
	r := newRig(t)
	r.world.SimulatedDAG = sized(60*mb, nil)
	r.node = r.world.Node()
	r.cfg.Lent = func() uint64 { return 100 * mb }
	r.cfg.KeepsUnpinned = true
	r.cfg.ResyncInterval = time.Minute
	return r
}

func (r *rig) onDisk() uint64 {
	r.t.Helper()
	stat, err := r.node.RepoStat(context.Background())
	if err != nil {
		r.t.Fatal(err)
	}
	return stat.Used
}

func (r *rig) collectGarbage(ctx context.Context) error {
	for _, err := range r.node.GC(ctx) {
		if err != nil {
			return err
		}
	}
	return nil
}

// Removed pins count towards the quota until the node's owner collects garbage, also
// after a restart. Then there is space for other pins.
func TestUnpinnedDataCountsUntilItIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t).start()
		defer func() { r.stop() }()
		first, second := pinAt(testCID(1), "x"), pinAt(testCID(2), "x")
		r.sets.pin(first)
		settle(time.Minute)
		r.sets.unpin(first.CID, "")
		settle(time.Minute)
		r.wantStatus(first.CID, pinset.StatusUnpinned)
		r.kill()
		r.start()
		r.sets.pin(second)
		settle(time.Hour)
		r.wantStatus(second.CID, pinset.StatusRefused)
		if s := r.Stats(); s.Used != 60*mb || s.Garbage != 60*mb || r.onDisk() != 60*mb {
			t.Errorf("%d bytes on the disk, %+v", r.onDisk(), s)
		}

		alarm := healthtest.Raised(t, "garbage", r.Health())

		if err := r.collectGarbage(t.Context()); err != nil {
			t.Fatal(err)
		}

		settle(2 * time.Minute)
		alarm.Ended(r.Health())
		r.wantStatus(second.CID, pinset.StatusPinned)
		if s := r.Stats(); s.Used != 60*mb || s.Garbage != 0 {
			t.Errorf("after a garbage collection: %+v", s)
		}
	})
}

// Data that was uploaded without a pin counts until the node's owner collects garbage, also
// after a restart.
func TestUploadCountsUntilItIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t).start()
		defer func() { r.stop() }()
		used := func(when string, want uint64) {
			t.Helper()
			if s := r.Stats(); s.Used/mb != want || s.Garbage/mb != want {
				t.Errorf("%s: %d bytes used, %d not pinned, want %d MB", when, s.Used, s.Garbage, want)
			}
		}

		u := r.Upload(t.Context(), io.LimitReader(zeros{}, int64(60*mb)))
		if _, err := io.Copy(io.Discard, u); err != nil {
			t.Fatal(err)
		}

		u.Done(false)
		used("after the upload", 60)
		settle(time.Second)
		r.kill()
		r.start()
		settle(2 * time.Minute)
		used("after a restart", 60)
		if err := r.collectGarbage(t.Context()); err != nil {
			t.Fatal(err)
		}

		settle(2 * time.Minute)
		used("after a garbage collection", 0)
	})
}

// If the same data is pinned again, it needs no additional space.
func TestUnpinnedDataIsPinnedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t).start()
		defer r.stop()
		p := pinAt(testCID(1), "x")
		for range 3 {
			r.sets.pin(p)
			settle(time.Minute)
			r.wantStatus(p.CID, pinset.StatusPinned)
			r.sets.unpin(p.CID, "")
			settle(time.Minute)
		}

		if s := r.Stats(); s.Used != 60*mb || r.onDisk() != 60*mb {
			t.Errorf("%d bytes on the disk, %+v", r.onDisk(), s)
		}
	})
}

// With the owner's permission, the tracker collects garbage when it needs space.
func TestGarbageIsCollectedWhenSpaceIsNeeded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t)
		r.cfg.CollectGarbage = r.collectGarbage
		r.start()
		defer r.stop()

		for i := range uint64(6) {
			p := pinAt(testCID(i), "x")
			r.sets.pin(p)
			settle(2 * time.Minute)
			r.wantStatus(p.CID, pinset.StatusPinned)
			if n := r.onDisk(); n > 100*mb {
				t.Errorf("%d bytes on the disk, want at most 100 MB", n)
			}
			r.sets.unpin(p.CID, "")
			settle(time.Second)
		}
	})
}

// The data of a refused import counts until it is gone.
func TestRefusedImportCounts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t)
		r.cfg.Lent = func() uint64 { return 50 * mb }
		r.start()
		defer r.stop()

		settle(time.Second)
		c := testCID(1)
		r.ownerPins(c, pinset.Recursive, r.PinName("file")) // as the import does
		if err := r.bringIn(t.Context(), c, r.PinName("file"), 60*mb); pinset.KindOf(err) != pinset.KindRefused {
			t.Fatal(err)
		}

		r.wantPinned(c, "")
		if s := r.Stats(); s.Used != 60*mb {
			t.Errorf("%d bytes used, want 60 MB", s.Used)
		}
		if err := r.collectGarbage(t.Context()); err != nil {
			t.Fatal(err)
		}

		settle(2 * time.Minute)
		if s := r.Stats(); s.Used != 0 {
			t.Errorf("%d bytes used after a garbage collection, want 0", s.Used)
		}
	})
}

// zeros is an endless reader.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { return len(p), nil }

// An upload stops when other programs have nearly filled the disk, even if little of the
// quota is used.
func TestUploadKeepsDiskReserve(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Disk: 10 * gb})
		r.cfg.Reserve = gb
		r.start()
		defer r.stop()
		r.node.Occupy(10*gb - gb/2)
		u := r.Upload(t.Context(), io.LimitReader(zeros{}, int64(gb/4)))
		defer u.Done(false)
		if n, err := io.Copy(io.Discard, u); pinset.KindOf(err) != pinset.KindRefused || n > 2*reclaimer.MaxUploadStep {
			t.Errorf("%d bytes uploaded, %v", n, err)
		}
	})
}

// Two uploads at the same time cannot both use what is left of the quota.
func TestUploadsShareQuota(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t).start()
		defer r.stop()
		first, second := r.Upload(t.Context(), zeros{}), r.Upload(t.Context(), zeros{})
		defer first.Done(true)
		defer second.Done(true)
		if _, err := io.CopyN(io.Discard, first, int64(60*mb)); err != nil {
			t.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, second); pinset.KindOf(err) != pinset.KindRefused || uint64(n) > 45*mb {
			t.Errorf("%d bytes uploaded, %v; 40 MB were left", n, err)
		}
	})
}

// Kubo keeps the data of a refused add. The error says how to delete it, unless pinfold
// collects garbage itself.
func TestRefusedAddSaysHowToDeleteItsData(t *testing.T) {
	for name, collects := range map[string]bool{"the owner collects garbage": false, "pinfold collects garbage": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newKuboLikeRig(t)
				if collects {
					r.cfg.CollectGarbage = r.collectGarbage
				}

				r.start()
				defer r.stop()
				u := r.Upload(t.Context(), zeros{})
				defer u.Done(false)

				_, uploaded := io.Copy(io.Discard, u)
				_, protected := r.Protect(t.Context(), pinset.ImportedDAG{CID: testCID(1), Name: "x", Size: 200 * mb})
				for what, err := range map[string]error{"upload": uploaded, "pin": protected} {
					if pinset.KindOf(err) != pinset.KindRefused || strings.Contains(pinset.HintOf(err), "ipfs repo gc") == collects {
						t.Errorf("%s: %v, hint %q", what, err, pinset.HintOf(err))
					}
				}
			})
		})
	}
}

// Many small uploads cannot exceed the quota either.
func TestSmallUploadsRespectQuota(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t).start()
		defer r.stop()
		var err error
		total := uint64(0)
		for err == nil && total < 200*mb {
			u := r.Upload(t.Context(), io.LimitReader(zeros{}, int64(mb/2)))
			var n int64
			n, err = io.Copy(io.Discard, u)
			u.Done(false)
			total += uint64(n)
		}

		if pinset.KindOf(err) != pinset.KindRefused || total > 102*mb {
			t.Errorf("%d bytes uploaded, %v; 100 MB are lent", total, err)
		}
	})
}

// Until the ledger has been counted, the whole quota seems to be free.
func TestUploadWaitsForLedger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t)
		tr, err := New(t.Context(), r.cfg, r.allDeps())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if n, err := tr.Upload(ctx, zeros{}).Read(make([]byte, 1)); n != 0 || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%d bytes, %v", n, err)
		}
	})
}
