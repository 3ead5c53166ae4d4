package tracker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// leaveTest is a node with pins of its owner and of two clusters. The peer leaves the
// first cluster and belongs to the second one from then on.
type leaveTest struct {
	left, stays *rig
	want        map[cid.Cid]string // expected pins at the end
}

func newLeaveHome(t *testing.T) *leaveTest {
	h := &leaveTest{want: map[cid.Cid]string{}}
	h.left = newRig(t, self, other)
	h.stays = newRig(t)
	h.left.node = h.left.world.Node()
	h.stays.node = h.left.node
	h.stays.store = h.left.store
	h.stays.cfg.Cluster = "stays"
	r := h.left
	ours := "recursive " + ledger.PinPrefix(testMark).PinName("ours")
	both := func(n uint64) cid.Cid {
		c := testCID(n)
		r.sets.pin(pinAt(c, "ours", self, other))
		return c
	}

	r.ownerPins(testCID(0), pinset.Recursive, "mine") // not pinned in any cluster
	h.want[testCID(0)] = "recursive mine"
	r.ownerPins(testCID(1), pinset.Recursive, "mine") // the cluster relies on the owner's pin
	h.want[both(1)] = "recursive mine"
	r.start()
	covered := both(2)     // another member holds it, so it is unpinned
	h.want[both(3)] = ours // no other member has reported that it holds this one
	h.want[both(4)] = ours // another member holds it, but the remaining cluster needs it
	h.want[both(5)] = "recursive mine"
	gone := both(6)
	settle(time.Minute)
	r.ownerPins(testCID(5), pinset.Recursive, "mine") // the owner replaces pinfold's pin
	r.stop()
	h.stays.sets.pin(pinAt(testCID(4), "ours"), pinAt(testCID(7), "ours"))
	h.want[testCID(7)] = ours // pinned only in the remaining cluster
	h.stays.start()
	settle(time.Minute)
	h.stays.stop()
	r.sets.unpin(gone, "") // unpinned after the tracker has stopped
	r.sets.setMembers(other)
	r.sets.coveredEarlier = map[cid.Cid]bool{covered: true, testCID(1): true, testCID(4): true, testCID(5): true}
	return h
}

// leave leaves the cluster as a daemon does.
func (h *leaveTest) leave() (pinset.LeaveResult, error) {
	tr, err := New(context.Background(), h.left.cfg, h.left.allDeps())
	if err != nil {
		return pinset.LeaveResult{}, err
	}
	if _, err := tr.PreviewLeave(context.Background()); err != nil { // collects the confirmations
		return pinset.LeaveResult{}, err
	}
	return tr.Leave(context.Background(), false)
}

func (h *leaveTest) checkPins(t *testing.T, when string) {
	t.Helper()
	for n := range uint64(8) {
		if got := h.left.pinned(testCID(n)); got != h.want[testCID(n)] {
			t.Errorf("%s: pin %d is %q, want %q", when, n, got, h.want[testCID(n)])
		}
	}
}

func (h *leaveTest) check(t *testing.T, when string) {
	t.Helper()
	h.checkPins(t, when)
	kept := 0
	for it, err := range h.entries() {
		kept++
		if err != nil || it.CID != testCID(3) || it.Entry.UsedBytes() == 0 {
			t.Errorf("%s: the ledger has %s %+v, %v", when, it.CID, it.Entry, err)
		}
	}
	if kept != 1 {
		t.Errorf("%s: %d entries are left, want that of what nobody else holds", when, kept)
	}
}

// Leaving a cluster removes pinfold's pins that other members hold and that no other
// cluster needs. It does not change the owner's pins.
func TestLeavingUnpinsWhatOthersHold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newLeaveHome(t)
		w, err := h.leave()
		one := pinset.Amount{Copies: 1, Bytes: 1024}
		want := pinset.LeaveResult{Unpinned: pinset.Amount{Copies: 3, Bytes: 3 * 1024}, Needed: one, Claimed: one, Owned: 1, WaitsFor: []peer.ID{other}, Examples: []string{testCID(3).String()}}
		want.Short = pinset.Amount{Copies: 4, Bytes: 4 * 1024} // one other member is too few for two copies
		if diff := cmp.Diff(want, w); err != nil || diff != "" {
			t.Errorf("error %v; result (-want +got):\n%s", err, diff)
		}

		h.check(t, "left")
		if _, err := h.leave(); err != nil { // calling it again does nothing
			t.Error(err)
		}

		h.check(t, "left twice")
		h.stays.start()
		defer h.stays.stop()
		settle(time.Minute)
		h.stays.wantStatus(testCID(4), pinset.StatusPinned)
		h.stays.wantStatus(testCID(7), pinset.StatusPinned)
		if left := h.stays.account.Left(); left != 1000*gb-3*1024 {
			t.Errorf("%d bytes are left: what was kept counts", left)
		}
	})
}

// Kubo keeps unpinned data until the next garbage collection. Until then, the data counts
// in the next cluster too, whether it was unpinned before or after leaving.
func TestUnpinnedDataCountsAfterLeaving(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newKuboLikeRig(t)
		r.cfg.Lent = func() uint64 { return 200 * mb }
		r.start()
		defer func() { r.stop() }()

		before, after := testCID(1), testCID(2)
		r.sets.pin(pinAt(before, "x"), pinAt(after, "x"))
		settle(time.Minute)
		r.sets.unpin(before, "")
		settle(time.Minute)
		r.stop()
		r.sets.unpin(after, "")
		if _, err := r.Leave(t.Context(), false); err != nil {
			t.Fatal(err)
		}

		r.cfg.Cluster = "next"
		r.start()
		settle(2 * time.Minute)
		if s := r.Stats(); s.Used != 120*mb || s.Garbage != 120*mb || r.onDisk() != 120*mb {
			t.Errorf("%d bytes on the disk, %+v", r.onDisk(), s)
		}
		if err := r.collectGarbage(t.Context()); err != nil {
			t.Fatal(err)
		}

		settle(2 * time.Minute)
		if s := r.Stats(); s.Used != 0 {
			t.Errorf("after a garbage collection: %+v", s)
		}
	})
}

// The embedded node has lost a block of a pin that no other member holds. The pin protects
// the other blocks, so it stays. It must also stay in the ledger, because otherwise nothing
// would ever remove it.
func TestLeavingKeepsIncompletePinInLedger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newLeaveHome(t)
		h.change(t, func(e *ledger.Entry) { e.Actual, e.Size, e.State = ledger.Nothing, 0, pinset.StatusPinError })
		lossy := func(d *Deps) { d.Node = lossyNode{d.Node} }
		h.left.deps = lossy
		h.stays.deps = lossy
		if _, err := h.leave(); err != nil {
			t.Fatal(err)
		}

		h.checkPins(t, "left")
		kept := 0
		for it, err := range h.entries() {
			kept++
			if err != nil || it.CID != testCID(3) || it.Entry.Actual != ledger.WholeDAG {
				t.Errorf("the ledger has %s %+v, %v", it.CID, it.Entry, err)
			}
		}

		if kept != 1 {
			t.Errorf("the ledger has %d entries, want that of the incomplete pin", kept)
		}
	})
}

// If another IPFS node runs in place of the one with the pins, unpinning waits until the
// right node is back.
func TestLeavingUnpinsNothingOnAnotherNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newLeaveHome(t)
		right := h.left.node
		wrong := h.left.world.Node()
		h.left.node = wrong
		h.stays.node = wrong
		if _, err := h.leave(); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("on another node: %v", err)
		}
		h.left.node = right
		h.stays.node = right
		if _, err := h.leave(); err != nil {
			t.Error(err)
		}
		h.check(t, "back on the right node")
	})
}

// A peer that leaves before its pinset is complete does not know all pins, so it keeps
// all copies.
func TestLeavingWithIncompletePinsetKeepsEverything(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newLeaveHome(t)
		h.left.deps = func(d *Deps) { d.State, d.CaughtUp = newSets(other), make(chan struct{}) }
		w, err := h.leave()
		if err != nil || w.Needed.Copies != 5 || w.Unpinned.Copies+w.Claimed.Copies != 0 {
			t.Errorf("%+v, %v; want all five copies kept", w, err)
		}
		for _, n := range []uint64{2, 3, 4, 6} {
			h.left.wantPinned(testCID(n), "recursive "+ledger.PinPrefix(testMark).PinName("ours"))
		}
	})
}

// PreviewLeave returns the same result as Leave, but changes nothing. It also reports
// whether the IPFS node is offline.
func TestPreviewLeaveMatchesLeave(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newLeaveHome(t)
		h.left.sets.setMembers(self, other)
		tr, err := New(context.Background(), h.left.cfg, h.left.allDeps())
		if err != nil {
			t.Fatal(err)
		}

		before := h.pins()
		w, err := tr.PreviewLeave(context.Background())
		if diff := cmp.Diff(before, h.pins()); err != nil || diff != "" {
			t.Errorf("error %v; pins after the preview (-want +got):\n%s", err, diff)
		}

		h.left.sets.setMembers(other)
		done, err := h.leave()
		done.Examples = w.Examples
		done.NodeError = w.NodeError
		if err != nil {
			t.Error(err)
		}
		if diff := cmp.Diff(done, w); diff != "" || w.NodeError != "" {
			t.Errorf("(-done +foretold)\n%s", diff)
		}

		h.left.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Fail(pinset.Errorf(pinset.KindUnavailable, "away")), ipfsclienttest.OpPinOf)})
		if w, err = tr.PreviewLeave(context.Background()); err != nil || w.NodeError == "" {
			t.Errorf("the node is away: %+v, %v", w, err)
		}
	})
}

// entries lists the ledger of the left cluster.
func (h *leaveTest) entries() iter.Seq2[ledger.Replica, error] {
	return func(yield func(ledger.Replica, error) bool) {
		l, err := ledger.Open(context.Background(), h.left.store, "cluster")
		if err != nil {
			h.left.t.Fatal(err)
		}
		l.All(context.Background())(yield)
	}
}

// pins returns the node's pins of all test CIDs.
func (h *leaveTest) pins() (all []string) {
	for n := range uint64(8) {
		all = append(all, h.left.pinned(testCID(n)))
	}
	return all
}

// A crash can undo the record that a fetch has succeeded, although the members were told
// about it. An item can also be about to be unpinned. Copies that no other member holds
// stay in both cases.
func TestLeavingKeepsCopiesMissingInLedger(t *testing.T) {
	for name, undone := range map[string]func(*ledger.Entry){
		"the note is undone": func(e *ledger.Entry) { e.Actual, e.Size, e.State = ledger.Nothing, 0, pinset.StatusQueued },
		"it is being let go": func(e *ledger.Entry) { e.State = pinset.StatusUnpinQueued },
		"both":               func(e *ledger.Entry) { e.Actual, e.State = ledger.Nothing, pinset.StatusUnpinQueued },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newLeaveHome(t)
				h.change(t, undone)
				if _, err := h.leave(); err != nil {
					t.Error(err)
				}
				h.checkPins(t, name)
			})
		})
	}
}

// change changes the ledger entry of the item that no other member holds.
func (h *leaveTest) change(t *testing.T, how func(*ledger.Entry)) {
	t.Helper()
	l, err := ledger.Open(t.Context(), h.left.store, "cluster")
	if err != nil {
		t.Fatal(err)
	}

	e, err := l.Get(t.Context(), pinset.V1(testCID(3)))
	if err != nil || e.Actual != ledger.WholeDAG {
		t.Fatalf("entry = %+v, %v; want Actual to be the whole DAG", e, err)
	}

	how(&e)
	if err := l.Put(t.Context(), ledger.Change{CID: pinset.V1(testCID(3)), New: e}); err != nil {
		t.Fatal(err)
	}
}

// Leaving fails before or after each write, and continues at the next start.
func TestLeavingIsResumedAfterACrash(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"before", "after"} {
		for n := 1; ; n++ {
			struck := false
			synctest.Test(t, func(t *testing.T) {
				h := newLeaveHome(t)
				disk := h.left.store.(*disk)
				writes := 0
				disk.strike = func(at string) error {
					if at != when {
						return nil
					}
					writes++
					if writes >= n {
						struck = true
						return errors.New("dead")
					}
					return nil
				}
				if _, err := h.leave(); struck && err == nil {
					t.Errorf("write %d failed and nobody noticed", n)
				}

				h.left.store = disk.crash()
				if _, err := h.leave(); err != nil {
					t.Error(err)
				}
				h.check(t, fmt.Sprintf("write %d, %s", n, when))
			})
			if !struck || t.Failed() {
				if n < 2 {
					t.Error("no write")
				}
				break
			}
		}
	}
}

var _ ds.Batching = (*disk)(nil)

// A peer can leave even if a pin is for all members and some of them are offline or full.
func TestPinOnAllMembersDoesNotPreventLeaving(t *testing.T) {
	for have, needed := range []uint64{1, 1, 0} { // number of copies needed, by how many of the three others hold the pin
		t.Run(fmt.Sprint(have), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				others := []peer.ID{"first", "second", "third"}
				r := newRig(t, append(others, self)...)
				r.start()
				defer r.stop()

				p := pinAt(testCID(1), "ours")
				p.Replication = pinset.Replication{Min: pinset.Everywhere, Max: pinset.Everywhere}
				r.sets.pin(p)
				settle(time.Minute)
				r.sets.cover(func(_ pinset.Pin, by peer.ID) bool { return slices.Contains(others[:have], by) })
				w, err := r.PreviewLeave(t.Context())
				if err != nil || w.Needed.Copies != needed || w.Unpinned.Copies != 1-needed {
					t.Errorf("%d copies needed, %d unpinned, error %v; want %d and %d", w.Needed.Copies, w.Unpinned.Copies, err, needed, 1-needed)
				}
			})
		})
	}
}
