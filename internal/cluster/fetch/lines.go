package fetch

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

const (
	nearby = 5 * time.Millisecond // a member with a shorter round trip is in the same network

	// The least round trip is that of the last one or two such periods, because a laptop can move.
	basePeriod = 5 * time.Minute

	pingTimeout = time.Second // of all pings with which isNearby measures a line
	minMeasured = 64 << 10    // an answer with fewer bytes only shows the round trip, and not the rate
)

// lines knows how far away the members are, and how fast they send. It is safe for concurrent use.
type lines struct {
	network   Network
	measuring sync.Map // see takeSlot

	mu       sync.Mutex
	byMember map[peer.ID]line
}

type line struct {
	least, before time.Duration // the least round trips in this period and in the one before, or 0
	period        time.Time     // when this period began
	rate          float64       // of one request, in bytes per second; 0 if not known
	lateUntil     time.Time     // see noteLate
	lateFor       time.Duration
}

func (ls *lines) of(id peer.ID) line {
	return ls.update(id, func(*line) {})
}

func (ls *lines) update(id peer.ID, change func(*line)) line {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byMember[id]
	if age := time.Since(l.period); age >= 2*basePeriod {
		l.least, l.before, l.period = 0, 0, time.Now()
	} else if age >= basePeriod {
		l.least, l.before, l.period = 0, l.least, time.Now()
	}

	change(&l)
	ls.byMember[id] = l
	return l
}

// base returns the round trip without any queue, or 0 if that is not known.
func (l line) base() time.Duration {
	return min(cmp.Or(l.least, l.before), cmp.Or(l.before, l.least))
}

func (l line) isNearby() bool { return l.base() > 0 && l.base() < nearby }

// ping measures a round trip, and returns how much of it was spent in queues.
func (ls *lines) ping(ctx context.Context, id peer.ID) (delay time.Duration, err error) {
	took, err := ls.network.Ping(ctx, id)
	if err != nil {
		return 0, err
	}
	took = max(took, time.Nanosecond)
	l := ls.update(id, func(l *line) { l.least = min(cmp.Or(l.least, took), took) })
	return took - l.base(), nil
}

// isNearby reports whether a member is in this computer's network. It measures the line if that is not known.
// A line that seems only a little too long is measured again, because a busy computer answers late.
func (ls *lines) isNearby(ctx context.Context, id peer.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	release, err := takeSlot(ctx, &ls.measuring, id, 1)
	if err != nil {
		return ls.of(id).isNearby()
	}
	defer release()

	for range 3 {
		if l := ls.of(id); l.isNearby() || l.base() > 4*nearby {
			break
		}
		if _, err := ls.ping(ctx, id); err != nil {
			break
		}
	}
	return ls.of(id).isNearby()
}

// noteAnswer records how long a member took to send some bytes.
func (ls *lines) noteAnswer(id peer.ID, bytes uint64, took time.Duration) {
	if bytes < minMeasured && took < time.Second {
		return
	}
	rate := max(1, float64(bytes)/max(took, time.Millisecond).Seconds())
	ls.update(id, func(l *line) { l.rate = (cmp.Or(l.rate, rate) + rate) / 2 })
}

// For so long, this peer takes no names of a member that has not passed blocks on in time.
const (
	firstLateTime = 4 * time.Second // short, because that member may itself have waited for a third one
	maxLateTime   = 10 * time.Minute
)

// lateAgainTime is how soon after its return a member must be late again for that to count as a repeat.
const lateAgainTime = 20 * time.Second

// noteLate records that a member was late. Each further try costs the sender some blocks, so one that is
// late again as soon as it is tried is left out for longer.
func (ls *lines) noteLate(id peer.ID) {
	ls.update(id, func(l *line) {
		since := time.Since(l.lateUntil)
		switch {
		case since < 0:
			return
		case since < lateAgainTime:
			l.lateFor = min(4*l.lateFor, maxLateTime)
		default:
			l.lateFor = firstLateTime
		}
		l.lateUntil = time.Now().Add(l.lateFor)
	})
}

// reach returns the members of which this peer takes names; see blocksArgs.Reach.
func (ls *lines) reach(asked peer.ID) []peer.ID {
	ids := []peer.ID{asked} // so that the list is never empty
	for _, s := range ls.network.Peers() {
		isDirect := s.Connected && s.Connection != pinset.ConnectionRelayed
		if isDirect && s.ID != asked && len(ids) < maxReach && time.Now().After(ls.of(s.ID).lateUntil) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
