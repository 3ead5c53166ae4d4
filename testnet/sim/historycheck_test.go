package sim

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
)

// testBlock returns a block with a name of one letter.
func testBlock(name, by string, seq uint64, parents ...string) block {
	b := block{cid: cidOf(name), author: peer.ID(by), seq: seq, delta: &pb.Delta{}}
	for _, p := range parents {
		b.parents = append(b.parents, cidOf(p))
	}
	return b
}

func cidOf(name string) cid.Cid { return item(int(name[0])) }

func withKey(b block, key string) block {
	b.delta = &pb.Delta{Elements: []*pb.Element{{Key: key}}}
	return b
}

func heads(names ...string) (out []cid.Cid) {
	for _, n := range names {
		out = append(out, cidOf(n))
	}
	return out
}

func TestCheckOrderFindsErrors(t *testing.T) {
	a1 := testBlock("a", "ann", 1)
	a2 := testBlock("b", "ann", 2, "a")
	b1 := testBlock("c", "bob", 1, "a")
	for _, tc := range []struct {
		name string
		h    history
		want string
	}{
		{"good", history{blocks: []block{a1, a2, b1}, heads: heads("b", "c")}, ""},
		{"after a snapshot", history{blocks: []block{testBlock("b", "ann", 7, "a")}, heads: heads("b"), compacted: true}, ""},
		{"a delta before its parent", history{blocks: []block{a2, a1}, heads: heads("b")}, "comes before its parent"},
		{"a missing number", history{blocks: []block{a1, testBlock("b", "ann", 3, "a")}, heads: heads("b")}, "has number 3"},
		{"a number used twice", history{blocks: []block{a1, a2, testBlock("d", "ann", 2, "a")}, heads: heads("b", "d")}, "has number 2"},
		{"a delta that is not above its author's previous one", history{blocks: []block{a1, b1, testBlock("d", "ann", 2)}, heads: heads("c", "d")}, "has number 2"},
		{"numbers that decrease after a snapshot", history{blocks: []block{testBlock("a", "ann", 9), testBlock("b", "ann", 8)}, heads: heads("a", "b"), compacted: true}, "has number 8"},
		{"a head with a child", history{blocks: []block{a1, a2}, heads: heads("a", "b")}, "has a child"},
		{"a delta without children that is not a head", history{blocks: []block{a1, a2, b1}, heads: heads("b")}, "are not heads"},
		{"an unknown key", history{blocks: []block{withKey(a1, "/../h")}, heads: heads("a")}, "unknown key"},
	} {
		if err := tc.h.checkOrder(); (err == nil) != (tc.want == "") || (err != nil && !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%s: %v, want %q", tc.name, err, tc.want)
		}
	}

	var l announcedDeltas
	l.add([]byte("garbage"))
	if _, err := l.all(); err == nil {
		t.Error("accepted an announcement that is not a delta")
	}

	numbers := deltaNumbers{}
	if err := numbers.add(a1); err != nil {
		t.Error(err)
	}
	if err := numbers.add(a1); err != nil {
		t.Errorf("the same delta again: %v", err)
	}
	if err := numbers.add(testBlock("z", "ann", 1)); err == nil {
		t.Error("accepted two deltas with the same number")
	}
}

func TestChecksFindWrongHeadsStatesAndSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPeers(t, 3, 20*time.Millisecond)
		defer p.end(t)
		p.write(t.Context(), p.peers[1], 1, false)
		if err := p.awaitAgreement(t.Context(), 3); err != nil {
			t.Fatal(err)
		}

		state := p.peers[1].State
		h, err := readHistory(t.Context(), state)
		if err != nil {
			t.Fatal(err)
		}

		none := identity.NewAuthority(p.cluster.Founding)
		if err := h.checkHeads(state.Authority(), 3); err != nil {
			t.Error(err)
		}
		if h.checkHeads(none, 3) == nil || h.checkHeads(state.Authority(), 0) == nil {
			t.Error("accepted heads of non-members, or too many heads")
		}
		if len(h.blocks) < 4 || h.blocks[0].author != p.peers[0].Key.ID() || h.blocks[0].seq != 1 {
			t.Errorf("%d deltas, the first by %s, number %d", len(h.blocks), shortID(h.blocks[0].author), h.blocks[0].seq)
		}
		if err := p.checkRebuilt(t.Context(), p.peers[1], h); err != nil {
			t.Error(err)
		}

		fewer := history{blocks: h.blocks[:len(h.blocks)-1], heads: h.blocks[len(h.blocks)-1].parents}
		if err := p.checkRebuilt(t.Context(), p.peers[1], fewer); err == nil || !strings.Contains(err.Error(), "the rebuilt state has 0 pins") {
			t.Errorf("a state without the last delta: %v", err)
		}

		p.snapshots = map[uint64]string{1: "other"}
		if err := p.peers[0].State.Compact(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if err := p.checkSnapshots(); err == nil || !strings.Contains(err.Error(), "epoch 1 began with snapshot") {
			t.Errorf("another snapshot: %v", err)
		}
	})
}

func TestShuffledDeltasComeAfterTheirParents(t *testing.T) {
	h := history{heads: heads("e"), blocks: []block{
		testBlock("a", "ann", 1), testBlock("b", "bob", 1, "a"), testBlock("c", "cid", 1, "a"), testBlock("d", "dan", 1, "a"), testBlock("e", "ann", 2, "b", "c", "d"),
	}}
	orders := make(map[string]bool)
	for seed := range uint64(100) {
		s := history{blocks: h.shuffled(rand.New(rand.NewPCG(seed, 1))), heads: h.heads}
		if err := s.checkOrder(); err != nil || len(s.blocks) != len(h.blocks) {
			t.Fatalf("%d deltas, %v", len(s.blocks), err)
		}
		order := ""
		for _, b := range s.blocks {
			order += b.cid.String()
		}
		orders[order] = true
	}

	if len(orders) != 6 {
		t.Errorf("%d orders of 6", len(orders))
	}
}
