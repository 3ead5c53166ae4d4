package members

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestRefusalsAreAnnouncedRarely(t *testing.T) {
	for _, tc := range []struct {
		name  string
		scan  time.Duration
		every time.Duration // time between two changes
		most  int
	}{
		{"a member has no space for a moment", 0, 30 * time.Second, 60},
		{"changes of a small pinset", 100 * time.Millisecond, time.Second, 60},
		{"changes of a large pinset", 10 * time.Second, time.Second, 12},
	} {
		start := time.Unix(1e9, 0)
		announced := 0
		p := &presence{outage: 10 * time.Minute, settled: start, members: map[peer.ID]memberPresence{}, changed: make(chan struct{})}
		for at := time.Duration(0); at < time.Hour; at += time.Second {
			changed := p.changed
			p.updateRefusals(start.Add(at), uint64(at/tc.every), tc.scan)
			if isClosed(changed) {
				announced++
			}
		}
		if announced == 0 || announced > tc.most {
			t.Errorf("%s: announced %d times in an hour", tc.name, announced)
		}
	}
}

func TestSilence(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	ago := func(days time.Duration) time.Time { return now.Add(-days * day) }
	for name, tc := range map[string]struct {
		member        memberPresence
		awake, absent time.Duration
		want          bool
	}{
		"a long holiday":                 {memberPresence{lastSeen: ago(29)}, day, 3 * day, false},
		"over 30 days":                   {memberPresence{lastSeen: ago(31)}, day, 3 * day, true},
		"a longer absent wins":           {memberPresence{lastSeen: ago(31)}, day, 60 * day, false},
		"absent is off":                  {memberPresence{lastSeen: ago(400)}, day, 0, false},
		"this peer has just woken up":    {memberPresence{lastSeen: ago(31)}, time.Minute, 3 * day, false},
		"it was silent before the sleep": {memberPresence{lastSeen: ago(31), isSilent: true}, time.Minute, 3 * day, true},
		"it is heard again":              {memberPresence{lastSeen: now, isSilent: true}, time.Minute, 3 * day, false},
		"another has passed its report":  {memberPresence{lastSeen: ago(31), reported: ago(1)}, day, 3 * day, false},
		"its report is from the future":  {memberPresence{lastSeen: ago(31), reported: ago(-400)}, day, 3 * day, true},
		"never heard, and new":           {memberPresence{}, day, 3 * day, false},
		"never heard, and long known":    {memberPresence{known: ago(31)}, day, 3 * day, true},
	} {
		tc.member.noteSilence(now, now.Add(-tc.awake), 0, SilenceLimit(tc.absent))
		if tc.member.isSilent != tc.want {
			t.Errorf("%s: silent = %t, want %t", name, tc.member.isSilent, tc.want)
		}
	}
}

func TestGoalStaysUntilItIsReached(t *testing.T) {
	var g goal
	start := time.Now()
	for minute, step := range []struct{ have, ahead, wantMoved uint64 }{
		{0, 10, 0}, {10, 20, 1}, {20, 30, 2}, // it keeps up with a stream
		{25, 90, 3},                // it is slow, but comes closer
		{25, 100, 3}, {25, 110, 3}, // it is stuck
	} {
		next := func(s pinset.PeerState) uint64 { return step.ahead - s.Blocks }
		g.advance(start.Add(time.Duration(minute)*time.Minute), pinset.PeerState{Blocks: step.have}, next)
		if got := uint64(g.moved.Sub(start).Minutes()); got != step.wantMoved {
			t.Errorf("minute %d: it has last come closer in minute %d, want %d", minute, got, step.wantMoved)
		}
	}
}
