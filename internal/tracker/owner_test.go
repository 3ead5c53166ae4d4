package tracker

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const other = peer.ID("other")

// M1 is an error of ipfs-cluster. A user pins a CID on node A. Then somebody pins the
// same CID in the cluster, with node B as its holder. ipfs-cluster unpins the CID on A.
func TestM1UsersPinSurvivesAPinForSomebodyElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newOwnedRig(t, self, other).start()
		defer r.stop()
		c := testCID(1)
		r.ownerPins(c, pinset.Recursive, "mine")
		r.sets.pin(pinAt(c, "theirs", other))
		settle(3 * time.Hour)
		r.wantPinned(c, "recursive mine")
		r.wantStatus(c, pinset.StatusRemote)
	})
}

// M2 is a similar error of ipfs-cluster. Unpinning a CID in the cluster removes the pin
// that the user had made on the node.
func TestM2UsersPinSurvivesAnUnpinInTheCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newOwnedRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.ownerPins(c, pinset.Recursive, "mine")
		r.sets.pin(pinAt(c, "ours"))
		settle(time.Minute)
		r.wantStatus(c, pinset.StatusPinned)
		if s := r.Stats(); s.Used != 0 {
			t.Errorf("stats %+v: the owner's bytes are not ours", s)
		}

		r.sets.unpin(c, "")
		settle(3 * time.Hour)
		r.wantPinned(c, "recursive mine")
		r.wantStatus(c, pinset.StatusUnpinned)
	})
}

func TestOwnersDirectPinIsNotReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newOwnedRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.ownerPins(c, pinset.Direct, "root only")
		r.sets.pin(pinAt(c, "all of it"))
		settle(time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		r.wantPinned(c, "direct root only")

		r.node.Forget(c)
		settle(2 * time.Hour)
		r.wantPinned(c, "recursive "+r.PinName("all of it"))
	})
}

func TestOwnersPinIsReplacedByOursWhenRemoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newOwnedRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.ownerPins(c, pinset.Recursive, "mine")
		r.sets.pin(pinAt(c, "ours"))
		settle(time.Minute)
		r.node.Forget(c)
		settle(2 * time.Hour) // wait for the next resync
		r.wantPinned(c, "recursive "+r.PinName("ours"))
		if l := r.wantStatus(c, pinset.StatusPinned); l.External {
			t.Error("still borrowed")
		}
	})
}

func TestPinTakenOverByTheOwnerIsLeftAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newOwnedRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.sets.pin(pinAt(c, "ours"))
		settle(time.Minute)
		r.ownerPins(c, pinset.Recursive, "") // like ipfs pin add, which renames the pin
		r.sets.unpin(c, "")
		settle(2 * time.Hour)
		r.wantPinned(c, "recursive ")
	})
}

func TestPinWithOurPrefixButNoLedgerEntryStays(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.ownerPins(c, pinset.Recursive, r.PinName("from an earlier life"))
		r.sets.pin(pinAt(c, "ours"))
		settle(2 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
		r.sets.unpin(c, "")
		settle(2 * time.Hour)
		r.wantPinned(c, "recursive "+r.PinName("from an earlier life"))
	})
}

// If another program removes a pin from the node, the copy no longer counts after a
// minute. It counts again once the data is back.
func TestLostPinIsNoticedWithinAMinute(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.ResyncInterval = time.Minute
		var nobody atomic.Bool
		r.world.SimulatedDAG = sized(1024, func(cid.Cid) bool { return nobody.Load() })
		r.start()
		defer r.stop()

		for n := range uint64(10) {
			r.sets.pin(pinAt(testCID(n), "x"))
		}
		settle(time.Hour)
		r.node.Forget(testCID(3))
		nobody.Store(true) // provides it now
		settle(time.Minute)
		if l := r.status(testCID(3)); l.Status == pinset.StatusPinned {
			t.Errorf("status %s of a lost pin", l.Status)
		}
		if got := r.exceptions(); len(got) != 1 || got[0] != testCID(3) {
			t.Errorf("exceptions %v, want the lost one", got)
		}

		nobody.Store(false)
		settle(2 * time.Hour)
		r.wantStatus(testCID(3), pinset.StatusPinned)
	})
}

// If the node needs long to list its pins, it is asked less often.
func TestSlowNodeIsSweptLessOften(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.ResyncInterval = time.Minute
		r.node = r.world.Node()
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(10*time.Second), ipfsclienttest.OpPins)})
		r.start()
		defer r.stop()
		settle(time.Hour)
		if n := r.node.Calls(ipfsclienttest.OpPins); n < 6 || n > 8 {
			t.Errorf("listed %d times in an hour, want 7", n)
		}
	})
}

func TestLostPinIsFetchedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.sets.pin(pinAt(c, "x"))
		settle(time.Minute)
		r.node.Forget(c)
		if err := r.RecoverAll(context.Background()); err != nil {
			t.Fatal(err)
		}

		settle(time.Second)
		r.wantPinned(c, "recursive "+r.PinName("x"))
		r.wantStatus(c, pinset.StatusPinned)
		if s := r.Stats(); s.Used != 1024 {
			t.Errorf("used %d after a repair, want 1024", s.Used)
		}
	})
}

func TestModes(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	for _, tc := range []struct {
		name string
		do   func(r *rig, p pinset.Pin)
		want string // expected pin on the node at the end
	}{
		{"direct", func(r *rig, p pinset.Pin) {
			p.Mode = pinset.Direct
			r.sets.pin(p)
		}, "direct ours"},
		{"direct, then recursive by a second owner", func(r *rig, p pinset.Pin) {
			p.Mode = pinset.Direct
			r.sets.pin(p)
			settle(time.Minute)
			p.Mode = pinset.Recursive
			p.Owner = "second"
			r.sets.pin(p)
		}, "recursive ours"},
		{"recursive covers direct", func(r *rig, p pinset.Pin) {
			r.sets.pin(p)
			settle(time.Minute)
			p.Mode = pinset.Direct
			p.Owner = "second"
			r.sets.pin(p)
		}, "recursive ours"},
		{"recursive goes, direct stays", func(r *rig, p pinset.Pin) {
			second := p
			second.Mode = pinset.Direct
			second.Owner = "second"
			r.sets.pin(p, second)
			settle(time.Minute)
			r.sets.unpin(p.CID, "")
		}, "direct ours"},
		{"one of two owners goes", func(r *rig, p pinset.Pin) {
			second := p
			second.Owner = "second"
			r.sets.pin(p, second)
			settle(time.Minute)
			r.sets.unpin(p.CID, "")
		}, "recursive ours"},
		{"both owners go", func(r *rig, p pinset.Pin) {
			second := p
			second.Owner = "second"
			r.sets.pin(p, second)
			settle(time.Minute)
			r.sets.unpin(p.CID, "")
			r.sets.unpin(p.CID, "second")
		}, ""},
		{"unpinned and pinned again", func(r *rig, p pinset.Pin) {
			r.sets.pin(p)
			settle(time.Minute)
			r.sets.unpin(p.CID, "")
			r.sets.pin(p)
		}, "recursive ours"},
		{"the owner's direct pin is enough for a direct one", func(r *rig, p pinset.Pin) {
			r.ownerPins(p.CID, pinset.Direct, "mine")
			p.Mode = pinset.Direct
			r.sets.pin(p)
		}, "direct mine"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t)
				r.cfg.GracePeriod = anHour
				r.start()
				defer r.stop()
				tc.do(r, pinAt(testCID(1), "ours"))
				settle(4 * time.Hour)
				want := strings.Replace(tc.want, "ours", r.PinName("ours"), 1)
				r.wantPinned(testCID(1), want)
				if want != "" {
					r.wantStatus(testCID(1), pinset.StatusPinned)
				}
			})
		})
	}
}

func TestPinNameIsCutToKubosLimit(t *testing.T) {
	m := ledger.PinPrefix(testMark)
	for _, tc := range []struct{ name, in, want string }{
		{"short", "holiday", "pinfold:" + testMark + " holiday"},
		{"empty", "", "pinfold:" + testMark + " "},
		{"just fits", strings.Repeat("x", 230), "pinfold:" + testMark + " " + strings.Repeat("x", 230)},
		{"cut", strings.Repeat("x", 300), "pinfold:" + testMark + " " + strings.Repeat("x", 230)},
		{"cut before a rune", strings.Repeat("x", 229) + "é", "pinfold:" + testMark + " " + strings.Repeat("x", 229)},
		{"cut before a long rune", strings.Repeat("x", 227) + "𝄞x", "pinfold:" + testMark + " " + strings.Repeat("x", 227)},
		{"not UTF-8", "a\xffb", "pinfold:" + testMark + " ab"},
	} {
		got := m.PinName(tc.in)
		if got != tc.want || len(got) > 255 || !utf8.ValidString(got) {
			t.Errorf("%s: name(%q) = %q (%d bytes), want %q", tc.name, tc.in, got, len(got), tc.want)
		}
	}

	if len(fmt.Sprint(m.PinName(""))) != 25 || m.Matches("pinfold:somebodyelse1234 x") {
		t.Error("the mark of another daemon is taken for ours")
	}
}

// Without a grace period, a copy is unpinned as soon as others hold it. Also in this
// case, the tracker first checks that the node's owner has not pinned the CID.
func TestPinTakenOverByTheOwnerIsLeftAloneWithoutGrace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newOwnedRig(t, self, other)
		r.cfg.GracePeriod = func() time.Duration { return 0 }
		r.start()
		defer r.stop()

		c := testCID(1)
		r.sets.pin(pinAt(c, "ours", self))
		settle(time.Minute)
		r.sets.pin(pinAt(c, "ours", other))
		settle(10 * time.Minute)
		r.ownerPins(c, pinset.Recursive, "mine")
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		settle(3 * time.Hour)
		r.wantPinned(c, "recursive mine")
		r.wantStatus(c, pinset.StatusRemote)
	})
}

// Measuring a DAG can take an hour. In this time, the owner or a member of the cluster
// may pin the same CID.
func TestCopyPinnedAgainDuringMeasurementStays(t *testing.T) {
	for _, tc := range []struct {
		by   string
		pin  func(*rig, cid.Cid)
		want string
	}{
		{"the node's owner", func(r *rig, c cid.Cid) { r.ownerPins(c, pinset.Recursive, "mine") }, "recursive mine"},
		{"the cluster", func(r *rig, c cid.Cid) { r.sets.pin(pinAt(c, "again")) }, "recursive " + ledger.PinPrefix(testMark).PinName("ours")},
	} {
		t.Run(tc.by, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t).start()
				c := testCID(1)
				r.sets.pin(pinAt(c, "ours"))
				settle(time.Second)
				r.kill() // the crash has undone the record of the copy and its size
				r.sets.unpin(c, "")
				r.node.Break(ipfsclienttest.Faults{Before: func(_ context.Context, call ipfsclienttest.Call) error {
					if call.Op == ipfsclienttest.OpDAGSize {
						time.Sleep(30 * time.Minute)
					}
					return nil
				}})

				r.start()
				defer r.stop()
				settle(time.Minute)
				tc.pin(r, c)
				settle(3 * time.Hour)
				r.wantPinned(c, tc.want)
				if n := r.node.Calls(ipfsclienttest.OpUnpin); n != 0 {
					t.Errorf("unpinned %d times", n)
				}
			})
		})
	}
}

// slowStore calls a function before each sync.
type slowStore struct {
	ds.Batching
	before atomic.Pointer[func()]
}

func (s *slowStore) Sync(ctx context.Context, at ds.Key) error {
	if before := s.before.Load(); before != nil {
		(*before)()
	}
	return s.Batching.Sync(ctx, at)
}

// The tracker writes to the ledger between its check of the pin and the unpin request. If
// that takes long, the owner may pin the same CID in the meantime.
func TestOwnersPinDuringOurUnpinStays(t *testing.T) {
	for when := range int32(3) { // one of them is the write before unpinning
		t.Run(fmt.Sprint("sync ", when+1), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newOwnedRig(t)
				store := &slowStore{Batching: mapStore()}
				r.store = store
				r.start()
				defer r.stop()

				c := testCID(1)
				r.sets.pin(pinAt(c, "ours"))
				settle(time.Hour + time.Second) // at a time when no one else reads the ledger, because waiting for its lock would stop virtual time
				var syncs atomic.Int32
				owner := func() {
					if syncs.Add(1) == when+1 {
						time.Sleep(2 * time.Second)
						r.ownerPins(c, pinset.Recursive, "mine")
					}
				}

				store.before.Store(&owner)
				r.sets.unpin(c, "")
				settle(3 * time.Hour)
				r.wantPinned(c, "recursive mine")
			})
		})
	}
}

// The owner pins the same CID while the tracker fetches it, and both end at the same moment.
// Then the item exceeds the disk quota.
func TestOwnersPinStaysWhenFetchedItemIsTooLarge(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		var lent atomic.Uint64
		lent.Store(gb)
		r.cfg.Lent = lent.Load
		r.node = r.world.Node()
		c := testCID(1)
		r.node.Break(ipfsclienttest.Faults{After: func(_ context.Context, call ipfsclienttest.Call) error {
			if call.Op == ipfsclienttest.OpPin && lent.Swap(1) == gb {
				r.ownerPins(c, pinset.Recursive, "mine")
			}
			return nil
		}})

		r.start()
		defer r.stop()
		r.sets.pin(pinAt(c, "ours"))
		settle(time.Hour)
		r.wantPinned(c, "recursive mine")
	})
}

// A copy is unpinned even if the node takes long to report its free disk space.
func TestSlowDiskStatisticsDoNotBlockUnpinning(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.sets.pin(pinAt(c, "ours"))
		settle(77 * time.Second) // at a time when the free disk space is not up to date
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(20*time.Second), ipfsclienttest.OpRepoStat)})
		r.sets.unpin(c, "")
		settle(time.Minute)
		r.wantPinned(c, "")
	})
}

// Members can leave the cluster while the tracker asks the node about a copy that they
// hold. In this case, the copy stays.
func TestCopyStaysIfHoldersLeaveBeforeUnpin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.cfg.GracePeriod = func() time.Duration { return 0 }
		r.start()
		defer r.stop()

		c := testCID(1)
		r.sets.pin(pinAt(c, "ours", self))
		settle(time.Minute)
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(20*time.Second), ipfsclienttest.OpPinOf)})
		r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
		r.sets.pin(pinAt(c, "ours", other))
		settle(10 * time.Second)
		r.sets.setMembers(self)
		settle(time.Hour)
		if n := r.node.Calls(ipfsclienttest.OpUnpin); n != 0 {
			t.Errorf("unpinned %d times", n)
		}
	})
}
