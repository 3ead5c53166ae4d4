//go:build secondtier

package peers_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// meetAll waits until all members know each other.
func meetAll(r *daemontest.Rig) {
	r.T.Helper()
	for _, p := range r.Peers {
		kubotest.Eventually(r.T, daemontest.Timeout, "all members know each other", func() error {
			n := 0
			for _, err := range p.Peers(r.T.Context()) {
				if err != nil {
					return err
				}
				n++
			}
			if n != len(r.Peers) {
				return fmt.Errorf("%s knows %d members", p.Dir, n)
			}
			return nil
		})
	}
}

// lineOf returns the members that can hold a pin, in the order of its allocation.
func lineOf(r *daemontest.Rig, c cid.Cid) (line []peer.ID) {
	r.T.Helper()
	e, err := r.Peers[0].Call(r.T.Context(), plan.Explain, api.ByCID{CID: c})
	if err != nil {
		r.T.Fatal(err)
	}
	for _, m := range e.Pins[0].Members {
		if m.Rank > 0 {
			line = append(line, m.Peer)
		}
	}
	return line
}

// pinnedTwice returns the i-th pin with two copies.
func pinnedTwice(i int) pinset.Pin {
	p := daemontest.PinNumber(i)
	p.Replication = pinset.Replication{Min: 2, Max: 2}
	return p
}

// fallingTo pins the first CID from a number on that is assigned to a member, and returns
// its number.
func fallingTo(r *daemontest.Rig, id peer.ID, from int) int {
	r.T.Helper()
	for i := from; ; i++ {
		pin := pinnedTwice(i)
		if _, err := clienttest.Pin(r.T.Context(), r.Peers[0], pin, ""); err != nil {
			r.T.Fatal(err)
		}
		if slices.Contains(lineOf(r, pin.CID)[:2], id) {
			return i
		}
		if _, err := r.Peers[0].Unpin(r.T.Context(), pinset.Removal{CID: pin.CID, Force: true}); err != nil {
			r.T.Fatal(err)
		}
	}
}

// TestPinRefusedByFullMemberGoesToNext fills a holder. The next member in the allocation
// keeps a temporary copy, until the holder has room and reports its own copy.
func TestPinRefusedByFullMemberGoesToNext(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const each = 400e6
		set := map[string]string{"network.heartbeat": "1s", "tracker.outage": "3s", "tracker.grace": "1s", "give": "4GB"}
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 400, Bytes: each}, true }
		for i := range 4 {
			set["give"] = "4GB"
			if i == 1 {
				set["give"] = "1GB"
			}
			r.Join(set)
		}

		alice, full := r.Peers[0], r.Peers[1]
		home := full.ID(t)
		meetAll(r)
		for i := range 2 { // leaves less room than one more pin needs
			r.PinAt(alice, i, home)
			r.Holders(i, home)
		}

		n := fallingTo(r, home, 100)
		at := lineOf(r, daemontest.SimulatedCID(n))
		next := at[2]
		first := at[(slices.Index(at, home)+1)%2] // the other holder

		awaitRefused(r, daemontest.SimulatedCID(n), home)
		r.Holders(n, first, next)
		s, err := alice.Status(t.Context(), daemontest.SimulatedCID(n), false)
		if err != nil || s.Copies != 2 || s.Short != 0 {
			t.Errorf("%d copies, %d too few, %v", s.Copies, s.Short, err)
		}

		for _, h := range s.Holdings {
			if h.Peer == next && (!h.Temporary || h.Assigned) {
				t.Errorf("the next member's copy is not temporary: %+v", h)
			}
		}

		notShort(r, daemontest.SimulatedCID(n))
		lineSays(r, daemontest.SimulatedCID(n), home, next)

		standIn := peerOf(r, next)
		pin, _, err := standIn.PinOf(t.Context(), daemontest.SimulatedCID(n), "") // the complete pin, because the allocation depends on all fields
		if err != nil {
			t.Fatal(err)
		}

		var word sync.Map
		standIn.Node.(*ipfsclienttest.Fake).Break(ipfsclienttest.Faults{Before: func(_ context.Context, c ipfsclienttest.Call) error {
			if c.Op == ipfsclienttest.OpUnpin && pinset.V1(c.CID) == daemontest.SimulatedCID(n) {
				word.Store("said", standIn.Daemon.Members().Reports().Covered(context.Background(), pin, home))
			}
			return nil
		}})
		if _, err := full.Set(t.Context(), map[string]string{"give": "3GB"}); err != nil {
			t.Fatal(err)
		}

		r.Holders(n, lineOf(r, daemontest.SimulatedCID(n))[:2]...)
		if !slices.Contains(lineOf(r, daemontest.SimulatedCID(n))[:2], home) {
			t.Fatal("with more space, the pin is not assigned to the same member")
		}

		kubotest.Eventually(t, daemontest.Timeout, "the temporary copy is unpinned", func() error {
			if holdsPin(t, standIn, n) {
				return fmt.Errorf("it is still there")
			}
			return nil
		})
		if said, gone := word.Load("said"); !gone || said != true {
			t.Errorf("temporary copy unpinned: %v; after the holder's report: %v", gone, said)
		}
	})
}

// awaitRefused waits until a member is shown to refuse a CID, in all lists.
func awaitRefused(r *daemontest.Rig, c cid.Cid, by peer.ID) {
	r.T.Helper()
	const why = "lent by this computer are used"
	kubotest.Eventually(r.T, daemontest.Timeout, "the member refuses the pin", func() error {
		s, err := r.Peers[0].Status(r.T.Context(), c, false)
		if err != nil {
			return err
		}
		for _, h := range s.Holdings {
			if h.Peer == by && h.Status == pinset.StatusRefused && strings.Contains(h.Error, why) {
				return nil
			}
		}
		return fmt.Errorf("the holdings are %+v", s.Holdings)
	})

	kubotest.Eventually(r.T, daemontest.Timeout, "the member's queue shows the pin with the reason", func() error {
		q, err := peerOf(r, by).Queue(r.T.Context(), 100)
		if err != nil {
			return err
		}
		for _, turn := range slices.Concat(q.Running, q.Ready, q.Later) { // refused pins are retried from time to time
			if turn.CID == c.String() && strings.Contains(turn.Error, why) {
				return nil
			}
		}
		return fmt.Errorf("the queue is %+v", q)
	})
}

// notShort waits until a CID is not listed as having too few copies.
func notShort(r *daemontest.Rig, c cid.Cid) {
	r.T.Helper()
	kubotest.Eventually(r.T, daemontest.Timeout, "not listed as lacking copies", func() error {
		for s, err := range restclient.Summaries(r.Peers[0].Stream(r.T.Context(), overview.ListDeficit, api.None{})) {
			if err != nil {
				return err
			}
			if pinset.V1(s.CID) == pinset.V1(c) {
				return fmt.Errorf("it is listed: %d too few, %s", s.Short, s.Reason)
			}
		}
		return nil
	})
}

// lineSays waits until `pinfold status explain` shows which member refuses a CID, and which
// keeps a temporary copy.
func lineSays(r *daemontest.Rig, c cid.Cid, refuser, standIn peer.ID) {
	r.T.Helper()
	kubotest.Eventually(r.T, daemontest.Timeout, "explain shows who refuses and who keeps a temporary copy", func() error {
		e, err := r.Peers[0].Call(r.T.Context(), plan.Explain, api.ByCID{CID: c})
		if err != nil {
			return err
		}
		for _, m := range e.Pins[0].Members {
			refuses := strings.Contains(m.Rule, pinset.ReasonLentSpace.Words())
			stands := strings.Contains(m.Rule, "a temporary copy")
			if refuses != (m.Peer == refuser) || stands != (m.Peer == standIn) {
				return fmt.Errorf("%s: rule = %q; want a refusal: %v, a temporary copy: %v", m.Name, m.Rule, m.Peer == refuser, m.Peer == standIn)
			}
		}
		return nil
	})
}

// peer returns the peer with this id.
func peerOf(r *daemontest.Rig, id peer.ID) *daemontest.Peer {
	r.T.Helper()
	for _, p := range r.Peers {
		if self, err := p.Self(r.T.Context()); err != nil {
			r.T.Fatal(err)
		} else if self.ID == id {
			return p
		}
	}
	r.T.Fatalf("no peer is %s", id)
	return nil
}
