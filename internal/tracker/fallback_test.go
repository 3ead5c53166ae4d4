package tracker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// fallbackRig has one item, which the node's owner has pinned too.
type fallbackRig struct {
	*rig
	item pinset.Pin
}

const (
	twoResyncs    = 2 * time.Minute
	fallbackTrash = time.Hour
	tooLittle     = 1 // lent bytes
)

var ownersCID = cid.NewCidV0(testCID(1).Hash())

// wrappingNode finds a simulated DAG through its wrapper. The fake alone sees no link between them.
type wrappingNode struct{ *ipfsclienttest.Fake }

func (n wrappingNode) DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error) {
	if size, err := n.Fake.DAGSize(ctx, c, mode); err == nil {
		return size, nil
	}
	return n.Fake.DAGSize(ctx, ledger.PinPrefix(testMark).Wrapper(c, ledger.DepthOf(mode)), mode)
}

func newFallbackRig(t *testing.T, item pinset.Pin, owners pinset.Mode, lent uint64) fallbackRig {
	r := fallbackRig{newRig(t, self, "bob"), item}
	r.cfg.Lent = func() uint64 { return lent }
	r.cfg.ResyncInterval = time.Minute
	r.cfg.TrashPeriod = func() time.Duration { return fallbackTrash }
	r.deps = func(d *Deps) { d.Node = wrappingNode{r.node} }
	r.start()
	t.Cleanup(func() { r.stop() })

	r.ownerPins(item.CID, owners, "mine")
	r.sets.pin(item)
	return r
}

func (r fallbackRig) addFallback() {
	r.t.Helper()
	if err := r.AddFallback(r.t.Context(), r.item.CID); err != nil {
		r.t.Fatal(err)
	}
}

func (r fallbackRig) wrapper() cid.Cid {
	return ledger.PinPrefix(testMark).Wrapper(r.item.CID, ledger.DepthOf(r.item.Mode))
}

// wantPins lets the tracker work, and then checks all pins of the node.
func (r fallbackRig) wantPins(want ...string) {
	r.t.Helper()
	settle(twoResyncs)

	var got []string
	for p, err := range r.node.Pins(r.t.Context()) {
		switch {
		case err != nil:
			r.t.Fatal(err)
		case p.CID != r.item.CID:
			got = append(got, "fallback")
		case p.Name == "mine":
			got = append(got, "owner")
		default:
			got = append(got, "pinfold")
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.t.Fatalf("pins on the node = %q, want %q", got, want)
	}
	if unlisted, err := r.UnlistedPins(r.t.Context()); len(unlisted) > 0 || err != nil {
		r.t.Errorf("unlisted pins = %v, %v", unlisted, err)
	}
}

func (r fallbackRig) wantUsesSpace(want bool) {
	r.t.Helper()
	if used, _ := r.account.Used(); used > 0 != want {
		r.t.Errorf("used bytes = %d, want some: %t", used, want)
	}
}

func TestFallbackOutlivesTheOwnersPin(t *testing.T) {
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
			keptBy string
		}{
			{"holder", self, gb, "pinfold"},
			{"full holder", self, tooLittle, "fallback"},
			{"no holder", "bob", tooLittle, "fallback"},
		} {
			t.Run(data.name+"/"+tc.name, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					item := pinAt(data.cid, "x", tc.holder)
					item.Mode = data.item
					r := newFallbackRig(t, item, data.owners, tc.lent)
					r.addFallback()
					r.wantPinned(r.wrapper(), "recursive "+r.PinName("x"))
					r.kill()
					r.start()
					r.wantPins("fallback", "owner")
					r.wantStatus(item.CID, pinset.StatusPinned)
					r.wantUsesSpace(false)

					r.node.Forget(item.CID)
					r.wantPins(tc.keptBy)
					r.kill()
					r.start()
					r.wantPins(tc.keptBy)
					r.wantStatus(item.CID, pinset.StatusPinned)
					r.wantUsesSpace(true)

					r.sets.unpin(item.CID, "")
					r.wantPins(tc.keptBy)
					settle(fallbackTrash)
					r.wantPins()
				})
			})
		}
	}
}

func TestFallbackEvents(t *testing.T) {
	for name, test := range map[string]func(fallbackRig){
		"ends with the item": func(r fallbackRig) {
			r.sets.unpin(ownersCID, "")
			r.wantPins("owner")
		},
		"goes through the trash if the owner's pin went unnoticed": func(r fallbackRig) {
			r.kill()
			r.node.Forget(ownersCID)
			r.sets.unpin(ownersCID, "")
			r.start()
			r.wantPins("fallback")
			settle(fallbackTrash)
			r.wantPins()
		},
		"ends when the owner hands the pin over": func(r fallbackRig) {
			if err := r.Adopt(r.t.Context(), ownersCID); err != nil {
				r.t.Fatal(err)
			}
			r.wantPins("pinfold")
		},
		"ends when others confirm the minimum": func(r fallbackRig) {
			r.sets.set(func() { r.sets.confirms = func(cid.Cid, peer.ID) (bool, error) { return false, nil } })
			r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
			r.wantPins("fallback", "owner")
			r.sets.set(func() { r.sets.confirms = nil })
			r.wantPins("owner")
		},
		"stays if the minimum includes this copy": func(r fallbackRig) {
			r.sets.pin(pinAt(ownersCID, "x", self, "bob"))
			r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
			r.wantPins("fallback", "owner")
		},
		"gets the grace period if it is the copy": func(r fallbackRig) {
			r.sets.pin(pinAt(ownersCID, "x", "bob"))
			r.node.Forget(ownersCID)
			r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
			r.wantPins("fallback")
			settle(r.cfg.GracePeriod())
			r.wantPins()
		},
		"returns if somebody removes it": func(r fallbackRig) {
			r.node.Forget(r.wrapper())
			r.wantPins("fallback", "owner")
		},
		"costs space only while the owner's pin is too small": func(r fallbackRig) {
			r.node.Forget(ownersCID)
			r.ownerPins(ownersCID, pinset.Direct, "mine")
			r.wantPins("fallback", "owner")
			r.wantUsesSpace(true)
			r.ownerPins(ownersCID, pinset.Recursive, "mine")
			r.wantPins("fallback", "owner")
			r.wantUsesSpace(false)
		},
		"stays if the pinset is lost": func(r fallbackRig) {
			r.stop()
			r.sets = newSets(self, "bob")
			r.start()
			settle(fallbackTrash)
			r.wantPins("fallback", "owner")
		},
		"stays after leaving until others have the data": func(r fallbackRig) {
			r.stop()
			r.leave()
			r.wantPins("fallback", "owner")
			r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
			r.leave()
			r.wantPins("owner")
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				item := pinAt(ownersCID, "x")
				item.Replication = pinset.Replication{Min: 1, Max: 2}
				r := newFallbackRig(t, item, pinset.Recursive, gb)
				r.wantPins("owner")
				r.addFallback()
				r.wantPins("fallback", "owner")
				test(r)
			})
		})
	}
}

func (r fallbackRig) leave() {
	r.t.Helper()
	if _, err := r.PreviewLeave(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	if _, err := r.Leave(r.t.Context(), false); err != nil {
		r.t.Fatal(err)
	}
}

func TestDamagedFallbackIsNoCopyButStays(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFallbackRig(t, pinAt(ownersCID, "x", self), pinset.Recursive, tooLittle)
		r.addFallback()
		r.node.Lose(r.wrapper())
		r.node.Forget(ownersCID)

		r.wantPins("fallback")
		if len(r.exceptions()) != 1 {
			t.Errorf("the report claims the copy: %+v", r.status(ownersCID))
		}
	})
}

func TestFallbackGrowsWithItsPin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		item := pinAt(ownersCID, "x", self)
		item.Mode = pinset.Direct
		r := newFallbackRig(t, item, pinset.Recursive, gb)
		r.addFallback()

		r.item.Mode = pinset.Recursive
		r.sets.pin(r.item)
		r.addFallback()
		r.wantPinned(r.wrapper(), "recursive "+r.PinName("x"))

		r.sets.unpin(ownersCID, "")
		r.wantPins("owner")
	})
}

func TestFallbackSurvivesKillsAtEachStep(t *testing.T) {
	for _, op := range []ipfsclienttest.Op{ipfsclienttest.OpPin, ipfsclienttest.OpUnpin} {
		fail := func(_ context.Context, c ipfsclienttest.Call) error {
			if c.Op == op {
				return errors.New("interrupted")
			}
			return nil
		}
		for when, faults := range map[string]ipfsclienttest.Faults{"before": {Before: fail}, "after": {After: fail}} {
			t.Run(fmt.Sprint(when, " ", op), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					r := newFallbackRig(t, pinAt(ownersCID, "x", self), pinset.Recursive, gb)
					restart := func() {
						r.kill()
						r.node.Break(ipfsclienttest.Faults{})
						r.start()
					}

					r.node.Break(faults)
					if err := r.AddFallback(t.Context(), ownersCID); (err != nil) != (op == ipfsclienttest.OpPin) {
						t.Errorf("AddFallback = %v", err)
					}
					restart()
					r.wantPins("fallback", "owner")

					r.node.Break(faults)
					r.node.Forget(ownersCID)
					settle(r.cfg.ResyncInterval)
					if r.pinned(ownersCID)+r.pinned(r.wrapper()) == "" {
						t.Error("the data has no pin")
					}
					restart()
					r.wantPins("pinfold")
				})
			})
		}
	}
}

func TestFallbackNoticesThatTheOwnersPinHasGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFallbackRig(t, pinAt(ownersCID, "x", self), pinset.Recursive, tooLittle)
		r.wantPins("owner")
		if err := r.node.Unpin(t.Context(), ownersCID, pinset.Recursive); err != nil {
			t.Fatal(err)
		}

		if r.AddFallback(t.Context(), ownersCID) == nil {
			t.Error("AddFallback succeeds, although nothing pins the data")
		}
		if l, _ := r.Local(t.Context(), ownersCID); l.Status == pinset.StatusPinned {
			t.Errorf("the copy still counts: %+v", l)
		}
	})
}
