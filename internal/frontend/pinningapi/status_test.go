package pinningapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// A client takes "failed" for final, so a request fails only if no member will store it.
func TestRequestFailsOnlyIfNoMemberTakesIt(t *testing.T) {
	full := pinset.Holding{Peer: "a", Name: "alice", Assigned: true, Local: pinset.Local{Status: pinset.StatusRefused, Error: "the disk is full"}}
	away := pinset.Holding{Peer: "b", Name: "bob", Assigned: true, Offline: true}
	sleeper := pinset.Holding{Peer: "d", Assigned: true, Offline: true, Local: pinset.Local{Status: pinset.StatusPinned}}
	busy := pinset.Holding{Peer: "c", Name: "carol", Assigned: true, Local: pinset.Local{Status: pinset.StatusPinning}}
	has := pinset.Holding{Peer: "e", Assigned: true, Local: sleeper.Local}
	done := pinner.Progress{Done: true}
	noSpace := pinner.Progress{Failure: pinset.Errorf(pinset.KindRefused, "no member has enough space")}
	removed := pinner.Progress{Failure: pinset.NotFound("removed")}

	for name, tc := range map[string]struct {
		checked         pinner.Progress
		holdings        []pinset.Holding
		status, details string
		holders         []peer.ID
	}{
		"the copy is there":                     {done, []pinset.Holding{has}, pinned, "copies: 1", []peer.ID{"e"}},
		"a copy, and no answer of a member yet": {pinner.Progress{}, []pinset.Holding{has}, pinning, "copies: 1", []peer.ID{"e"}},
		"the only copy is offline":              {done, []pinset.Holding{sleeper}, pinning, "No member that has the data is online", nil},
		"nobody has space":                      {noSpace, []pinset.Holding{full}, failed, "no member has enough space", []peer.ID{"a"}},
		"the status lacks the pin":              {removed, nil, queued, "copies: 0", nil},
		"the other holder is offline":           {pinner.Progress{}, []pinset.Holding{full, away}, queued, "alice: the disk is full", []peer.ID{"a"}},
		"the other holder fetches":              {pinner.Progress{}, []pinset.Holding{full, busy}, pinning, "copies: 0", []peer.ID{"a", "c"}},
	} {
		s := pinset.Summary{Pins: []pinset.Pin{{}}, Holdings: tc.holdings}
		for _, h := range tc.holdings {
			s.Allocation = append(s.Allocation, h.Peer)
			if h.Status == pinset.StatusPinned {
				s.Copies++
			}
		}
		tc.checked.Status = s
		got := describe(tc.checked)
		if got.status != tc.status || !strings.Contains(got.details, tc.details) || !slices.Equal(got.holders, tc.holders) {
			t.Errorf("%s: %+v, want %s with %q and the holders %q", name, got, tc.status, tc.details, tc.holders)
		}
	}
}

func TestFewAddressesIncludeEachWayToTheNode(t *testing.T) {
	const browser, private, loopback = "/ip4/8.8.8.8/udp/1/webrtc-direct", "/ip4/192.168.1.2/tcp/1", "/ip4/127.0.0.1/tcp/1"
	all := []string{browser, "no address", loopback, loopback}
	for port := range 5 {
		all = append(all, fmt.Sprint("/ip4/8.8.8.8/tcp/", port+1))
	}
	all = append(all, private)
	if got, want := httpserver.BestAddrs(all, 4), []string{"/ip4/8.8.8.8/tcp/1", private, loopback, "/ip4/8.8.8.8/tcp/2"}; !slices.Equal(got, want) {
		t.Errorf("the best four: %q, want %q", got, want)
	}
	if got := httpserver.BestAddrs(all, 20); len(got) != 8 {
		t.Errorf("%q, want each valid address once", got)
	}
}

// Clients page by the time of creation, so they would miss one of two requests with the same time.
func TestRequestsOfOneInstantGetDifferentTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(1500 * time.Microsecond)
		var a account
		first, second := a.nextCreated(), a.nextCreated()
		if second.Sub(first) != time.Millisecond || !first.Equal(first.Truncate(time.Millisecond)) {
			t.Errorf("%v and %v, want whole milliseconds that follow each other", first, second)
		}
	})
}
