package daemon_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/cluster/plan"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpapi/client/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// meet waits until all members know each other.
func (r *rig) meet() {
	r.t.Helper()
	for _, p := range r.peers {
		kubotest.Eventually(r.t, rigPatience, "all members know each other", func() error {
			n := 0
			for _, err := range p.Peers(r.t.Context()) {
				if err != nil {
					return err
				}
				n++
			}
			if n != len(r.peers) {
				return fmt.Errorf("%s knows %d members", p.dir, n)
			}
			return nil
		})
	}
}

// line returns the members that can hold a pin, in the order of its allocation.
func (r *rig) line(c cid.Cid) (line []peer.ID) {
	r.t.Helper()
	e, err := client.Call(r.t.Context(), r.peers[0], plan.Explain, api.ByCID{CID: c})
	if err != nil {
		r.t.Fatal(err)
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
	p := pinNumber(i)
	p.Replication = pinset.Replication{Min: 2, Max: 2}
	return p
}

// fallingTo pins the first CID from a number on that is assigned to a member, and returns
// its number.
func (r *rig) fallingTo(id peer.ID, from int) int {
	r.t.Helper()
	for i := from; ; i++ {
		pin := pinnedTwice(i)
		if _, err := clienttest.Pin(r.t.Context(), r.peers[0], pin, ""); err != nil {
			r.t.Fatal(err)
		}
		if slices.Contains(r.line(pin.CID)[:2], id) {
			return i
		}
		if _, err := r.peers[0].Unpin(r.t.Context(), pinset.Removal{CID: pin.CID, Force: true}); err != nil {
			r.t.Fatal(err)
		}
	}
}

// TestPinRefusedByFullMemberGoesToNext fills a holder. The next member in the allocation
// keeps a temporary copy, until the holder has room and reports its own copy.
func TestPinRefusedByFullMemberGoesToNext(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		const each = 400e6
		set := map[string]string{"network.heartbeat": "1s", "tracker.outage": "3s", "tracker.grace": "1s", "give": "4GB"}
		r := newRig(t, 0, nil)
		r.world.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 400, Bytes: each}, true }
		for i := range 4 {
			set["give"] = "4GB"
			if i == 1 {
				set["give"] = "1GB"
			}
			r.join(set)
		}
		alice, full := r.peers[0], r.peers[1]
		home := full.id(t)
		r.meet()
		for i := range 2 { // leaves less room than one more pin needs
			r.pinAt(alice, i, home)
			r.holders(i, home)
		}
		n := r.fallingTo(home, 100)
		at := r.line(simulatedCID(n))
		next := at[2]
		first := at[(slices.Index(at, home)+1)%2] // the other holder

		r.refused(simulatedCID(n), home)
		r.holders(n, first, next)
		s, err := alice.Status(t.Context(), simulatedCID(n), false)
		if err != nil || s.Copies != 2 || s.Short != 0 {
			t.Errorf("%d copies, %d too few, %v", s.Copies, s.Short, err)
		}
		for _, h := range s.Holdings {
			if h.Peer == next && (!h.Temporary || h.Assigned) {
				t.Errorf("the next member's copy is not temporary: %+v", h)
			}
		}
		r.notShort(simulatedCID(n))
		r.lineSays(simulatedCID(n), home, next)

		standIn := r.peerOf(next)
		pin, _, err := standIn.PinOf(t.Context(), simulatedCID(n), "") // the complete pin, because the allocation depends on all fields
		if err != nil {
			t.Fatal(err)
		}
		var word sync.Map
		standIn.node.(*ipfsclienttest.Fake).Break(ipfsclienttest.Faults{Before: func(_ context.Context, c ipfsclienttest.Call) error {
			if c.Op == ipfsclienttest.OpUnpin && pinset.V1(c.CID) == simulatedCID(n) {
				word.Store("said", standIn.d.Covered(context.Background(), pin, home))
			}
			return nil
		}})
		if _, err := full.Set(t.Context(), map[string]string{"give": "3GB"}); err != nil {
			t.Fatal(err)
		}
		r.holders(n, r.line(simulatedCID(n))[:2]...)
		if !slices.Contains(r.line(simulatedCID(n))[:2], home) {
			t.Fatal("with more space, the pin is not assigned to the same member")
		}
		kubotest.Eventually(t, rigPatience, "the temporary copy is unpinned", func() error {
			if standIn.holds(t, n) {
				return fmt.Errorf("it is still there")
			}
			return nil
		})
		if said, gone := word.Load("said"); !gone || said != true {
			t.Errorf("temporary copy unpinned: %v; after the holder's report: %v", gone, said)
		}
	})
}

// refused waits until a member is shown to refuse a CID, in all lists.
func (r *rig) refused(c cid.Cid, by peer.ID) {
	r.t.Helper()
	const why = "lent by this peer are used"
	kubotest.Eventually(r.t, rigPatience, "the member refuses the pin", func() error {
		s, err := r.peers[0].Status(r.t.Context(), c, false)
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
	kubotest.Eventually(r.t, rigPatience, "the member's queue shows the pin with the reason", func() error {
		q, err := r.peerOf(by).Queue(r.t.Context(), 100)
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
func (r *rig) notShort(c cid.Cid) {
	r.t.Helper()
	kubotest.Eventually(r.t, rigPatience, "not listed as lacking copies", func() error {
		for s, err := range client.Summaries(client.Stream(r.t.Context(), r.peers[0], overview.ListDeficit, api.None{})) {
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
func (r *rig) lineSays(c cid.Cid, refuser, standIn peer.ID) {
	r.t.Helper()
	kubotest.Eventually(r.t, rigPatience, "explain shows who refuses and who keeps a temporary copy", func() error {
		e, err := client.Call(r.t.Context(), r.peers[0], plan.Explain, api.ByCID{CID: c})
		if err != nil {
			return err
		}
		for _, m := range e.Pins[0].Members {
			refuses, stands := strings.Contains(m.Rule, "no space for the pin"), strings.Contains(m.Rule, "a temporary copy")
			if refuses != (m.Peer == refuser) || stands != (m.Peer == standIn) {
				return fmt.Errorf("%s: %s", m.Name, m.Rule)
			}
		}
		return nil
	})
}

// peer returns the peer with this id.
func (r *rig) peerOf(id peer.ID) *rigPeer {
	r.t.Helper()
	for _, p := range r.peers {
		if self, err := p.Self(r.t.Context()); err != nil {
			r.t.Fatal(err)
		} else if self.ID == id {
			return p
		}
	}
	r.t.Fatalf("no peer is %s", id)
	return nil
}
