package overview

import (
	"sync"
	"time"
)

const (
	paceWindow  = time.Minute // the pace is that of the last one or two of these
	paceMinimum = 10          // fewer finished copies say nothing about the others
)

// pace estimates the time left from how fast the number of queued copies falls. That needs no sizes, which
// nobody knows before the data is fetched. The zero value is ready to use, also concurrently.
type pace struct {
	mu                 sync.Mutex
	older, newer, last paceSample
}

type paceSample struct {
	at     time.Time
	queued int
	done   int // number of copies that have left the queues so far
}

// observe notes how many copies are queued.
func (p *pace) observe(now time.Time, queued int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wasIdle := p.last.queued == 0
	p.last = paceSample{at: now, queued: queued, done: p.last.done + max(p.last.queued-queued, 0)}

	if wasIdle {
		p.older, p.newer = p.last, p.last
	} else if now.Sub(p.newer.at) >= paceWindow {
		p.older, p.newer = p.newer, p.last
	}
}

// left returns 0 if the time is not known.
func (p *pace) left() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	done := p.last.done - p.older.done
	if done < paceMinimum {
		return 0
	}
	return p.last.at.Sub(p.older.at) / time.Duration(done) * time.Duration(p.last.queued)
}
