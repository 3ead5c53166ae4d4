package uplink

import (
	"context"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A ping waits behind all that was written before it. So its reply acknowledges that data, and shows the queue.

const (
	paceStep  = 200 * time.Millisecond
	pingPause = 40 * time.Millisecond  // between two pings to a member, for each member that is pinged
	delayTime = 600 * time.Millisecond // the delay is the least in this time, because jitter only adds to it
	rateTime  = time.Second            // over which the delivered rate is measured
	paceIdle  = 3 * time.Second        // after this time without data, the pings end

	// The window of a member is what it has lately received in windowTime. yamux drops a connection
	// whose queue is longer than ten seconds.
	windowTime  = 2 * time.Second
	leastWindow = 16 << 10    // in bytes
	windowLife  = time.Minute // without data
)

// receiver is a member in another home. pacer.mu guards it.
type receiver struct {
	writers      int
	used, served time.Time // when an answer has last ended, and when a block has last begun

	window  int
	written int           // bytes since its last ping was sent
	unacked int           // bytes that no reply has acknowledged
	isFull  chan struct{} // gets a value when the next ping is due early
	pinged  time.Time     // when the running ping was sent, or zero
	pings   bool          // whether keepPinging runs
}

func (r *receiver) hasRoom() bool { return r.unacked < r.window }

func (r *receiver) noteWritten(bytes int) {
	r.written += bytes
	r.unacked += bytes
	if r.written >= r.window/2 {
		wait.Signal(r.isFull)
	}
}

// resize takes the bytes that have arrived within some time. The window shrinks only behind a long queue,
// because otherwise there can have been nothing more to send.
func (r *receiver) resize(bytes int, within, delay time.Duration) {
	measured := int(min(float64(bytes)*float64(windowTime)/float64(max(within, time.Millisecond)), 1<<30))
	if measured > r.window || delay > windowTime {
		r.window = max(measured, leastWindow)
	}
}

type pingReply struct {
	at    time.Time
	delay time.Duration
	bytes int
}

// begin counts a writer, and starts the pings and the controller if they do not run. p.mu must be held.
func (p *pacer) begin(to peer.ID) *receiver {
	r := p.receivers[to]
	if r == nil || !r.pings && time.Since(r.used) > windowLife {
		r = &receiver{window: leastWindow, isFull: make(chan struct{}, 1)}
		p.receivers[to] = r
	}
	if !r.pings {
		r.pings = true
		p.Tasks.Go(p.Tasks.Context(), func(ctx context.Context) { p.keepPinging(ctx, to, r) })
	}
	if !p.isRunning {
		p.isRunning = true
		p.credit = headStart
		p.replies = []pingReply{{at: time.Now()}}
		p.Tasks.Go(p.Tasks.Context(), p.control)
	}

	r.writers++
	return r
}

// pinging returns the number of members that get pings. p.mu must be held.
func (p *pacer) pinging() (count int) {
	for _, r := range p.receivers {
		if r.pings {
			count++
		}
	}
	return count
}

// keepPinging pings a member until it gets no more data.
func (p *pacer) keepPinging(ctx context.Context, id peer.ID, r *receiver) {
	for before := time.Now(); ctx.Err() == nil; {
		p.mu.Lock()
		if r.writers == 0 && r.unacked == 0 && (time.Since(r.used) > paceIdle || p.Lines.IsNearby(id)) {
			r.pings = false
			p.mu.Unlock()
			return
		}
		bytes := r.written
		r.written = 0
		r.pinged = time.Now()
		pause := pingPause * time.Duration(p.pinging())
		p.mu.Unlock()

		limited, cancel := context.WithTimeout(ctx, lines.MaxSilence)
		delay, err := p.Lines.Ping(limited, id)
		cancel()
		p.update(func() {
			within := time.Since(before) // from the earliest moment at which the bytes can have left
			before, r.pinged = r.pinged, time.Time{}
			r.unacked -= bytes // after an error, the writes show whether the line works
			if err == nil && !p.Lines.IsNearby(id) {
				r.resize(bytes, within, delay)
				p.replies = append(p.replies, pingReply{time.Now(), delay, bytes})
			}
		})

		select {
		case <-r.isFull:
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// control steps the pace while there are receivers.
func (p *pacer) control(ctx context.Context) {
	for isRunning := true; isRunning && wait.Sleep(ctx, paceStep) == nil; {
		p.mu.Lock()
		p.last = p.sample(time.Now())
		if p.Yields() {
			p.pace = p.pace.next(p.last)
		}
		p.isLimited = false
		p.isRunning = p.pinging() > 0
		isRunning = p.isRunning
		p.mu.Unlock()
	}
}

// sample sums up the recent replies. p.mu must be held.
func (p *pacer) sample(now time.Time) paceSample {
	for len(p.replies) > 1 && now.Sub(p.replies[1].at) > rateTime {
		p.replies = p.replies[1:]
	}

	s := paceSample{took: paceStep, isLimited: p.isLimited}
	var delays []time.Duration
	var bytes int
	for _, reply := range p.replies[1:] {
		bytes += reply.bytes
		if now.Sub(reply.at) <= delayTime {
			delays = append(delays, reply.delay)
		}
	}
	if bytes > 0 {
		last := p.replies[len(p.replies)-1]
		s.delivered = float64(bytes) / max(last.at.Sub(p.replies[0].at), rateTime/2).Seconds()
	}

	// Behind a long queue, no ping has returned lately. Those on their way have waited at least so long.
	hasReplies := len(delays) > 0
	for id, r := range p.receivers {
		s.hasData = s.hasData || r.writers > 0
		if !hasReplies && !r.pinged.IsZero() {
			delays = append(delays, now.Sub(r.pinged)-p.Lines.Base(id))
		}
	}
	if len(delays) > 0 {
		s.delay = max(0, slices.Min(delays))
	}
	return s
}

// Upload returns how fast this peer sends data to members in other homes.
func (u *Uplink) Upload() (up pinset.Upload) {
	p := u.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	up.Yields = p.Yields != nil && p.Yields()
	up.Unpaced = uint64(p.pace.unpaced)
	if p.isRunning && up.Yields {
		up.Rate = uint64(p.last.delivered)
		up.IsHoldingBack = p.last.isLimited && !p.pace.isMeasuring
	}
	return up
}
