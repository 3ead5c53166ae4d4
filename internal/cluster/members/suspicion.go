package members

import (
	"context"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// probeRequest tells a member that a request has timed out. It names nobody: each peer trusts only its own pings.
const probeRequest ask.Kind[ask.None, ask.None] = "probe"

// suspicion is the time after a timeout in which Run pings all members. A partition that drops packets
// is then noticed within seconds, also by the members that have to make temporary copies.
type suspicion struct {
	mu       sync.Mutex
	since    time.Time
	mustTell bool // whether the other members have yet to hear of it
}

// raise begins a suspicion that lasts for retryAfter. It returns false if there is one already.
func (s *suspicion) raise(now time.Time, tell bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.since).Abs() < retryAfter {
		return false
	}

	s.since = now
	s.mustTell = tell
	return true
}

// take reports whether there is a suspicion, and, once, whether the others must hear of it.
func (s *suspicion) take(now time.Time) (lasts, mustTell bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mustTell = s.mustTell
	s.mustTell = false
	return now.Sub(s.since).Abs() < retryAfter, mustTell
}

// timedOut notes that a member has not answered a request in time.
func (ms *Members) timedOut(id peer.ID) {
	ms.timeouts.Store(id, ms.clock.Monotonic())
	if ms.suspicion.raise(ms.clock.Monotonic(), true) {
		wait.Signal(ms.wake)
	}
}

func (ms *Members) answerProbe(context.Context, peer.ID, ask.None) (ask.None, error) {
	if ms.suspicion.raise(ms.clock.Monotonic(), false) {
		wait.Signal(ms.wake)
	}
	return ask.None{}, nil
}

// followSuspicion sends the probeRequests that are due, and reports whether Run must call Probe.
func (ms *Members) followSuspicion(ctx context.Context) bool {
	lasts, mustTell := ms.suspicion.take(ms.clock.Monotonic())
	if mustTell {
		ms.tasks.Detach(ctx, RequestTimeout, func(ctx context.Context) { ms.AskConnectedSlow(ctx, probeRequest, ask.None{}) })
	}
	return lasts
}
