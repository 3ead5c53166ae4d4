package overview

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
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

func TestUnreportedItemMayBeOnlyOnALeavingMember(t *testing.T) {
	uploaded := pinset.Pin{Size: 100, By: pinset.AddersOf("leaver")}
	for name, tc := range map[string]struct {
		pin    pinset.Pin
		holder peer.ID
		cause  judge.Cause
		lost   bool
	}{
		"its report is on the way":              {holder: "leaver", cause: judge.CauseUnconfirmed, lost: true},
		"it is busy with another item":          {holder: "leaver", cause: judge.CauseQueued, lost: true},
		"it has stopped reporting":              {holder: "leaver", cause: judge.CauseError, lost: true},
		"it has not found the item":             {holder: "leaver", cause: judge.CauseNoProvider},
		"it has uploaded what it had not found": {pin: uploaded, holder: "leaver", cause: judge.CauseNoProvider, lost: true},
		"it has refused the item":               {holder: "leaver", cause: judge.CauseFull},
		"another member should hold the item":   {holder: "other", cause: judge.CauseQueued},
		"it has uploaded the item for another":  {pin: uploaded, holder: "other", cause: judge.CauseQueued, lost: true},
	} {
		it := Item{Pin: tc.pin, Answer: judge.Answer{Missing: []judge.MissingCopy{{Peer: tc.holder, Cause: tc.cause}}}}
		if got := isOnlyOn(it, []peer.ID{"leaver"}); got != tc.lost {
			t.Errorf("%s: lost is %t", name, got)
		}
	}
}
