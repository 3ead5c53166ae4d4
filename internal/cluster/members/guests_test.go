package members_test

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestRestsOnGuests(t *testing.T) {
	r := memberstest.New(t, 2)
	for _, tc := range []struct {
		holders []peer.ID
		want    bool
	}{{[]peer.ID{"guest", "puppet"}, true}, {[]peer.ID{"guest", r.IDs.ID(1)}, false}, {nil, false}} {
		s := pinset.Summary{Copies: len(tc.holders)}
		for _, id := range tc.holders {
			s.Holdings = append(s.Holdings, pinset.Holding{Peer: id, Local: pinset.Local{Status: pinset.StatusPinned}})
		}
		if got := r.Peers[0].RestsOnGuests(s); got != tc.want {
			t.Errorf("holders %q: %v", tc.holders, got)
		}
	}
}
