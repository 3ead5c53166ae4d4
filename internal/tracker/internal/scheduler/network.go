package scheduler

import (
	"context"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// "Not found" means that somebody was asked. A search also runs while the IPFS node lacks the public
// network, because members, origins and gateways can answer. But the report says so, and the search is
// repeated as soon as the network is back.

// network remembers when the IPFS node has lacked the public network.
type network struct {
	mu     sync.Mutex
	lacks  bool
	lacked time.Time // of the latest look that has found no network
}

// note records a look at the network, and reports whether its result is new.
func (n *network) note(lacks bool) (changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	changed = lacks != n.lacks
	n.lacks = lacks
	if lacks {
		n.lacked = time.Now()
	}
	return changed
}

func (n *network) isLacking() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lacks
}

// LackedNetwork reports whether the IPFS node has been without the public network during the lease.
func (l *Lease) LackedNetwork() bool {
	n := &l.s.network
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lacks || n.lacked.After(l.began)
}

// WatchNetwork calls lacksNetwork while searches run or wait for the network, until ctx ends.
func (s *Scheduler) WatchNetwork(ctx context.Context, lacksNetwork func(context.Context) bool) error {
	wait.Every(ctx, Tick, func() {
		matters := s.network.isLacking() || s.hasSearchedFor(Tick)
		if matters && s.network.note(lacksNetwork(ctx)) {
			s.noteNetwork()
		}
	})
	return ctx.Err()
}

// hasSearchedFor reports whether a search has run for some time. Before that, an idle node may not have dialled anybody.
func (s *Scheduler) hasSearchedFor(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.running {
		if l.slot.Class == queue.Searching && time.Since(l.began) >= d {
			return true
		}
	}
	return false
}

// noteNetwork is called when the network has gone or is back.
func (s *Scheduler) noteNetwork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.version++
	if s.network.isLacking() {
		return
	}

	for j := range s.queue.All() {
		if j.NoNetwork {
			s.queue.Wake(j, j.Lane.Unrationed(), time.Now())
		}
	}
	wait.Signal(s.dispatchNow)
}
