package copies

import (
	"fmt"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// stripeOn returns the parts of a stripe of 4+2 that all its holders have. Mirrors are listed first.
func stripeOn(view *allocation.View) (parts []Part) {
	for shard := range uint8(6) {
		p := pinset.Pin{CID: pinset.PlaceholderCID(fmt.Sprint(shard)), PlacementKey: 1, Raid: pinset.UsualRaid, Shard: shard + 1}
		var holdings []pinset.Holding
		for _, id := range slices.Backward(view.Allocate(allocation.ItemOf(p, 0)).Holders) {
			holdings = append(holdings, pinset.Holding{Peer: id, Assigned: true, Local: pinset.Local{Status: pinset.StatusPinned}})
		}
		parts = append(parts, NewPart(view, p, holdings, nil))
	}
	return parts
}

func TestStripeWithHouseholdsAndMirrors(t *testing.T) {
	for name, tc := range map[string]struct {
		households string // one letter for each member
		hasMirror  bool   // the last member
		atRisk     bool
	}{
		"two shards in each household":       {"aabbcc", false, false},
		"three shards in one household":      {"aaabcd", false, true},
		"a mirror elsewhere has all of them": {"aaabcd", true, false},
	} {
		var members []allocation.Member
		for i, home := range tc.households {
			members = append(members, allocation.Member{ID: peer.ID(fmt.Sprint(i)), Cap: 1000, Domains: []string{"", string(home)}})
		}
		members[5].Mirror = tc.hasMirror
		view := allocation.NewView(members, allocation.Policy{})
		parts := stripeOn(view)

		if got := RestsOnOneHousehold(view, parts, pinset.UsualRaid); got != tc.atRisk {
			t.Errorf("%s: rests on one household: %t", name, got)
		}
		if got := CountSplit(pinset.Pin{Parts: 6, Raid: pinset.UsualRaid}, parts); got.Copies != 3 || got.Short != 0 {
			t.Errorf("%s: %d copies, %d short", name, got.Copies, got.Short)
		}
	}
}

func TestClientsDoNotWaitForAppendedHolders(t *testing.T) {
	view := allocation.NewView([]allocation.Member{{ID: "large", Cap: 1 << 20}, {ID: "mirror", Cap: 1, Mirror: true}}, allocation.Policy{})
	p := pinset.Pin{CID: pinset.PlaceholderCID("x"), Size: 10 << 30}
	a := Assign(view, []pinset.Pin{p}, 0)

	s := a.Summary(p.CID, []pinset.Holding{{Peer: "large", Assigned: true, Local: pinset.Local{Status: pinset.StatusPinned}}})
	if !a.Includes("mirror") || !s.Stored() || s.Short != 1 {
		t.Errorf("holders %q: %+v", a.Holders, s)
	}
}
