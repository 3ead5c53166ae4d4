package compaction

import (
	"bytes"
	"testing"

	"github.com/pinfold/pinfold/identity/identitytest"
)

// A member that has proposed again has left the old frontier. Anybody can send its old records again.
func TestReplayedProposalInstallsNoAbandonedSnapshot(t *testing.T) {
	s := signer{t, identitytest.New(t, 2)}
	own := s.propose(0, 2, 1, "a", s.members()...)
	old := s.propose(1, 2, 1, "a", s.members()...)
	again := s.propose(1, 2, 2, "b", s.members()...)
	ofEarlierEpoch := s.propose(1, 1, 3, "a", s.members()...)

	var acknowledged Records
	acknowledged.AddProposal(own)
	acknowledged.AddAck(s.ack(0, own, 7))
	acknowledged.AddAck(s.ack(1, old, 7))

	for n, order := range allOrders(t, []*Proposal{ofEarlierEpoch, old, again}, 6) {
		records := acknowledged.Clone()
		for _, p := range order {
			records.AddProposal(p)
		}
		for _, p := range order {
			if records.AddProposal(p) {
				t.Errorf("order %d: proposal %d of epoch %d is new for a second time", n, p.Seq, p.Epoch)
			}
		}

		if records.Ack(s.ID(1), 2) != nil {
			t.Errorf("order %d: the acknowledgement of the old proposal still counts", n)
		}
		got := Decide(View{
			Self: s.ID(0), Steward: s.ID(0), Members: s.members(), Epoch: 1,
			Records: records, Frontier: []*Proposal{own, old}, Root: [32]byte{7},
		})
		if got.Step != Propose {
			t.Errorf("order %d: step = %d, want Propose", n, got.Step)
		}
	}
}

// Of two acknowledgements of one proposal, neither counts until the author proposes again.
func TestContradictoryAcksDoNotCount(t *testing.T) {
	s := signer{t, identitytest.New(t, 1)}
	first, second := s.propose(0, 1, 1, "a"), s.propose(0, 1, 2, "a")
	lesser, greater := s.ack(0, first, 7), s.ack(0, first, 8)

	for n, order := range allOrders(t, []*Ack{lesser, greater}, 2) {
		var records Records
		records.AddProposal(first)
		records.AddAck(order[0])
		records.AddAck(order[1])
		records.AddProposal(first)
		if records.Ack(s.ID(0), 1) != nil {
			t.Errorf("order %d: one of the acknowledgements counts", n)
		}
		if kept := records.LastAck(s.ID(0), 1); !bytes.Equal(kept.Raw, greater.Raw) {
			t.Errorf("order %d: kept the root %x, want the greater one", n, kept.Root)
		}

		records.AddProposal(second)
		records.AddAck(s.ack(0, second, 9))
		if records.Ack(s.ID(0), 1) == nil {
			t.Errorf("order %d: the acknowledgement of the next proposal does not count", n)
		}
	}
}

// Records arrive in any order, and a faster member can already propose the next compaction.
func TestAckCountsWithoutItsProposal(t *testing.T) {
	s := signer{t, identitytest.New(t, 1)}
	var records Records
	records.AddAck(s.ack(0, s.propose(0, 1, 1, "a"), 7))
	if records.Ack(s.ID(0), 1) == nil {
		t.Error("the acknowledgement does not count before its proposal arrives")
	}

	records.AddProposal(s.propose(0, 2, 2, "a"))
	if records.Ack(s.ID(0), 1) == nil {
		t.Error("a proposal for the next epoch cancels the acknowledgement")
	}
}
