package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	paceStep   = 200 * time.Millisecond
	pingPause  = 40 * time.Millisecond  // between two pings to a member, for each member that is pinged
	delayTime  = 600 * time.Millisecond // the delay is the least in this time, because jitter only adds to it
	rateTime   = time.Second            // over which the delivered rate is measured
	paceIdle   = 3 * time.Second        // after this time without data, the pings end
	pieceTime  = 10 * time.Millisecond  // for which one write may fill the line
	leastPiece = 2 << 10                // in bytes

	// headStart is how many bytes go to readers at once after a pause. The first block of a file
	// would otherwise wait until the pace has found the speed of the line.
	headStart = 512 << 10
)

// pacer sends data to members in other homes at the rate that a pace allows. It is safe for concurrent use.
type pacer struct {
	lines  *lines
	tasks  *wait.Tasks
	yields func() bool

	mu        sync.Mutex
	pace      pace
	last      paceSample
	receivers map[peer.ID]*receiver
	replies   []pingReply // those of the last rateTime, and one before; the oldest first
	next      time.Time   // when the next piece may leave
	credit    int         // what is left of headStart
	isLimited bool        // since the last step
	isRunning bool        // whether control runs
}

type receiver struct {
	writers int
	written int // bytes since its last ping was sent
	used    time.Time
	pinged  time.Time // when the running ping was sent, or zero
}

// pingReply says that data has arrived, because a ping waits behind all that was written before it.
type pingReply struct {
	at    time.Time
	delay time.Duration
	bytes int
}

func newPacer(ls *lines, tasks *wait.Tasks, yields func() bool) *pacer {
	return &pacer{lines: ls, tasks: tasks, yields: yields, pace: firstPace(), receivers: map[peer.ID]*receiver{}}
}

// send passes data for a member to write, in pieces. isRead is true if a person may be waiting for it.
func (p *pacer) send(ctx context.Context, to peer.ID, data []byte, isRead bool, write func([]byte) error) error {
	if p.yields == nil || !p.yields() || p.lines.of(to).isNearby() {
		return write(data)
	}

	r := p.begin(to)
	defer p.locked(func() {
		r.writers--
		r.used = time.Now()
	})
	for len(data) > 0 {
		n, at := p.reserve(len(data), isRead)
		if err := wait.Sleep(ctx, time.Until(at)); err != nil {
			return err
		}
		if err := write(data[:n]); err != nil {
			return err
		}
		p.locked(func() { r.written += n })
		data = data[n:]
	}
	return nil
}

func (p *pacer) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// begin counts a writer, and starts the pings and the controller if they do not run.
func (p *pacer) begin(to peer.ID) *receiver {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.receivers[to]
	if r == nil {
		r = &receiver{}
		p.receivers[to] = r
		p.tasks.Go(p.tasks.Context(), func(ctx context.Context) { p.keepPinging(ctx, to, r) })
	}
	if !p.isRunning {
		p.isRunning = true
		p.credit = headStart
		p.replies = []pingReply{{at: time.Now()}}
		p.tasks.Go(p.tasks.Context(), p.control)
	}

	r.writers++
	return r
}

// reserve returns how many bytes may leave next, and when.
func (p *pacer) reserve(most int, isRead bool) (bytes int, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if isRead && p.credit >= most {
		p.credit -= most
		return most, now
	}

	bytes = min(most, max(leastPiece, int(p.pace.rate*pieceTime.Seconds())))
	at = p.next
	if earliest := now.Add(-pieceTime); at.Before(earliest) { // a timer that fires late must not lower the rate
		at = earliest
	}
	p.next = at.Add(time.Duration(float64(bytes) / p.pace.rate * float64(time.Second)))
	p.isLimited = p.isLimited || at.After(now)
	return bytes, at
}

// keepPinging pings a member until it gets no more data.
func (p *pacer) keepPinging(ctx context.Context, id peer.ID, r *receiver) {
	for ctx.Err() == nil {
		p.mu.Lock()
		if r.writers == 0 && (time.Since(r.used) > paceIdle || p.lines.of(id).isNearby()) {
			delete(p.receivers, id)
			p.mu.Unlock()
			return
		}
		bytes := r.written
		r.written = 0
		r.pinged = time.Now()
		pause := pingPause * time.Duration(len(p.receivers))
		p.mu.Unlock()

		limited, cancel := context.WithTimeout(ctx, blockTimeout)
		delay, err := p.lines.ping(limited, id)
		cancel()
		p.locked(func() {
			r.pinged = time.Time{}
			if err == nil && !p.lines.of(id).isNearby() {
				p.replies = append(p.replies, pingReply{time.Now(), delay, bytes})
			}
		})
		_ = wait.Sleep(ctx, pause) // fails if ctx ends
	}
}

// control steps the pace while there are receivers.
func (p *pacer) control(ctx context.Context) {
	for isRunning := true; isRunning && wait.Sleep(ctx, paceStep) == nil; {
		p.mu.Lock()
		p.last = p.sample(time.Now())
		p.pace = p.pace.next(p.last)
		p.isLimited = false
		p.isRunning = len(p.receivers) > 0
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
			delays = append(delays, now.Sub(r.pinged)-p.lines.of(id).base())
		}
	}
	if len(delays) > 0 {
		s.delay = max(0, slices.Min(delays))
	}
	return s
}

// Upload returns how fast this peer sends data to members in other homes.
func (ft *Fetcher) Upload() (u pinset.Upload) {
	p := ft.blocks.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	u.Yields = p.yields != nil && p.yields()
	u.Unpaced = uint64(p.pace.unpaced)
	if p.isRunning {
		u.Rate = uint64(p.last.delivered)
		u.IsHoldingBack = p.last.isLimited && !p.pace.isMeasuring
	}
	return u
}
