package uplink

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
)

const (
	pieceTime  = 10 * time.Millisecond // for which one write may fill the line
	leastPiece = 2 << 10               // in bytes
	maxPiece   = 64 << 10

	// maxTurn is the longest wait for the blocks of others. It must stay below swarm.SilentTime.
	maxTurn = 3 * time.Second

	// headStart is how many bytes go to readers at once after a pause. The first block of a file
	// would otherwise wait until the pace has found the speed of the line.
	headStart = 512 << 10
)

// pacer gives the line to members in other homes, piece by piece. It is safe for concurrent use.
type pacer struct {
	Config

	mu      sync.Mutex
	waiting []*writer
	next    time.Time   // when the next piece may leave
	timer   *time.Timer // calls dispatch then
	credit  int         // what is left of headStart

	// See feedback.go.
	pace      pace
	last      paceSample
	receivers map[peer.ID]*receiver
	replies   []pingReply // those of the last rateTime, and one before; the oldest first
	isLimited bool        // since the last step
	isRunning bool        // whether control runs
}

func newPacer(cfg Config) *pacer {
	return &pacer{Config: cfg, pace: firstPace(), receivers: map[peer.ID]*receiver{}}
}

// writer sends one answer.
type writer struct {
	pacer      *pacer
	to         peer.ID
	reply      ask.Reply[[]byte]
	isRead     bool // whether a person may be waiting for it
	isStranger bool

	receiver *receiver // nil until a piece is paced
	grants   chan int
	allowed  int // bytes that were granted, and are not written yet

	// Guarded by pacer.mu while it waits.
	began time.Time // when the data that it is writing has got its turn, or zero
	wrote time.Time // when the member has last got something, or has asked
}

// open returns a writer, which the caller must close.
func (p *pacer) open(to peer.ID, reply ask.Reply[[]byte]) *writer {
	return &writer{pacer: p, to: to, reply: reply, grants: make(chan int, 1), wrote: time.Now()}
}

func (w *writer) close() {
	if w.receiver != nil {
		w.pacer.update(func() {
			w.refund()
			w.receiver.writers--
			w.receiver.used = time.Now()
		})
	}
}

// write sends data at the pace. A few bytes, such as names, go at once.
func (w *writer) write(ctx context.Context, data []byte) error {
	for chunk := range slices.Chunk(data, maxPiece) {
		if err := w.pacer.Limits.Wait(ctx, len(chunk), w.isStranger); err != nil {
			return err
		}
		for len(chunk) > 0 {
			isTiny := len(data) < leastPiece/4
			for !isTiny && !w.awaitTurn(ctx, nil, time.Hour) {
				if ctx.Err() != nil {
					return ctx.Err()
				}
			}

			n := len(chunk)
			if !isTiny {
				n = min(n, w.allowed)
				w.allowed -= n
			}
			if err := errors.Join(w.reply.Send(chunk[:n]), w.reply.Flush()); err != nil {
				return err
			}
			w.noteWritten(n)
			chunk = chunk[n:]
		}
	}

	w.began = time.Time{}
	if w.receiver != nil && w.allowed > 0 { // the next block has to wait for its turn
		w.pacer.update(w.refund)
	}
	return nil
}

func (w *writer) noteWritten(bytes int) {
	w.wrote = time.Now()
	if w.receiver != nil {
		w.pacer.mu.Lock()
		defer w.pacer.mu.Unlock()
		w.receiver.noteWritten(bytes)
	}
}

// awaitTurn reports whether the writer may send a piece. It gives up when interrupt is closed, or after a timeout.
func (w *writer) awaitTurn(ctx context.Context, interrupt <-chan struct{}, timeout time.Duration) bool {
	p := w.pacer
	if p.Yields == nil || p.Lines.IsNearby(w.to) {
		w.allowed = maxPiece
	}
	if w.allowed > 0 {
		return true
	}

	p.update(func() {
		if w.receiver == nil {
			w.receiver = p.begin(w.to)
		}
		p.waiting = append(p.waiting, w)
	})
	select {
	case w.allowed = <-w.grants:
		return true
	case <-interrupt:
	case <-time.After(timeout):
	case <-ctx.Done():
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting = slices.DeleteFunc(p.waiting, func(other *writer) bool { return other == w })
	if len(w.grants) > 0 {
		w.allowed = <-w.grants
	}
	return w.allowed > 0
}

// refund gives back the rest of a piece. w.pacer.mu must be held.
func (w *writer) refund() {
	w.pacer.next = w.pacer.next.Add(-w.pacer.timeFor(w.allowed))
	w.allowed = 0
}

func (p *pacer) timeFor(bytes int) time.Duration {
	return time.Duration(float64(bytes) / p.pace.rate * float64(time.Second))
}

// update makes a change, and then grants the pieces that are due.
func (p *pacer) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()

	now := time.Now()
	for w := p.nextWriter(now); w != nil; w = p.nextWriter(now) {
		bytes := min(maxPiece, w.receiver.window/4)
		switch {
		case !p.Yields():
		case w.isRead && p.credit > 0:
			p.credit -= bytes
		case p.next.After(now):
			p.isLimited = true
			p.wakeAt(p.next)
			return
		default:
			bytes = min(bytes, max(leastPiece, int(p.pace.rate*pieceTime.Seconds())))
			late := min(now.Sub(p.next), pieceTime) // a timer that fires late must not lower the rate
			p.next = now.Add(p.timeFor(bytes) - late)
		}

		if w.began.IsZero() {
			w.began, w.receiver.served = now, now
		}
		p.waiting = slices.DeleteFunc(p.waiting, func(other *writer) bool { return other == w })
		w.grants <- bytes
	}
}

func (p *pacer) wakeAt(t time.Time) {
	if p.timer == nil {
		p.timer = time.AfterFunc(time.Until(t), func() { p.update(func() {}) })
	} else {
		p.timer.Reset(time.Until(t))
	}
}

// nextWriter returns who gets the next piece, or nil. Readers take turns with one copy. The blocks of copies go one
// after the other, because only a whole block can be passed on.
func (p *pacer) nextWriter(now time.Time) (next *writer) {
	var copying *writer
	consider := func(w *writer) {
		if next == nil || w != nil && w.wrote.Before(next.wrote) {
			next = w
		}
	}
	for _, w := range p.waiting {
		switch {
		case !w.receiver.hasRoom():
		case w.isRead || now.Sub(w.wrote) > maxTurn:
			consider(w)
		case copying == nil || w.isBefore(copying):
			copying = w
		}
	}
	consider(copying)
	return next
}

// isBefore puts the blocks that have begun first, and then the members that have waited longest.
func (w *writer) isBefore(other *writer) bool {
	if w.began.IsZero() && other.began.IsZero() {
		return w.receiver.served.Before(other.receiver.served)
	}
	return other.began.IsZero() || !w.began.IsZero() && w.began.Before(other.began)
}
