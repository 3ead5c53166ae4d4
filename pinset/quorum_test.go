package pinset

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
)

func TestSloppyQuorum(t *testing.T) {
	has := Holding{Name: "has", Assigned: true, Local: Local{Status: StatusPinned}}
	fetches := Holding{Name: "fetches", Assigned: true, Local: Local{Status: StatusPinning}}
	full := Holding{Name: "full", Assigned: true, Local: Local{Status: StatusRefused, Error: "no space"}}
	off := Holding{Name: "off", Assigned: true, Offline: true}
	offWithCopy := Holding{Name: "off", Assigned: true, Offline: true, Local: has.Local}
	slow := Holding{Name: "slow", Assigned: true, Late: true}
	ownersHere := Holding{Peer: "self", Assigned: true, Local: Local{Status: StatusPinned, External: true}}
	ownersThere := Holding{Assigned: true, Local: ownersHere.Local}
	standIn := Holding{Name: "next", Peer: "next"}

	for name, tc := range map[string]struct {
		holdings              []Holding
		reached, needsOffline bool
		obstacles             string
	}{
		"all have it":                   {[]Holding{has, has}, true, false, ""},
		"the other holder fetches":      {[]Holding{has, fetches}, false, false, ""},
		"the other holder is slow":      {[]Holding{has, slow}, false, false, ""},
		"the other holder is full":      {[]Holding{has, full}, true, false, "full: no space"},
		"the other holder is offline":   {[]Holding{has, off}, true, true, "off: offline"},
		"the owner's pin here":          {[]Holding{ownersHere, off}, true, true, "off: offline"},
		"the owner's pin elsewhere":     {[]Holding{ownersThere, off}, false, true, "off: offline"},
		"a stand-in makes a copy":       {[]Holding{has, off, standIn}, false, false, "off: offline"},
		"the only copy is offline":      {[]Holding{offWithCopy, full}, false, false, "full: no space"},
		"nobody who is online has room": {[]Holding{full, off}, false, true, "full: no space; off: offline"},
	} {
		t.Run(name, func(t *testing.T) {
			s := Summary{Want: Replication{Min: 2, Max: 2}, Allocation: make([]peer.ID, 2), Holdings: tc.holdings}
			for _, h := range tc.holdings {
				if h.Status == StatusPinned {
					s.Copies++
				}
				if !h.Assigned {
					s.StandIns = append(s.StandIns, h.Peer)
				}
			}

			if got := s.HasSloppyQuorum("self"); got != tc.reached {
				t.Errorf("HasSloppyQuorum() = %t", got)
			}
			if got := s.NeedsOfflineMember(); got != tc.needsOffline {
				t.Errorf("NeedsOfflineMember() = %t", got)
			}
			if got := s.Obstacles(); got != tc.obstacles {
				t.Errorf("Obstacles() = %q, want %q", got, tc.obstacles)
			}
		})
	}
}
