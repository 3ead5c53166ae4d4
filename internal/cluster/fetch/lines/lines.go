// Package lines knows the connections to the other members: their round trips, their rates, and how many
// requests for blocks they take at a time.
package lines

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	nearby = 5 * time.Millisecond // a member with a shorter round trip is in the same network

	// The least round trip is that of the last one or two such periods, because a laptop can move.
	basePeriod = 5 * time.Minute

	// MeasureTimeout limits all pings of one call of Measure.
	MeasureTimeout = time.Second

	// MaxSilence is how long a member may send nothing at all, before its requests fail.
	MaxSilence = 2 * time.Minute
)

// Pinger measures round trips.
type Pinger interface {
	// Ping returns how long a connected member takes to answer.
	Ping(context.Context, peer.ID) (time.Duration, error)
}

// Lines knows how far away the members are. It is safe for concurrent use.
type Lines struct {
	pinger Pinger

	mu       sync.Mutex
	byMember map[peer.ID]line
}

type line struct {
	least, before time.Duration // the least round trips in this period and in the one before, or 0
	period        time.Time     // when this period began
	measuring     chan struct{} // contains a value while Measure runs
}

// New returns Lines that know no member yet.
func New(p Pinger) *Lines { return &Lines{pinger: p, byMember: map[peer.ID]line{}} }

// update records a round trip, unless that is 0.
func (ls *Lines) update(id peer.ID, took time.Duration) line {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byMember[id]
	if l.measuring == nil {
		l.measuring = make(chan struct{}, 1)
	}
	if age := time.Since(l.period); age >= 2*basePeriod {
		l.least, l.before, l.period = 0, 0, time.Now()
	} else if age >= basePeriod {
		l.least, l.before, l.period = 0, l.least, time.Now()
	}

	l.least = leastKnown(l.least, took)
	ls.byMember[id] = l
	return l
}

func leastKnown(a, b time.Duration) time.Duration { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// Base returns the round trip without any queue, or 0 if that is not known.
func (ls *Lines) Base(id peer.ID) time.Duration {
	l := ls.update(id, 0)
	return leastKnown(l.least, l.before)
}

// IsNearby reports whether a member is known to be in this computer's network.
func (ls *Lines) IsNearby(id peer.ID) bool {
	base := ls.Base(id)
	return base > 0 && base < nearby
}

// Ping measures a round trip, and returns how much of it was spent in queues.
func (ls *Lines) Ping(ctx context.Context, id peer.ID) (delay time.Duration, err error) {
	took, err := ls.pinger.Ping(ctx, id)
	if err != nil {
		return 0, err
	}
	took = max(took, time.Nanosecond)
	ls.update(id, took)
	return took - ls.Base(id), nil
}

// Measure is like IsNearby, but measures a line that is not known. A line that seems only a little too long
// is measured again, because a busy computer answers late.
func (ls *Lines) Measure(ctx context.Context, id peer.ID) (isNearby bool) {
	ctx, cancel := context.WithTimeout(ctx, MeasureTimeout)
	defer cancel()
	measuring := ls.update(id, 0).measuring
	select {
	case measuring <- struct{}{}:
		defer func() { <-measuring }()
	case <-ctx.Done():
		return ls.IsNearby(id)
	}

	for range 3 {
		if ls.IsNearby(id) || ls.Base(id) > 4*nearby {
			break
		}
		if _, err := ls.Ping(ctx, id); err != nil {
			break
		}
	}
	return ls.IsNearby(id)
}
