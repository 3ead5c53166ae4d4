package overview

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/judge"
	"github.com/pinfold/pinfold/pinset"
)

func TestItemIsLostWithSeveralMembers(t *testing.T) {
	whole := func(holders ...peer.ID) Item { return Item{Answer: judge.Answer{Holders: holders}} }
	split := func(copies int, holders ...[]peer.ID) Item {
		a := &pinset.SplitStatus{Copies: copies, Members: []pinset.SplitShare{{Peer: "a", Held: 1}, {Peer: "b", Held: 1}, {Peer: "c", Held: 1}}}
		for _, h := range holders {
			a.Each = append(a.Each, pinset.PartCopies{Holders: h, Copies: copies})
		}
		return Item{Answer: judge.Answer{Split: a}}
	}

	for name, tc := range map[string]struct {
		item Item
		lost bool
	}{
		"both have it":               {whole("a", "b"), true},
		"another member has it":      {whole("a", "c"), false},
		"both have a part":           {split(2, []peer.ID{"a", "c"}, []peer.ID{"a", "b"}), true},
		"another has each part":      {split(2, []peer.ID{"a", "c"}, []peer.ID{"b", "c"}), false},
		"the code survives one loss": {split(2, []peer.ID{"a"}, []peer.ID{"b"}, []peer.ID{"c"}), true},
		"the code survives two":      {split(3, []peer.ID{"a"}, []peer.ID{"b"}, []peer.ID{"c"}), false},
	} {
		if got := isOnlyOn(tc.item, []peer.ID{"a", "b"}); got != tc.lost {
			t.Errorf("%s: lost is %t", name, got)
		}
	}
}
