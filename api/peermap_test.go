package api_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

func TestTranslate(t *testing.T) {
	holder := func(s pinset.Status) pinset.Holding {
		return pinset.Holding{Assigned: true, Local: pinset.Local{Status: s}}
	}
	has := holder(pinset.StatusPinned)
	full := holder(pinset.StatusRefused)
	off := holder(pinset.StatusClusterError)
	sleeper := pinset.Holding{Assigned: true, Silent: true, Local: has.Local}
	nodeDown := func(s pinset.Status) pinset.Holding {
		return pinset.Holding{Assigned: true, Local: pinset.Local{Status: s, Reason: pinset.ReasonNodeDown}}
	}
	other := pinset.Holding{Local: pinset.Local{Status: pinset.StatusUnpinned}}
	standIn := pinset.Holding{Peer: "stand-in", Local: other.Local}

	for name, tc := range map[string]struct {
		copies   int
		holdings []pinset.Holding
		want     string
	}{
		"a search goes on":                       {1, []pinset.Holding{holder(pinset.StatusWaiting)}, "pinning"},
		"members have not heard of the pin":      {1, []pinset.Holding{holder(pinset.StatusUnpinned), other}, "pin_queued remote"},
		"a member with a copy is off":            {2, []pinset.Holding{has, has, sleeper}, "pinned pinned cluster_error"},
		"the pin is for everybody":               {pinset.Everywhere, []pinset.Holding{has, sleeper, off, full}, "pinned pin_error"},
		"the others make up the minimum":         {2, []pinset.Holding{has, has, off, full}, "pinned pinned remote"},
		"a temporary copy will make it up":       {2, []pinset.Holding{has, off, standIn}, "pinned pin_queued"},
		"nodes with and without a copy are down": {1, []pinset.Holding{has, nodeDown(pinset.StatusUnexpected), nodeDown(pinset.StatusQueued)}, "pinned cluster_error remote"},
		"a member is slow":                       {1, []pinset.Holding{{Assigned: true, Late: true, Local: has.Local}}, "pinning"},
		"nobody makes it up":                     {2, []pinset.Holding{has, off, full, other}, "pinned cluster_error pin_error remote"},
	} {
		s := pinset.Summary{Pins: []pinset.Pin{{}}, Want: pinset.Replication{Min: tc.copies, Max: tc.copies}, Holdings: tc.holdings}
		if slices.Contains(tc.holdings, standIn) {
			s.StandIns = []peer.ID{standIn.Peer}
		}

		m := api.Translate(&s)
		var words []string
		for _, h := range m.Entries {
			words = append(words, h.Status.String())
		}
		if got := strings.Join(words, " "); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}

		for _, h := range tc.holdings {
			if !slices.Contains(m.Entries, h) && !slices.Contains(m.Details, h) {
				t.Errorf("%s: pinfold's own word is lost: %+v", name, h)
			}
		}
	}
}
