package tracker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// besideRig has one item on a node with an owner.
type besideRig struct {
	*rig
	item       pinset.Pin
	othersKeep *atomic.Bool // whether another member has the item in its trash
}

const (
	twoResyncs  = 2 * time.Minute
	besideTrash = time.Hour
	tooLittle   = 1 // lent bytes
)

var ownersCID = cid.NewCidV0(testCID(1).Hash())

func newBesideRig(t *testing.T, item pinset.Pin, lent uint64) besideRig {
	r := besideRig{newOwnedRig(t, self, "bob"), item, new(atomic.Bool)}
	r.cfg.Lent = func() uint64 { return lent }
	r.cfg.ResyncInterval = time.Minute
	r.cfg.KeepsUnpinned = true
	r.cfg.TrashPeriod = func() time.Duration { return besideTrash }
	r.cfg.TrashKeepers = func(context.Context, cid.Cid) []peer.ID {
		return map[bool][]peer.ID{true: {"bob"}}[r.othersKeep.Load()]
	}
	t.Cleanup(func() { r.stop() })
	return r
}

// pinBoth lets the node's owner pin the item, and then ask the cluster for it.
func (r besideRig) pinBoth(owners pinset.Mode) {
	r.start()
	r.ownerPins(r.item.CID, owners, "mine")
	r.sets.pin(r.item)
	r.Hold(r.t.Context(), r.item.CID)
}

func (r besideRig) wrapper() cid.Cid {
	return ledger.PinPrefix(testMark).Wrapper(r.item.CID, ledger.DepthOf(r.item.Mode))
}

func (r besideRig) pins() (got []string) {
	r.t.Helper()
	for p, err := range r.node.Pins(r.t.Context()) {
		_, isWrapper := wrapper.Parse(p.CID)
		switch {
		case err != nil:
			r.t.Fatal(err)
		case isWrapper:
			got = append(got, "wrapper")
		case ledger.PinPrefix(testMark).Matches(p.Name):
			got = append(got, "plain")
		default:
			got = append(got, "owner")
		}
	}
	slices.Sort(got)
	return got
}

// wantPins lets the tracker work, and then checks all pins of the node.
func (r besideRig) wantPins(want ...string) {
	r.t.Helper()
	settle(twoResyncs)
	if got := r.pins(); !slices.Equal(got, want) {
		r.t.Fatalf("pins on the node = %q, want %q", got, want)
	}
	if unlisted, err := r.UnlistedPins(r.t.Context()); len(unlisted) > 0 || err != nil {
		r.t.Errorf("unlisted pins = %v, %v", unlisted, err)
	}
}

func (r besideRig) wantUsesSpace(want bool) {
	r.t.Helper()
	if used, _ := r.account.Used(); used > 0 != want {
		r.t.Errorf("used bytes = %d, want some: %t", used, want)
	}
}

func (r besideRig) wantWarning(want bool) {
	r.t.Helper()
	if slices.ContainsFunc(r.Health(), func(f health.Finding) bool { return f.Code == "unpinned-but-kept" }) != want {
		r.t.Errorf("health = %+v, want the warning about kept data: %t", r.Health(), want)
	}
}

func (r besideRig) letOthersHold() { r.sets.cover(func(pinset.Pin, peer.ID) bool { return true }) }

func (r besideRig) leave() {
	r.t.Helper()
	if _, err := r.PreviewLeave(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	if _, err := r.Leave(r.t.Context(), false); err != nil {
		r.t.Fatal(err)
	}
}

// spareItem may have a copy on both members, and needs one.
func spareItem() pinset.Pin {
	item := pinAt(ownersCID, "x")
	item.Replication = pinset.Replication{Min: 1, Max: 2}
	return item
}

// A copy counts only under the wrapper. Otherwise the Pinning Service would say "pinned" while only the owner's
// pin holds the data.
func TestWrapperOutlivesTheOwnersPin(t *testing.T) {
	for _, data := range []struct {
		name         string
		cid          cid.Cid
		item, owners pinset.Mode
	}{
		{"recursive", ownersCID, pinset.Recursive, pinset.Recursive},
		{"direct", ownersCID, pinset.Direct, pinset.Direct},
		{"direct beside recursive", ownersCID, pinset.Direct, pinset.Recursive},
		{"direct and raw", cid.NewCidV1(cid.Raw, ownersCID.Hash()), pinset.Direct, pinset.Direct},
	} {
		for _, tc := range []struct {
			name   string
			holder peer.ID
			lent   uint64
		}{
			{"holder", self, gb},
			{"full holder", self, tooLittle},
			{"no holder", "bob", tooLittle},
		} {
			t.Run(data.name+"/"+tc.name, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					item := pinAt(data.cid, "x", tc.holder)
					item.Mode = data.item
					r := newBesideRig(t, item, tc.lent)
					r.pinBoth(data.owners)
					r.wantPinned(r.wrapper(), "recursive "+r.PinName("x"))
					r.kill()
					r.start()
					r.wantPins("owner", "wrapper")
					r.wantStatus(item.CID, pinset.StatusPinned)
					r.wantUsesSpace(false)

					r.node.Forget(item.CID)
					r.wantPins("wrapper")
					r.kill()
					r.start()
					r.wantPins("wrapper")
					r.wantStatus(item.CID, pinset.StatusPinned)
					r.wantUsesSpace(true)
					r.wantWarning(tc.lent == tooLittle)

					r.sets.unpin(item.CID, "")
					r.wantPins("wrapper")
					settle(besideTrash)
					r.wantPins()
				})
			})
		}
	}
}

func TestWrapperBesideTheOwnersPin(t *testing.T) {
	for name, test := range map[string]func(besideRig){
		"goes through the trash": func(r besideRig) {
			r.sets.unpin(ownersCID, "")
			r.wantPins("owner", "wrapper")
			settle(besideTrash)
			r.wantPins("owner")
			r.wantUsesSpace(false)
		},
		"does so if the owner's pin went unnoticed": func(r besideRig) {
			r.kill()
			r.node.Forget(ownersCID)
			r.sets.unpin(ownersCID, "")
			r.start()
			r.wantPins("wrapper")
			settle(besideTrash)
			r.wantPins()
		},
		"replaces a pin that the owner hands over": func(r besideRig) {
			if err := r.Adopt(r.t.Context(), ownersCID); err != nil {
				r.t.Fatal(err)
			}
			r.wantPins("wrapper")
			r.wantUsesSpace(true)
		},
		"stays although others hold the data": func(r besideRig) {
			r.letOthersHold()
			r.wantPins("owner", "wrapper")
			r.node.Forget(ownersCID)
			r.wantPins("wrapper")
		},
		"returns if somebody removes it": func(r besideRig) {
			r.node.Forget(r.wrapper())
			r.wantPins("owner", "wrapper")
		},
		"costs space only while the owner's pin is too small": func(r besideRig) {
			r.node.Forget(ownersCID)
			r.ownerPins(ownersCID, pinset.Direct, "mine")
			r.wantPins("owner", "wrapper")
			r.wantUsesSpace(true)
			r.ownerPins(ownersCID, pinset.Recursive, "mine")
			r.scheduler.Check(pinset.V1(ownersCID))
			r.wantPins("owner", "wrapper")
			r.wantUsesSpace(false)
		},
		"stays if the pinset is lost": func(r besideRig) {
			r.stop()
			r.sets = newSets(self, "bob")
			r.start()
			settle(besideTrash)
			r.wantPins("owner", "wrapper")
		},
		"stays after leaving until others have the data": func(r besideRig) {
			r.stop()
			r.leave()
			r.wantPins("owner", "wrapper")
			r.letOthersHold()
			r.leave()
			r.wantPins("owner")
		},
		"needs no command after a move to a repository without names": func(r besideRig) {
			r.stop()
			r.node = r.world.NodeWith(ipfsclienttest.Config{HasOwner: true})
			r.cfg.NodeID = r.node.ID().String()
			r.ownerPins(ownersCID, pinset.Recursive, "")
			r.ownerPins(r.wrapper(), pinset.Recursive, "")
			r.start()
			r.wantPins("owner", "wrapper")
			r.wantStatus(ownersCID, pinset.StatusPinned)

			r.sets.unpin(ownersCID, "")
			settle(besideTrash)
			r.wantPins("owner")
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newBesideRig(t, spareItem(), gb)
				r.start()
				r.ownerPins(ownersCID, pinset.Recursive, "mine")
				r.sets.pin(r.item)
				r.wantPins("owner", "wrapper")
				test(r)
			})
		})
	}
}

func TestInheritedCopyThatDoesNotFitGoesOnceOthersHaveIt(t *testing.T) {
	for name, test := range map[string]func(besideRig){
		"pinned": func(r besideRig) {
			r.sets.set(func() { r.sets.confirms = func(cid.Cid, peer.ID) (bool, error) { return false, nil } })
			r.letOthersHold()
			r.wantPins("wrapper")
			r.sets.set(func() { r.sets.confirms = nil })
		},
		"in the trash": func(r besideRig) {
			r.sets.unpin(ownersCID, "")
			r.wantPins("wrapper")
			r.sets.set(func() { r.sets.guests = []peer.ID{"bob"} })
			r.othersKeep.Store(true)
			r.wantPins("wrapper")
			r.wantWarning(true)
			r.sets.set(func() { r.sets.guests = nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newBesideRig(t, pinAt(ownersCID, "x", "bob"), tooLittle)
				r.pinBoth(pinset.Recursive)
				r.node.Forget(ownersCID)
				r.wantPins("wrapper")
				alarm := healthtest.Raised(t, "unpinned-but-kept", r.Health())

				test(r)
				r.wantPins()
				alarm.Ended(r.Health())
			})
		})
	}
}

func TestTrashIsConfirmedOnlyIfItStays(t *testing.T) {
	for name, tc := range map[string]struct {
		before func(besideRig)
		want   bool
	}{
		"an ordinary copy": {func(besideRig) {}, true},
		"a block is lost":  {func(r besideRig) { r.node.Lose(ownersCID) }, false},
		"it may be given up itself": {func(r besideRig) {
			r.ownerPins(ownersCID, pinset.Recursive, "mine")
			r.scheduler.Check(pinset.V1(ownersCID))
			settle(time.Second)
			r.node.Forget(ownersCID)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newBesideRig(t, newPin(ownersCID), gb)
				r.sets.setMembers(self)
				r.start()
				r.sets.pin(r.item)
				settle(time.Minute)
				if kept, _ := r.KeptInTrash(t.Context(), ownersCID); kept {
					t.Error("a copy that is still pinned is confirmed as trash")
				}

				tc.before(r)
				r.sets.unpin(ownersCID, "")
				settle(twoResyncs)
				if kept, err := r.KeptInTrash(t.Context(), ownersCID); kept != tc.want {
					t.Fatalf("KeptInTrash = %t, %v, want %t", kept, err, tc.want)
				}

				r.DeleteFreshTrash(t.Context())
				if tc.want {
					r.wantPins("wrapper")
				}
			})
		})
	}
}

func TestBothVersionsOfACIDShareOneCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		other := pinset.V1(ownersCID)
		r := newBesideRig(t, pinAt(ownersCID, "x", self), gb)
		r.pinBoth(pinset.Recursive)
		r.ownerPins(other, pinset.Recursive, "mine")
		if err := r.Adopt(t.Context(), other); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("Adopt of the other version = %v, want a conflict", err)
		}
		r.wantPins("owner", "owner", "wrapper")

		r.ownerPins(ledger.PinPrefix(testMark).Wrapper(other, ledger.WholeDAG), pinset.Recursive, r.PinName("added"))
		if err := r.bringIn(t.Context(), other, r.PinName("added"), 1024); err != nil {
			t.Fatal(err)
		}
		r.wantPins("owner", "owner", "wrapper")
		r.wantPinned(r.wrapper(), "recursive "+r.PinName("x"))
	})
}

// In format 3, the wrapper of a direct pin was that of the block's raw CID.
func TestRawWrapperOfADirectPinIsReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		item := pinAt(ownersCID, "x", self)
		item.Mode = pinset.Direct
		r := newBesideRig(t, item, gb)
		r.pinBoth(pinset.Direct)
		r.stop()
		r.node.Forget(r.wrapper())
		r.ownerPins(ledger.PinPrefix(testMark).Wrapper(pinset.BlockCID(ownersCID), ledger.WholeDAG), pinset.Recursive, r.PinName("x"))

		r.start()
		r.wantPins("owner", "wrapper")
		r.wantPinned(r.wrapper(), "recursive "+r.PinName("x"))
	})
}

func TestDamagedWrapperIsNoCopyButStays(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newBesideRig(t, pinAt(ownersCID, "x", self), gb)
		r.pinBoth(pinset.Recursive)
		r.world.SimulatedDAG = sized(1024, func(cid.Cid) bool { return true })
		r.node.Lose(ownersCID)
		r.node.Forget(ownersCID)

		r.wantPins("wrapper")
		if len(r.exceptions()) != 1 {
			t.Errorf("the report claims the copy: %+v", r.status(ownersCID))
		}
	})
}

func TestWrapperGrowsWithItsPin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		item := pinAt(ownersCID, "x", self)
		item.Mode = pinset.Direct
		r := newBesideRig(t, item, gb)
		r.pinBoth(pinset.Recursive)

		r.item.Mode = pinset.Recursive
		r.sets.pin(r.item)
		settle(time.Second)
		r.wantPinned(r.wrapper(), "recursive "+r.PinName("x"))

		r.sets.unpin(ownersCID, "")
		settle(besideTrash)
		r.wantPins("owner")
	})
}

func TestHoldAnswersWhileTheNodeHangsAndActsLater(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newBesideRig(t, pinAt(ownersCID, "x", "bob"), gb)
		r.start()
		r.ownerPins(ownersCID, pinset.Recursive, "mine")
		r.sets.pin(r.item)
		r.wantPins("owner")

		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.Slow(time.Hour)})
		began := time.Now()
		r.Hold(t.Context(), ownersCID)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("Hold took %v", took)
		}

		settle(5 * time.Minute)
		r.node.Break(ipfsclienttest.Faults{})
		r.wantPins("owner", "wrapper")
	})
}

// interruptions yields each way in which a change of the node's pins can fail.
func interruptions(yield func(string, ipfsclienttest.Faults) bool) {
	for _, op := range []ipfsclienttest.Op{ipfsclienttest.OpPin, ipfsclienttest.OpUnpin} {
		fail := ipfsclienttest.On(ipfsclienttest.Fail(errors.New("interrupted")), op)
		if !yield(fmt.Sprint("before ", op), ipfsclienttest.Faults{Before: fail}) || !yield(fmt.Sprint("after ", op), ipfsclienttest.Faults{After: fail}) {
			return
		}
	}
}

func TestPlainPinsAreConvertedDespiteKills(t *testing.T) {
	for _, tc := range []struct {
		name   string
		before func(besideRig)
		want   []string
	}{
		{"pinfold's", func(r besideRig) { r.sets.pin(r.item) }, []string{"wrapper"}},
		{"in the trash", func(r besideRig) {
			r.sets.pin(r.item)
			settle(time.Minute)
			r.sets.unpin(ownersCID, "")
		}, []string{"wrapper"}},
		{"the owner's", func(r besideRig) {
			r.ownerPins(ownersCID, pinset.Recursive, "mine")
			r.sets.pin(r.item)
		}, []string{"owner", "wrapper"}},
	} {
		for when, faults := range interruptions {
			t.Run(tc.name+"/"+when, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					r := newBesideRig(t, pinAt(ownersCID, "x", self), gb)
					r.node.SetOwner(false)
					r.start()
					tc.before(r)
					settle(time.Minute)
					r.stop()

					r.node.SetOwner(true)
					r.node.Break(faults)
					r.start()
					settle(time.Second)
					r.kill()
					r.node.Break(ipfsclienttest.Faults{})
					if len(r.pins()) == 0 {
						t.Fatal("the data has no pin")
					}

					r.start()
					r.wantPins(tc.want...)
					if missing := r.exceptions(); len(missing) > 0 {
						t.Errorf("the report lacks %v", missing)
					}
				})
			})
		}
	}
}

func TestCopiesCountThroughoutAConversion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newBesideRig(t, pinset.Pin{}, gb)
		r.node.SetOwner(false)
		r.start()
		var cids []cid.Cid
		for n := range uint64(6) {
			cids = append(cids, testCID(n))
			if n%2 == 0 {
				r.ownerPins(testCID(n), pinset.Recursive, "mine")
			}
			r.sets.pin(pinAt(testCID(n), "x", self))
		}
		settle(time.Minute)
		r.stop()

		r.node.SetOwner(true)
		slow := ipfsclienttest.On(ipfsclienttest.Slow(700*time.Millisecond), ipfsclienttest.OpUnpin, ipfsclienttest.OpPins)
		r.node.Break(ipfsclienttest.Faults{After: slow, Before: ipfsclienttest.On(ipfsclienttest.Slow(20300*time.Millisecond), ipfsclienttest.OpPin)})
		r.start()
		for range 200 {
			settle(time.Second)
			if kept, err := r.Kept(t.Context(), cids); len(kept) != len(cids) || len(r.exceptions()) > 0 {
				t.Fatalf("%d of %d copies are confirmed, and the report lacks %v: %v", len(kept), len(cids), r.exceptions(), err)
			}
		}
		r.wantPins("owner", "owner", "owner", "wrapper", "wrapper", "wrapper", "wrapper", "wrapper", "wrapper")
	})
}

func TestDedicatedNodeGoesByTheLedgerAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newBesideRig(t, pinAt(ownersCID, "x", self), gb)
		r.node.SetOwner(false)
		r.cfg.Dedicated = true
		r.start()
		r.ownerPins(ownersCID, pinset.Recursive, "")
		r.sets.pin(r.item)
		r.wantPins("owner")
		r.wantUsesSpace(false)

		changes := r.node.Calls(ipfsclienttest.OpPin)
		r.wantTakeOver(ownersCID, pinset.TakeOverOptions{}, pinset.PinTaken, "")
		r.kill()
		r.start()
		r.wantPins("owner")
		r.wantUsesSpace(true)
		r.wantTakeOver(ownersCID, pinset.TakeOverOptions{}, pinset.PinOurs, "")
		if n := r.node.Calls(ipfsclienttest.OpPin) + r.node.Calls(ipfsclienttest.OpUnpin) - changes; n > 0 {
			t.Errorf("the take-over has changed pins %d times", n)
		}

		r.sets.unpin(ownersCID, "")
		r.sets.pin(pinAt(testCID(2), "y", self))
		settle(besideTrash)
		r.wantPins("plain")
	})
}
