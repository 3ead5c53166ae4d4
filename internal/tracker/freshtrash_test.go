package tracker

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/reclaimer"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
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
		"a pin of today":   {pin, false},
		"added from files": {func(r *rig, p pinset.Pin) { pin(r, p.WithNotes(func(n *pinset.Notes) { n.From = "a folder" })) }, true},
		"after a restart":  {func(r *rig, p pinset.Pin) { pin(r, p); restart(r, time.Hour) }, false},
		"a pin of yesterday, although the peer was off": {func(r *rig, p pinset.Pin) { pin(r, p); restart(r, oneDay) }, true},
		"an old pin that is new on this peer":           {func(r *rig, p pinset.Pin) { pin(r, pinAt(p.CID, "x", self)) }, true},
		"confirmed to another member": {func(r *rig, p pinset.Pin) {
			pin(r, p)
			if kept, err := r.Kept(r.t.Context(), []cid.Cid{p.CID}); len(kept) != 1 {
				r.t.Fatalf("Kept = %+v, %v; want one copy", kept, err)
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
			r.node.SetOwner(true)
			r.ownerPins(p.CID, pinset.Recursive, "mine")
			pin(r, p)
			if err := r.Adopt(r.t.Context(), p.CID); err != nil {
				r.t.Fatal(err)
			}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := tightRig(t, 1)
				removed := newPin(testCID(1))
				next := sizedPin(2, 1024)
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

func TestTrashGivesWayOnlyAfterOnesOwnRemoval(t *testing.T) {
	k := testCID(1)
	addedBy := func(owner string, ids ...peer.ID) pinset.Pin {
		p := newPin(k).AddedBy(pinset.AddersOf(ids...))
		p.Owner = owner
		return p
	}

	parent := pinset.Pin{CID: testCID(7), Split: true, PartSet: "set", By: pinset.AddersOf(other)}
	part := addedBy(parent.OwnerOfParts(), other)
	restart := func(r *rig) {
		r.stop()
		r.start()
		settle(time.Minute)
	}

	for name, tc := range map[string]struct {
		pins   []pinset.Pin
		remove func(*rig)
		stays  bool
	}{
		"by its adder":         {[]pinset.Pin{addedBy("", other)}, func(r *rig) { r.sets.unpinAs(other, k, "") }, false},
		"by another member":    {[]pinset.Pin{addedBy("", other)}, func(r *rig) { r.sets.unpinAs(third, k, "") }, true},
		"by one of two adders": {[]pinset.Pin{addedBy("", other, third)}, func(r *rig) { r.sets.unpinAs(third, k, "") }, true},
		"after its expiry": {[]pinset.Pin{addedBy("", other)}, func(r *rig) {
			p := addedBy("", other)
			p.ExpireAt = time.Now().Add(time.Hour)
			r.sets.pin(p)
			settle(time.Hour)
			r.sets.unpinAs(third, k, "")
		}, false},
		"two items, each by its adder": {[]pinset.Pin{addedBy("", other), addedBy("x", third)}, func(r *rig) {
			r.sets.unpinAs(other, k, "")
			r.sets.unpinAs(third, k, "x")
		}, false},
		"two items, the own one last": {[]pinset.Pin{addedBy("", other), addedBy("x", third)}, func(r *rig) {
			r.sets.unpinAs(third, k, "")
			settle(2 * time.Hour)
			restart(r)
			r.sets.unpinAs(third, k, "x")
		}, true},
		"a part whose item its adder has removed": {[]pinset.Pin{parent, part}, func(r *rig) {
			r.sets.unpinAs(other, parent.CID, "")
			settle(2 * time.Hour)
			restart(r)
			r.sets.unpinAs(third, k, part.Owner)
		}, false},
		"a part whose item another member has removed": {[]pinset.Pin{parent, part}, func(r *rig) {
			r.sets.unpinAs(third, parent.CID, "")
			r.sets.unpinAs(other, k, part.Owner)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := tightRig(t, 1)
				for _, p := range tc.pins {
					p.Created = time.Now()
					r.sets.pin(p)
				}
				settle(time.Minute)
				tc.remove(r)
				settle(time.Minute)
				r.wantKept("while nothing needs its space", k, true)

				r.sets.pin(sizedPin(2, 1024))
				settle(time.Minute)
				r.wantKept("when its space is needed", k, tc.stays)
			})
		})
	}
}

func rescuedPin(c cid.Cid) pinset.Pin {
	p := newPin(c)
	p.Rescued = true
	return p
}

// On full disks, the rows of a removed list would otherwise be gone seconds after `list rm` has printed how to
// undo it.
func TestRemovedRescueStaysForAnHour(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := tightRig(t, 1)
		removed := rescuedPin(testCID(1))
		next := sizedPin(2, 1024)
		r.sets.pin(removed)
		settle(2 * time.Hour)
		r.sets.pin(next)
		r.sets.unpin(removed.CID, "")
		settle(30 * time.Minute)

		r.stop()
		settle(5 * time.Hour) // does not count
		r.start()
		settle(29 * time.Minute)
		r.wantKept("after 59 minutes of running time", removed.CID, true)
		if r.Report().Trash == 0 {
			t.Error("the report counts its space as free")
		}

		settle(3 * time.Minute)
		r.wantKept("after the hour", removed.CID, false)
		r.wantKept("the next pin", next.CID, true)
	})
}

func TestRemovedRescueCountsAsRoomAfterItsHour(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := collectingRig(t)
		r.cfg.ResyncInterval = time.Minute
		r.start().sets.pin(rescuedPin(testCID(1)))
		settle(time.Minute)
		r.sets.unpin(testCID(1), "")
		settle(time.Minute)
		if used := r.Usage().Used; used != 60*mb {
			t.Errorf("in the hour, %d bytes are used", used)
		}

		settle(time.Hour + time.Minute)
		r.wantKept("while nothing needs its space", testCID(1), true)
		if used := r.Usage().Used; used != 0 {
			t.Errorf("after the hour, %d bytes are used", used)
		}
	})
}

// No remnants.Controller runs, so the remnant gets no pin by itself.
func TestRemnantIsAsFreshAsItsItem(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	for name, tc := range map[string]struct {
		rescued bool
		listed  bool          // the remnant has had a pin, and is in the trash before its item
		pinned  time.Duration // until the item is removed
		stays   time.Duration // at least
		goes    bool          // in the next four minutes
	}{
		"a token's pin":         {false, false, time.Minute, 0, true},
		"a rescue":              {true, false, 3 * time.Hour, 58 * time.Minute, true},
		"a replaced remnant":    {true, true, 3 * time.Hour, 58 * time.Minute, true},
		"a rescue of yesterday": {true, false, 25 * time.Hour, 2 * time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.pinned > 24*time.Hour {
				tiertest.Second(t, "a day passes")
			}
			bubble(t, func(t *testing.T) {
				r, item, kept := remnantRig(t)
				r.cfg.Keep = week
				r.cfg.Lent = func() uint64 { return 3 * mb }
				defer r.start().stop()

				p := newPin(item)
				p.Rescued = tc.rescued
				r.sets.pin(p)
				if tc.listed {
					settle(time.Minute)
					child := p.Remnant(kept, 100_000, 0, pinset.Kept{})
					r.sets.pin(child)
					settle(time.Minute)
					r.sets.unpin(kept, child.Owner)
				}
				settle(tc.pinned)
				r.wantKept("while its item is pinned", kept, true)

				r.sets.unpin(item, "")
				r.sets.pin(sizedPin(3, 3*mb-1000))
				if tc.stays > 0 {
					settle(tc.stays)
					r.wantKept("although its space is needed", kept, true)
				}
				settle(4 * time.Minute)
				r.wantKept("in the end", kept, !tc.goes)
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
		e := ledger.Entry{Retention: retention.Load(retention.Stored{OwnRemoval: true, FirstSeen: 100 * day, FirstSeenUp: day, Trashed: 100*day + tc.clock, TrashedUp: day + tc.running})}
		if e.Retention.IsFresh() != tc.want {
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
		fresh := rescuedPin(testCID(1))
		old := pinAt(testCID(2), "x", self)
		pinned := newPin(testCID(3))
		r.sets.pin(fresh, old, pinned)
		settle(time.Minute)
		r.sets.unpin(fresh.CID, "")
		r.sets.unpin(old.CID, "")

		r.DeleteFreshTrash(t.Context())
		r.wantKept("fresh trash, even of a rescue", fresh.CID, false)
		r.wantKept("other trash", old.CID, true)
		r.wantKept("a pin", pinned.CID, true)
	})
}

// collectingRig returns a rig like Kubo with ipfs.gc that lends 100 MB. Each DAG has 60 MB.
func collectingRig(t *testing.T) *rig {
	r := newKuboLikeRig(t)
	r.cfg.Keep, r.cfg.ResyncInterval, r.cfg.CollectGarbage = week, time.Hour, r.collectGarbage
	t.Cleanup(func() { r.stop() })
	return r
}

// trash makes a DAG fresh trash.
func (r *rig) trash(c cid.Cid) {
	r.sets.pin(newPin(c))
	settle(time.Minute)
	r.sets.unpin(c, "")
	settle(time.Minute)
	r.wantKept("while nothing needs its space", c, true)
}

func TestFreshTrashGivesWayOnAFullDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := collectingRig(t)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Disk: gb + 100*mb})
		r.cfg.Lent = func() uint64 { return 120*mb + mb/2 }
		r.cfg.Reserve = gb
		r.start().trash(testCID(1))

		r.sets.pin(sizedPin(2, 60*mb))
		settle(10 * time.Second)
		r.wantKept("when the disk is full", testCID(1), false)
		r.wantKept("the next pin", testCID(2), true)
	})
}

func TestRefusedCopyDoesNotWaitForLaterTrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := collectingRig(t).start()
		r.sets.pin(newPin(testCID(1)))
		settle(time.Minute)
		r.sets.pin(sizedPin(2, 60*mb))
		settle(70 * time.Second) // the searches find nothing, and become rare
		r.wantStatus(testCID(2), pinset.StatusRefused)

		r.sets.unpin(testCID(1), "")
		settle(reclaimer.Interval + time.Second)
		r.wantKept("the refused pin", testCID(2), true)
	})
}

func TestRefusedCopyDoesNotWaitForTheNextSweep(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := collectingRig(t).start()
		settle(time.Minute)
		u := r.Upload(t.Context(), zeros{})
		if _, err := io.CopyN(io.Discard, u, int64(50*mb)); err != nil {
			t.Fatal(err)
		}
		u.Done(false)

		r.sets.pin(sizedPin(1, 60*mb))
		settle(reclaimer.Interval + time.Second)
		r.wantKept("a pin that only garbage was in the way of", testCID(1), true)
	})
}

// growingNode adds the running uploads to the size of its repository.
type growingNode struct {
	Node
	r *rig
}

func (n growingNode) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	stat, err := n.Node.RepoStat(ctx)
	stat.Used += n.r.account.Uploading()
	return stat, err
}

func TestUploadFitsOnItsSecondTry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := collectingRig(t)
		r.deps = func(d *Deps) { d.Node = growingNode{d.Node, r} }
		r.start().trash(testCID(1))
		upload := func() error {
			u := r.Upload(t.Context(), io.LimitReader(zeros{}, int64(70*mb)))
			_, err := io.Copy(io.Discard, u)
			u.Done(err == nil)
			return err
		}

		if err := upload(); pinset.KindOf(err) != pinset.KindRefused {
			t.Fatalf("first try: %v", err)
		}
		if err := upload(); err != nil {
			t.Errorf("second try: %v", err)
		}
	})
}

// Kubo collects no garbage until an add has ended.
func TestImportDoesNotWaitForAGarbageCollection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := collectingRig(t)
		ended := make(chan struct{})
		r.cfg.CollectGarbage = func(ctx context.Context) error {
			<-ended
			return r.collectGarbage(ctx)
		}
		r.start().trash(testCID(1))

		r.ownerPins(testCID(2), pinset.Recursive, r.PinName("x"))
		err := r.bringIn(t.Context(), testCID(2), "x", 60*mb)
		close(ended)
		if err != nil {
			t.Fatal(err)
		}

		settle(time.Second)
		if used := r.onDisk(); used != 60*mb {
			t.Errorf("%d bytes are on the disk after the import", used)
		}
	})
}

// cancelledNode makes the pin just when the request is cancelled.
type cancelledNode struct{ Node }

func (n cancelledNode) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	<-ctx.Done()
	_ = n.Node.Pin(context.Background(), c, pinset.PinOptions{Mode: opts.Mode, Name: opts.Name})
	return context.Cause(ctx)
}

func TestPinOfCancelledFetchIsFreshTrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := collectingRig(t)
		r.deps = func(d *Deps) { d.Node = cancelledNode{d.Node} }
		r.start().sets.pin(newPin(testCID(1)))
		settle(100 * time.Millisecond)
		r.sets.unpin(testCID(1), "")
		settle(time.Minute)

		r.DeleteFreshTrash(t.Context())
		r.wantKept("fresh trash", testCID(1), false)
	})
}

func TestFreshTrashCountsAsRoom(t *testing.T) {
	for name, tc := range map[string]struct {
		collects bool
		used     uint64
	}{
		"with ipfs.gc":    {true, 0},
		"without ipfs.gc": {false, 60 * mb},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := collectingRig(t)
				if !tc.collects {
					r.cfg.CollectGarbage = nil
				}
				r.start().trash(testCID(1))
				if own, reported := r.Usage().Used, r.Report().Trash; own != tc.used || reported != tc.used {
					t.Errorf("it uses %d bytes and reports %d, want %d", own, reported, tc.used)
				}
			})
		})
	}
}

// sharingNode says that all its DAGs together take 70 MB.
type sharingNode struct{ Node }

func (n sharingNode) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	stat, err := n.Node.RepoStat(ctx)
	stat.Used = min(stat.Used, 70*mb)
	stat.Exact = true
	return stat, err
}

func TestReportCountsSharedBlocksOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t)
		r.cfg.Lent = func() uint64 { return gb }
		r.deps = func(d *Deps) { d.Node = sharingNode{d.Node} }
		defer r.start().stop()
		r.sets.pin(newPin(testCID(1)), newPin(testCID(2)))
		settle(2 * time.Minute)

		if own, report := r.Usage().Used, r.Report(); own != 70*mb || report.Bytes-report.Shared != own {
			t.Errorf("it uses %d bytes, and reports %d, of which %d are shared", own, report.Bytes, report.Shared)
		}
	})
}

// After the embedded node has lost its database, only the ledger calls the blocks pinned, so a collection would
// delete them.
func TestClaimNeedsAPinOnTheNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := tightRig(t, 10)
		p := pinAt(r.storeFolder(100, 'a'), "photos", self) // real blocks, which stay without a pin
		r.sets.pin(p)
		settle(time.Second)
		if err := r.node.Unpin(t.Context(), p.CID, pinset.Recursive); err != nil {
			t.Fatal(err)
		}

		if held, _ := r.Claim(t.Context(), p.CID, pinset.Recursive); held {
			t.Error("the data counts as held, although only the ledger has its pin")
		}
	})
}
