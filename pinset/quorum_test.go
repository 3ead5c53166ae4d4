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
		holdings  []Holding
		reached   bool
		obstacles string
	}{
		"all have it":                   {[]Holding{has, has}, true, ""},
		"the other holder fetches":      {[]Holding{has, fetches}, false, ""},
		"the other holder is slow":      {[]Holding{has, slow}, false, ""},
		"the other holder is full":      {[]Holding{has, full}, true, "full: no space"},
		"the other holder is offline":   {[]Holding{has, off}, true, "off: offline"},
		"the owner's pin here":          {[]Holding{ownersHere, off}, true, "off: offline"},
		"the owner's pin elsewhere":     {[]Holding{ownersThere, off}, false, "off: offline"},
		"a stand-in makes a copy":       {[]Holding{has, off, standIn}, false, "off: offline"},
		"the only copy is offline":      {[]Holding{offWithCopy, full}, false, "full: no space"},
		"nobody who is online has room": {[]Holding{full, off}, false, "full: no space; off: offline"},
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
			if got := s.Obstacles(); got != tc.obstacles {
				t.Errorf("Obstacles() = %q, want %q", got, tc.obstacles)
			}
		})
	}
}

func TestOutlook(t *testing.T) {
	waits := func(r Reason) Holding { return Holding{Assigned: true, Local: Local{Status: StatusWaiting, Reason: r}} }
	has := Holding{Assigned: true, Local: Local{Status: StatusPinned}}
	fetches := Holding{Assigned: true, Local: Local{Status: StatusPinning}}
	full := Holding{Assigned: true, Local: Local{Status: StatusRefused}}
	off := Holding{Assigned: true, Offline: true}
	next := []peer.ID{"next"}

	for name, tc := range map[string]struct {
		status Summary
		want   Outlook
	}{
		"nobody is assigned":                  {Summary{}, NoCopyComing},
		"all holders have it":                 {Summary{Holdings: []Holding{has, has}}, NoCopyComing},
		"the holder is full":                  {Summary{Holdings: []Holding{full}}, NoCopyComing},
		"a member that is no holder fetches":  {Summary{Holdings: []Holding{full, {Local: fetches.Local}}}, NoCopyComing},
		"the stand-in is full, too":           {Summary{Holdings: []Holding{full, {Peer: "next", Local: full.Local}}, StandIns: next}, NoCopyComing},
		"the other holder is offline":         {Summary{Holdings: []Holding{full, off}}, CopyPostponed},
		"the holder has paused":               {Summary{Holdings: []Holding{waits(ReasonPaused)}}, CopyPostponed},
		"the holder is outside its hours":     {Summary{Holdings: []Holding{waits(ReasonHours)}}, CopyPostponed},
		"the holder is at its traffic limit":  {Summary{Holdings: []Holding{waits(ReasonTraffic)}}, CopyPostponed},
		"the other holder's node is down":     {Summary{Holdings: []Holding{off, waits(ReasonNodeDown)}}, CopyStalled},
		"the holder's disk is away":           {Summary{Holdings: []Holding{waits(ReasonDiskAway)}}, CopyStalled},
		"one of the holders fetches":          {Summary{Holdings: []Holding{off, fetches, full}}, CopyComing},
		"the stand-in has not been asked yet": {Summary{Holdings: []Holding{off}, StandIns: next}, CopyComing},
		"the parts are still being made":      {Summary{Pins: []Pin{{Split: true}}}, CopyComing},
	} {
		if got := tc.status.Outlook(); got != tc.want {
			t.Errorf("%s: Outlook() = %d, want %d", name, got, tc.want)
		}
	}
}
