package overview

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestAlarmStaysWhenABrokenMemberGoesOffline(t *testing.T) {
	now := time.Now()
	c := circumstances{now: now, offline: map[peer.ID]time.Time{"bob": now}, diskAway: map[peer.ID]bool{"bob": true}}
	s := pinset.Summary{Copies: 1, Short: 1, Holdings: []pinset.Holding{
		{Peer: "ann", Assigned: true, Local: pinset.Local{Status: pinset.StatusPinned}},
		{Peer: "bob", Assigned: true},
	}}
	if it := newItem(s, 1, c); it.State != ItemShort {
		t.Errorf("a whole item is %s", it.State)
	}

	s.Split = &pinset.SplitStatus{Complete: true, Members: []pinset.SplitShare{{Peer: "ann", Held: 1}, {Peer: "bob", Missing: 1}}}
	if it := newSplitItem(s, 1, c, nil); it.State != ItemShort {
		t.Errorf("a split item is %s", it.State)
	}
}
