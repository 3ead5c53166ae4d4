package split

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

func TestHandoverWaitsOnlyForNamedAndDrawnHolders(t *testing.T) {
	const has, lacks, refuses = pinset.StatusPinned, pinset.StatusQueued, pinset.StatusRefused
	for name, tc := range map[string]struct {
		shard         uint8
		drawn, mirror pinset.Status
		want          bool
	}{
		"the mirror lacks a part":                        {0, has, lacks, true},
		"the mirror lacks a shard":                       {1, has, lacks, true},
		"only the mirror has a shard":                    {1, lacks, has, false},
		"the mirror stands in for a holder that is full": {1, refuses, has, true},
	} {
		s := pinset.Summary{
			Pins: []pinset.Pin{{Shard: tc.shard}}, Allocation: []peer.ID{"drawn"}, Want: pinset.Replication{Min: 1, Max: 1}, Copies: 1,
			Holdings: []pinset.Holding{
				{Peer: "drawn", Assigned: true, Local: pinset.Local{Status: tc.drawn}},
				{Peer: "mirror", Assigned: true, Local: pinset.Local{Status: tc.mirror}},
			},
		}
		if got := new(handover).hasArrived(s); got != tc.want {
			t.Errorf("%s: arrived is %t", name, got)
		}
	}
}

func TestMirrorDoesNotKeepAPinFromBeingSplit(t *testing.T) {
	members := []allocation.Member{{ID: "a", Cap: 1 << 20}, {ID: "b", Cap: 20_000, Mirror: true}}
	if !TooLarge(allocation.NewView(members, allocation.Policy{}), pinset.Pin{CID: pinset.PlaceholderCID("x")}, 10<<30) {
		t.Error("a pin stays whole, although only one member is drawn for it")
	}
}
