package members

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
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
		start, announced := time.Unix(1e9, 0), 0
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
