package volunteer

import (
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	requestsPerHour = 720
	requestsAtOnce  = 32
	preferredPerDay = maxRounds + 2 // requests of a known volunteer that count as such; those of all volunteers fit into a day
)

// requestLimits decides which requests the publisher reads. Half of each limit is kept for known
// volunteers. The zero value is ready, and safe for concurrent use.
type requestLimits struct {
	mu        sync.Mutex
	hour, day time.Time       // when the counts began
	all       requestCount    // of everybody
	others    requestCount    // of newcomers, and of volunteers who ask too often
	preferred map[peer.ID]int // today's requests of known volunteers
}

type requestCount struct{ thisHour, open int }

// admit reports whether a request may be read. If so, call done after it.
func (l *requestLimits) admit(from peer.ID, known bool, now time.Time) (done func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.hour) >= time.Hour {
		l.hour = now
		l.all.thisHour = 0
		l.others.thisHour = 0
	}
	if now.Sub(l.day) >= 24*time.Hour {
		l.day = now
		l.preferred = map[peer.ID]int{}
	}

	counts := []*requestCount{&l.all}
	switch {
	case l.all.thisHour >= requestsPerHour || l.all.open >= requestsAtOnce:
		return nil, false
	case known && l.preferred[from] < preferredPerDay:
		l.preferred[from]++
	case l.others.thisHour >= requestsPerHour/2 || l.others.open >= requestsAtOnce/2:
		return nil, false
	default:
		counts = append(counts, &l.others)
	}

	for _, c := range counts {
		c.thisHour++
		c.open++
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, c := range counts {
			c.open--
		}
	}, true
}
