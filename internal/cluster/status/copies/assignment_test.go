package copies

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestSummarySaysWhyCopiesAreMissing(t *testing.T) {
	hold := func(name string, s pinset.Status, why string, assigned bool) pinset.Holding {
		return pinset.Holding{
			Peer: peer.ID(name), Name: name, IPFS: peer.ID(name), Assigned: assigned,
			Local: pinset.Local{Status: s, Mode: pinset.Recursive, Error: why},
		}
	}

	for _, tc := range []struct {
		name     string
		assigned Assignment
		holdings []pinset.Holding
		short    int
		reason   string
	}{
		{"all copies are there", Assignment{Needed: 1}, []pinset.Holding{hold("a", pinset.StatusPinned, "", true), hold("b", pinset.StatusRefused, "full", true)}, 0, ""},
		{"a holder refuses", Assignment{Needed: 2}, []pinset.Holding{hold("a", pinset.StatusPinned, "", true), hold("b", pinset.StatusRefused, "full", true)}, 1,
			"b refuses it: full"},
		{"others refuse temporary copies", Assignment{Needed: 2}, []pinset.Holding{
			hold("a", pinset.StatusClusterError, "away", true), hold("b", pinset.StatusRefused, "full", false), hold("c", pinset.StatusRefused, "too large", false),
		}, 2, "b refuses a temporary copy: full; c refuses a temporary copy: too large"},
		{"too few members", Assignment{Needed: 2, Reason: "1 of 1 members"}, []pinset.Holding{hold("a", pinset.StatusRefused, "full", true)}, 2, "1 of 1 members"},
		{"another member has a temporary copy", Assignment{Needed: 1}, []pinset.Holding{
			hold("a", pinset.StatusClusterError, "away", true), hold("b", pinset.StatusRefused, "full", false), hold("c", pinset.StatusPinned, "", false),
		}, 0, ""},
		{"two members with one IPFS node have one copy", Assignment{Needed: 2}, []pinset.Holding{hold("a", pinset.StatusPinned, "", true), hold("a", pinset.StatusPinned, "", true)}, 1, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if s := tc.assigned.Summary(pinset.Pin{}.CID, tc.holdings); s.Short != tc.short || s.Reason != tc.reason {
				t.Errorf("%d copies missing because %q, want %d because %q", s.Short, s.Reason, tc.short, tc.reason)
			}
		})
	}
}
