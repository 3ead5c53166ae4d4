package peers_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/pinset"
)

// reportTime is enough for the members to make their copies, report them, and notice who is offline.
const reportTime = time.Minute

// shownCopy is what a peer says about the only CID of a cluster, and about one member's copy of it.
type shownCopy struct {
	State    pinset.State
	IsShown  bool // whether people see the copy
	IsStrict bool // whether those that delete count it
}

// checkCopy checks that all views agree.
func checkCopy(t *testing.T, when string, p *daemontest.Peer, k cid.Cid, holder peer.ID, want shownCopy) {
	t.Helper()
	hasCopy := func(s pinset.Summary) bool {
		return slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == holder && h.Status == pinset.StatusPinned })
	}
	strict := hasCopy(daemontest.Must(p.Daemon.Reporter().ReportedCopies(t.Context(), k)))
	state := overviewOf(t, p).State
	item := daemontest.Must(p.Call(t.Context(), overview.GetItem, overview.OneItem{CID: k}))
	listed := daemontest.Must(p.Call(t.Context(), overview.ListItems, overview.ItemQuery{Limit: 1})).Items[0]

	for view, got := range map[string]shownCopy{
		"item":       {item.State, slices.Contains(item.Holders, holder), strict},
		"list":       {listed.State, slices.Contains(listed.Holders, holder), strict},
		"status":     {state, hasCopy(daemontest.Must(p.Status(t.Context(), k, false))), strict},
		"status all": {state, hasCopy(collect(t, p.StatusAll(t.Context(), nil, nil))[0]), strict},
	} {
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s, %s (-want +got):\n%s", when, view, diff)
		}
	}
}

func pinAndWait(t *testing.T, at *daemontest.Peer, p pinset.Pin) {
	t.Helper()
	daemontest.Must(clienttest.Pin(t.Context(), at, p, ""))
	time.Sleep(reportTime)
}

func TestCopyCountsUntilItsHolderTakesItBack(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		alice, bob, carol := r.Peers[0], r.Peers[1], r.Peers[2]
		holder := bob.ID(t)
		pin := daemontest.PinNumber(1)
		pin.Mode = pinset.Direct
		pin.Replication = pinset.Replication{Min: 3, Max: 3}
		pinAndWait(t, alice, pin)

		r.End(bob)
		r.Peers = []*daemontest.Peer{alice, carol}
		time.Sleep(reportTime)
		checkCopy(t, "Bob is offline", alice, pin.CID, holder, shownCopy{State: pinset.StateSafe, IsShown: true, IsStrict: true})

		lastKnown := shownCopy{State: pinset.StateSafe, IsShown: true}
		r.SetPolicy("trash", "20d")
		time.Sleep(reportTime)
		checkCopy(t, "a new policy", alice, pin.CID, holder, lastKnown)

		pin.Name = "new name"
		pinAndWait(t, carol, pin)
		checkCopy(t, "a new name", alice, pin.CID, holder, lastKnown)

		further := pin
		further.Owner = "shop"
		pinAndWait(t, carol, further)
		checkCopy(t, "a further owner", alice, pin.CID, holder, lastKnown)

		r.End(alice)
		r.Start(alice)
		time.Sleep(reportTime)
		checkCopy(t, "a restart", alice, pin.CID, holder, lastKnown)

		pin.Mode = pinset.Recursive
		pinAndWait(t, carol, pin)
		checkCopy(t, "a deeper pin", alice, pin.CID, holder, shownCopy{State: pinset.StateWaiting})
	})
}

// Carol is cut off, and renames a pin that only Bob holds. Her change leads back to the value that Bob knew.
// If he has removed that meanwhile, his report says nothing about the copy.
func TestConcurrentRemovalProvesNoCopy(t *testing.T) {
	t.Parallel()
	for name, bobRemoves := range map[string]bool{"Bob keeps the pin": false, "Bob removes the pin": true} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				var isOnlyAtBob atomic.Bool
				r := daemontest.New(t, 0, nil)
				r.World.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) {
					return pinset.Progress{Blocks: 1, Bytes: 1024}, !isOnlyAtBob.Load()
				}
				alice, bob, carol := r.Join(nil), r.Join(nil), r.Join(nil)
				holder := bob.ID(t)
				pin := daemontest.PinnedAt(1, holder)
				pinAndWait(t, alice, pin)
				isOnlyAtBob.Store(true)

				r.Net.Divide(*carol.Host)
				if bobRemoves {
					daemontest.Must(bob.Unpin(t.Context(), pinset.Removal{CID: pin.CID}))
				}
				pin.Name = "new name"
				pinAndWait(t, carol, pin)
				r.End(bob)
				r.Net.Divide()
				time.Sleep(5 * reportTime) // the others search in vain

				want := shownCopy{State: pinset.StateNoCopyOnline, IsShown: !bobRemoves}
				checkCopy(t, "at Alice", alice, pin.CID, holder, want)
				checkCopy(t, "at Carol", carol, pin.CID, holder, want)
			})
		})
	}
}
