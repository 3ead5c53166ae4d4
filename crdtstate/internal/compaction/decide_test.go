package compaction

import (
	"slices"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity/identitytest"
)

func TestDecide(t *testing.T) {
	const steward, bob, carol, stranger = 0, 1, 2, 3
	s := signer{t, identitytest.New(t, 4)}
	proposed := func(i int, head string) []any { return []any{s.propose(i, 1, 1, head)} }
	acked := func(i int, head string, root byte) []any {
		p := s.propose(i, 1, 1, head)
		return []any{p, s.ack(i, p, root)}
	}
	ackedAsOld := func(i int) []any {
		p := s.asOld(i, s.propose(i, 1, 1, "a"))
		return []any{p, s.ack(i, p, 7)}
	}
	frontier := proposed(steward, "a")

	for _, row := range []struct {
		name         string
		self         int
		records      [][]any
		start, lacks bool

		want    Step
		repeats bool // the proposal has the steward's heads
	}{
		{name: "nobody has asked", self: steward, want: Wait},
		{name: "a member asks", self: bob, start: true, want: Propose},
		{name: "a member asks only once", self: bob, start: true, records: [][]any{proposed(bob, "b")}, want: Wait},
		{name: "a member does not answer a member", self: carol, records: [][]any{proposed(bob, "b")}, want: Wait},
		{name: "the steward answers a member", self: steward, records: [][]any{proposed(bob, "b")}, want: Propose},
		{name: "the steward does not answer a stranger", self: steward, records: [][]any{proposed(stranger, "b")}, want: Wait},
		{name: "a stranger takes no part", self: stranger, records: [][]any{frontier}, want: Wait},

		{name: "a member waits for the blocks", self: bob, lacks: true, records: [][]any{frontier}, want: Wait},
		{name: "a member repeats the frontier", self: bob, records: [][]any{frontier, acked(bob, "b", 7)}, want: Propose, repeats: true},
		{name: "a member acknowledges", self: bob, records: [][]any{frontier, proposed(bob, "a")}, want: Build},
		{name: "the steward waits for all", self: steward, records: [][]any{frontier, acked(bob, "a", 7), proposed(carol, "a")}, want: Wait},
		{name: "another frontier does not count", self: steward, records: [][]any{frontier, acked(bob, "a", 7), acked(carol, "c", 7)}, want: Wait},
		{name: "the steward acknowledges last, whatever the roots", self: steward, records: [][]any{frontier, acked(bob, "a", 7), acked(carol, "a", 8)}, want: Build},

		{name: "all members cannot decide", self: bob, records: [][]any{frontier, acked(bob, "a", 7), acked(carol, "a", 7)}, want: Wait},
		{name: "the steward decides", self: bob, records: [][]any{acked(steward, "a", 7), acked(bob, "a", 7)}, want: Install},
		{name: "another root is not installed", self: bob, records: [][]any{acked(steward, "a", 7), acked(bob, "a", 8)}, want: Wait},

		{name: "a restored steward proposes what it has", self: steward, lacks: true, records: [][]any{frontier}, want: Propose},

		{name: "an updated steward begins again", self: steward, records: [][]any{ackedAsOld(steward)}, want: Propose},
		{name: "an old proposal is no frontier", self: bob, records: [][]any{ackedAsOld(steward)}, want: Wait},
		{name: "an old root is not computed", self: bob, records: [][]any{ackedAsOld(steward), ackedAsOld(bob)}, want: Wait},
		{name: "an updated member acknowledges again", self: bob, records: [][]any{frontier, ackedAsOld(bob)}, want: Propose, repeats: true},
	} {
		var records Records
		for _, r := range slices.Concat(row.records...) {
			switch r := r.(type) {
			case *Proposal:
				records.AddProposal(r)
			case *Ack:
				records.AddAck(r)
			}
		}

		d := Decide(View{
			Self: s.ID(row.self), Members: []peer.ID{s.ID(steward), s.ID(bob), s.ID(carol)}, Steward: s.ID(steward),
			Records: &records, Start: row.start, Has: func([]cid.Cid) bool { return !row.lacks },
		})
		if d.Step != row.want {
			t.Errorf("%s: step = %d, want %d", row.name, d.Step, row.want)
		}
		if repeats := d.Heads != nil; repeats != row.repeats {
			t.Errorf("%s: repeats the frontier = %t, want %t", row.name, repeats, row.repeats)
		}
	}
}
