package tracker

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/inode"
	"github.com/pinfold/pinfold/pinset"
)

// rankedPin returns the nth pin of 1 KiB with one required and one extra copy, for which this
// peer has the given rank.
func (r *rig) rankedPin(rank, n int) pinset.Pin {
	for i := uint64(1); ; i++ {
		p := pinAt(testCID(i), "x")
		p.Replication = pinset.Replication{Min: 1, Max: 2}
		p.Size = 1024
		if slices.Index(r.sets.View().Allocate(allocation.ItemOf(p, 0)).Holders, self) == rank {
			n--
			if n < 0 {
				return p
			}
		}
	}
}

// fullRig returns a tracker that is full with an extra copy and one that is not assigned to it.
func fullRig(t *testing.T) (r *rig, extra, unassigned cid.Cid) {
	r = newRig(t, self, other, third)
	r.cfg.Lent = func() uint64 { return 2500 }
	r.start()
	t.Cleanup(func() { r.stop() })
	p := r.rankedPin(1, 0)
	moved := testCID(1000)
	r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
	r.sets.pin(p, pinAt(moved, "moved", self))
	settle(time.Minute)
	r.sets.pin(pinAt(moved, "moved", other))
	settle(time.Minute)
	return r, p.CID, moved
}

func TestSpareCopiesMakeRoomForRequiredOnes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, extra, unassigned := fullRig(t)
		r.sets.pin(r.rankedPin(1, 1))
		settle(time.Minute)
		r.wantStatus(unassigned, pinset.StatusPinned) // an extra copy pushes nothing out

		first, second := r.rankedPin(0, 0), r.rankedPin(0, 1)
		r.sets.pin(first)
		settle(time.Minute)
		r.wantStatus(first.CID, pinset.StatusPinned)
		r.wantStatus(extra, pinset.StatusPinned)
		r.wantPinned(unassigned, "")

		r.sets.pin(second)
		settle(time.Hour)
		r.wantStatus(second.CID, pinset.StatusPinned)
		r.wantStatus(extra, pinset.StatusRefused)
		if report := r.Report(); r.pinned(extra) != "" || !slices.Contains(report.Refused, extra) || !slices.Contains(report.Missing, extra) {
			t.Errorf("the extra copy is %q, and the report says %+v", r.pinned(extra), report)
		}
	})
}

func TestSpareCopiesStayWithoutConfirmation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, extra, unassigned := fullRig(t)
		var asked atomic.Int32
		r.sets.set(func() {
			r.sets.confirms = func(c cid.Cid, _ peer.ID) (bool, error) {
				if c != extra {
					return false, nil
				}
				if !slices.Contains(r.Report().Refused, extra) {
					return true, nil // the holder gives up its own copy between the two questions
				}
				asked.Add(1)
				return false, nil
			}
		})

		r.sets.pin(r.rankedPin(0, 0))
		settle(10 * time.Minute)
		if r.pinned(extra) == "" || r.pinned(unassigned) == "" || asked.Load() == 0 {
			t.Errorf("the pins are %q and %q, after %d questions during a refusal", r.pinned(extra), r.pinned(unassigned), asked.Load())
		}
	})
}

func TestNothingIsGivenUpForAnItemThatNeverFits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, extra, unassigned := fullRig(t)
		huge := pinAt(testCID(2000), "huge", self)
		huge.Size = 3000
		r.sets.pin(huge)
		settle(10 * time.Minute)
		r.wantStatus(extra, pinset.StatusPinned)
		r.wantStatus(unassigned, pinset.StatusPinned)
	})
}

func TestImportMakesRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, extra, unassigned := fullRig(t)
		if err := r.bringIn(t.Context(), testCID(2000), "new", 1024); err != nil {
			t.Fatal(err)
		}
		r.wantPinned(unassigned, "")
		r.wantStatus(extra, pinset.StatusPinned)
	})
}

// Kubo blocks garbage collection from the moment at which a request begins, so the first Read
// is too late to make room.
func TestUploadMakesRoomBeforeItsFirstRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, _, unassigned := fullRig(t)
		if err := r.bringIn(t.Context(), testCID(2000), "new", 400); err != nil {
			t.Fatal(err)
		}
		if r.pinned(unassigned) == "" {
			t.Fatal("the spare copy is gone before the upload")
		}
		defer r.Upload(t.Context(), zeros{}).Done(true)
		r.wantPinned(unassigned, "")
	})
}

func TestImportWaitsWhileAFullHolderMakesRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other, third)
		r.cfg.Lent = func() uint64 { return 1500 }
		r.start()
		defer r.stop()

		p := r.rankedPin(1, 0)
		p.Created = time.Now()
		r.sets.setRefusals(p.CID, r.sets.View().Allocate(allocation.ItemOf(p, 0)).Holders[0])
		r.sets.pin(p)
		settle(time.Second)
		r.wantStatus(p.CID, pinset.StatusPinned)
		time.AfterFunc(3*time.Second, func() {
			r.sets.setRefusals(p.CID)
			r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
		})
		if err := r.bringIn(t.Context(), testCID(2000), "new", 1024); err != nil {
			t.Error(err)
		}
	})
}

// requiredRig returns a tracker that is full with a copy for which it is the required holder. The
// holder after it has an extra copy.
func requiredRig(t *testing.T, change func(*pinset.Pin)) (*rig, cid.Cid) {
	r := newRig(t, self, other, third)
	r.cfg.Lent = func() uint64 { return 1500 }
	r.start()
	t.Cleanup(func() { r.stop() })

	p := r.rankedPin(0, 0)
	change(&p)
	r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return by != self })
	r.sets.pin(p)
	settle(time.Minute)
	r.wantStatus(p.CID, pinset.StatusPinned)
	return r, p.CID
}

func TestExtraCopyOfAnotherMemberMakesRoomForAnAdd(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*pinset.Pin)
		fits   bool
	}{
		"an extra copy":           {func(*pinset.Pin) {}, true},
		"all copies are required": {func(p *pinset.Pin) { p.Replication.Min = 2 }, false},
		"the pin names this peer": {func(p *pinset.Pin) { p.Include = []peer.ID{self} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, held := requiredRig(t, tc.change)
				if err := r.bringIn(t.Context(), testCID(2000), "new", 1024); (err == nil) != tc.fits {
					t.Errorf("add: %v", err)
				}
				r.wantKept("after the add", held, !tc.fits)
			})
		})
	}
}

func TestCopyThatMadeRoomForAnAddReturnsLater(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, held := requiredRig(t, func(*pinset.Pin) {})
		r.Upload(pinset.WithUploader(t.Context(), pinset.Uploader{Size: 1024}), zeros{}).Done(true)
		settle(time.Minute)
		r.wantKept("while the add may need its space", held, false)

		settle(time.Hour)
		r.wantKept("later", held, true)
	})
}

func TestAddSaysForWhatItWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, _ := requiredRig(t, func(p *pinset.Pin) { p.Created = time.Now() })
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return false }) // the extra copy never arrives

		isWaiting := func(f health.Finding) bool { return f.Code == "add-waits" }
		var told []string
		ctx := pinset.WithUploader(t.Context(), pinset.Uploader{Waits: func(why string) {
			if slices.ContainsFunc(r.Health(), isWaiting) {
				told = append(told, why)
			}
		}})

		began := time.Now()
		err := r.bringIn(ctx, testCID(2000), "new", 1024)
		if waited := time.Since(began); pinset.KindOf(err) != pinset.KindRefused || waited > time.Minute {
			t.Errorf("after %s: %v", waited, err)
		}
		if len(told) != 1 || slices.ContainsFunc(r.Health(), isWaiting) {
			t.Errorf("it has said %q, and health is %v", told, r.Health())
		}
	})
}

// inodesNode reports the given inodes.
type inodesNode struct {
	Node
	inodes *atomic.Pointer[inode.Inodes]
}

func (n inodesNode) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	stat, err := n.Node.RepoStat(ctx)
	stat.Free = 3 * gb
	stat.Inodes = *n.inodes.Load()
	return stat, err
}

func TestLastInodesStayFree(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.node = r.world.Node()
		var inodes atomic.Pointer[inode.Inodes]
		inodes.Store(&inode.Inodes{Free: 50, Total: 1000})
		r.deps = func(d *Deps) { d.Node = inodesNode{d.Node, &inodes} }
		defer r.start().stop()

		r.sets.pin(newPin(c))
		settle(time.Minute)
		r.wantStatus(c, pinset.StatusRefused)
		if !slices.ContainsFunc(r.Health(), func(f health.Finding) bool { return strings.Contains(f.Detail, "inodes") }) {
			t.Errorf("health: %v", r.Health())
		}
		u := r.Upload(t.Context(), zeros{})
		if _, err := u.Read(make([]byte, 1)); pinset.KindOf(err) != pinset.KindRefused {
			t.Errorf("upload: %v", err)
		}
		u.Done(false)

		inodes.Store(&inode.Inodes{}) // as on btrfs
		settle(time.Minute)
		r.wantStatus(c, pinset.StatusPinned)
	})
}
