package crdtstate_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

// A member signs two proposals with the same number, and sends a different one to each of
// the other members. Health reports the member, and the others can continue to write.
// After the member was removed, the others finish the compaction.
func TestConflictingProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gathered(t, 3, nil)
		defer c.end()
		a, b, cheater := c.peers[0], c.peers[1], c.peers[2]
		c.stop(cheater)
		heads := a.state.Summary().Heads // heads for the two proposals; the next ones are newer than the other members' proposals
		a.state.Compact()
		c.meet(2, 6*time.Second) // both peers propose, and wait for the third member
		for n := range 2 {
			c.Commit(a.state, crdtstatetest.PinOp(crdtstatetest.Pin(n)))
		}

		heads = append(heads, a.state.Summary().Heads...)
		c.meet(1, 0)
		var proposals [][]byte
		for i := range 2 {
			proposal, err := compaction.Proposal{Epoch: 1, Seq: 1, Members: compaction.MembersDigest([]peer.ID{c.ID(0), c.ID(1), c.ID(2)}), Heads: heads[i : i+1], Version: compaction.Version}.Sign(c.Keys[2], c.Founding.ID())
			if err != nil {
				t.Fatal(err)
			}
			proposals = append(proposals, proposal.Raw)
		}

		slices.SortFunc(proposals, bytes.Compare) // peer a sends its records first, and both then keep the greater proposal
		for i, p := range []*testPeer{a, b} {
			if _, err := p.state.AddCompactionRecord(t.Context(), proposals[i]); err != nil {
				t.Fatal(err)
			}
		}

		time.Sleep(6 * time.Second)
		synctest.Wait()
		c.meet(3, 6*time.Second)
		for _, p := range []*testPeer{a, b} {
			if p.state.Epoch() != 0 {
				t.Fatalf("an epoch began at peer %d", p.n)
			}
			if !reportsConflict(p.state, c.ID(2)) {
				t.Errorf("peer %d does not report the conflicting proposals: %v", p.n, p.state.Health())
			}
		}

		c.Commit(b.state, crdtstatetest.PinOp(crdtstatetest.Pin(2))) // writing still works while the compaction waits
		alarm := healthtest.Raised(t, "state-conflict", a.state.Health())
		c.remove(cheater)
		c.meet(5, 6*time.Second)
		alarm.Ended(a.state.Health())
		for _, p := range []*testPeer{a, b} {
			if p.state.Epoch() != 1 || p.state.Summary().Count != 3 {
				info, err := p.state.Info()
				t.Errorf("peer %d is in epoch %d with %d pins: %+v, %v", p.n, p.state.Epoch(), p.state.Summary().Count, info, err)
			}
		}

		agree(t, a.state, b.state)
		c.stop(b) // after a restart, the peer has the same state
		c.start(b)
		agree(t, a.state, b.state)
	})
}

func reportsConflict(s *crdtstate.State, who peer.ID) bool {
	for _, e := range s.Health() {
		if e.Code == "state-conflict" && strings.Contains(e.Title, who.String()) {
			return true
		}
	}
	return false
}
