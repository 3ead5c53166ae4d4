package fetch

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/wait"
)

const (
	maxReadDAGs = 256 // number of DAGs whose holders are remembered

	// A member is asked for as much as it sends in queueTime. The other blocks that are read ahead
	// wait here, because it is not yet known who will be free first.
	queueTime = 300 * time.Millisecond
	hedgeTime = 2 * queueTime // after this time, a faster holder is asked for the block, too

	surveyPause = time.Second      // between two searches for more holders
	rateLife    = 10 * time.Second // see forgetOldRates

	guessedRate = 1 << 20  // in bytes per second
	guessedSize = 32 << 10 // of a block that is not read ahead, in bytes
)

// holders spreads the reads of one DAG over the members that have it. It is safe for concurrent use.
type holders struct {
	lines *lines
	turn  chan struct{} // keeps the reads that wait in order
	freed chan struct{} // wakes the first of them

	mu       sync.Mutex
	byMember map[peer.ID]*holder
	surveyed time.Time
}

type holder struct {
	has            bool      // whether the member had the latest block that it was asked about
	load           uint64    // bytes that it has yet to send
	since          time.Time // when a read last ended, or load last rose from 0
	bytes, seconds float64   // what it has sent lately, and how long that took
}

func newHolders(ls *lines) *holders {
	return &holders{lines: ls, turn: make(chan struct{}, 1), freed: make(chan struct{}, 1), byMember: map[peer.ID]*holder{}}
}

// timeFor returns how long the member needs to send some bytes, in seconds.
func (h *holder) timeFor(bytes uint64) float64 {
	if h.seconds == 0 {
		return float64(bytes) / guessedRate
	}
	return float64(bytes) * h.seconds / max(h.bytes, 1)
}

// update changes what is known about a member.
func (hs *holders) update(id peer.ID, change func(*holder)) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.byMember[id] == nil {
		hs.byMember[id] = &holder{}
	}
	change(hs.byMember[id])
	select {
	case hs.freed <- struct{}{}:
	default:
	}
}

func (hs *holders) note(id peer.ID, has bool) { hs.update(id, func(h *holder) { h.has = has }) }

// take returns the holder among some members that would send a block first, and adds the block to its load. It
// returns "" if there is none, or if fits refuses that holder. Holders nearby get all at once, because the others would only delay them.
func (hs *holders) take(among map[peer.ID]bool, size uint64, fits func(*holder) bool) (id peer.ID, isKnown bool) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	var best *holder
	isNearby := false
	for other, h := range hs.byMember {
		if !h.has || !among[other] {
			continue
		}
		near := hs.lines.of(other).isNearby()
		isBetter := near
		if best == nil || near == isNearby {
			isBetter = best == nil || h.timeFor(h.load+size) < best.timeFor(best.load+size)
		}
		if isBetter {
			id, best = other, h
			isNearby = near
		}
	}
	if best == nil || !isNearby && !fits(best) {
		return "", best != nil
	}

	if best.load == 0 {
		best.since = time.Now()
	}
	best.load += size
	return id, true
}

// assume makes the member in sender a holder if none of some members is known as one.
func (hs *holders) assume(among map[peer.ID]bool, sender *atomic.Value) {
	id, _ := sender.Load().(peer.ID)
	if _, isKnown := hs.take(among, 0, func(*holder) bool { return false }); !isKnown && among[id] {
		hs.note(id, true)
	}
}

// next is like take, for a block that must not wait.
func (hs *holders) next(among map[peer.ID]bool, size uint64) peer.ID {
	id, _ := hs.take(among, size, func(*holder) bool { return true })
	return id
}

// faster is like take, for a holder that needs less than half of the time for which the block has been awaited.
func (hs *holders) faster(among map[peer.ID]bool, size uint64, waited time.Duration) peer.ID {
	id, _ := hs.take(among, size, func(h *holder) bool { return 2*h.timeFor(h.load+size) < waited.Seconds() })
	return id
}

// await is like take, and waits until the holder has room.
func (hs *holders) await(ctx context.Context, among map[peer.ID]bool, size uint64, sender *atomic.Value) peer.ID {
	select {
	case hs.turn <- struct{}{}:
		defer func() { <-hs.turn }()
	case <-ctx.Done():
		return ""
	}

	hs.forgetOldRates()
	hasRoom := func(h *holder) bool { return h.load <= size || h.timeFor(h.load) < queueTime.Seconds() }
	for {
		hs.assume(among, sender) // otherwise one miss would make all who wait ask all members
		if id, isKnown := hs.take(among, size, hasRoom); id != "" || !isKnown {
			return id
		}
		select {
		case <-hs.freed:
		case <-ctx.Done():
			return ""
		}
	}
}

// forgetOldRates gives slow members another chance. Only a block that nobody waits for yet should take that risk.
func (hs *holders) forgetOldRates() {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	for _, h := range hs.byMember {
		if h.load == 0 && time.Since(h.since) > rateLife {
			h.bytes, h.seconds = 0, 0
		}
	}
}

// end takes a block off a member's load. sent is the number of bytes that have come. isLate is true if the
// reader has not waited for them.
func (hs *holders) end(id peer.ID, size uint64, sent int, isLate bool) {
	hs.update(id, func(h *holder) {
		h.load -= size
		if sent > 0 {
			sent = max(sent, guessedSize) // a small block takes a round trip, which says little about the rate
		}
		if sent > 0 || isLate {
			took := time.Since(h.since).Seconds()
			kept := math.Exp(-took) // the rate is that of about the last second
			h.bytes = kept*h.bytes + float64(sent)
			h.seconds = kept*h.seconds + took
		}
		h.since = time.Now()
	})
}

// survey finds more holders in the background, at most once in surveyPause, and only while other blocks are on their way.
// has asks one member.
func (hs *holders) survey(tasks *wait.Tasks, among map[peer.ID]bool, has func(context.Context, peer.ID) (bool, error)) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if len(among) < 2 || time.Since(hs.surveyed) < surveyPause {
		return
	}
	isBusy := false
	for id, h := range hs.byMember {
		if h.has && among[id] && hs.lines.of(id).isNearby() {
			return
		}
		isBusy = isBusy || h.load > 0
	}
	if !isBusy {
		return
	}

	hs.surveyed = time.Now()
	for id := range among {
		isKnown := hs.byMember[id] != nil && hs.byMember[id].has
		tasks.Detach(tasks.Context(), surveyPause, func(ctx context.Context) {
			if !isKnown {
				if yes, err := has(ctx, id); err != nil || !yes {
					return
				}
				hs.note(id, true)
			}
			_, _ = hs.lines.ping(ctx, id) // without an answer, the member does not count as nearby
		})
	}
}
