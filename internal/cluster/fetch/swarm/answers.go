package swarm

import (
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
)

// rateLife is the time after which a slow member gets another chance.
const rateLife = 10 * time.Second

// countTime adds the time for which this peer has waited for a member to its rate.
func (m *member) countTime(now time.Time) {
	switch {
	case m.slots.Total() == 0:
		m.quiet = now
		if now.Sub(m.counted) > rateLife {
			m.rate = lines.Rate{}
		}
	case m.held > 0:
		m.quiet = now
	default:
		m.rate.Add(0, now.Sub(m.counted))
	}
	m.counted = now
}

// silence returns how long this peer has waited for any byte of a member.
func (m *member) silence(now time.Time) time.Duration {
	if m.slots.Total() == 0 || m.held > 0 {
		return 0
	}
	return now.Sub(m.quiet)
}

// Progress says that bytes of an answer have come.
func (s *Scheduler) Progress(now time.Time, r *Request, bytes int) {
	m := r.source.member
	m.countTime(now)
	m.rate.Add(uint64(bytes), 0)
	m.quiet, m.heard = now, now
	s.inflow.Add(uint64(bytes)/inflowScale, 0)
}

// Hold says that this peer stops or goes on reading an answer, because of its own disk or limits. Meanwhile, the
// member does not count as slow.
func (s *Scheduler) Hold(now time.Time, r *Request, isHeld bool) {
	r.source.countTime(now)
	r.isHeld = isHeld
	if isHeld {
		r.source.held++
	} else {
		r.source.held--
		r.answered = now
	}
}

// next returns the block to which the next answer belongs, or nil if the request is cancelled. Its source must release it.
func (r *Request) next(now time.Time) *Want {
	if len(r.rest) == 0 {
		return nil
	}
	if len(r.rest) == len(r.Wants) { // the first answer takes a round trip, which says little about the rate
		r.source.rate.Add(smallBlock, 0)
	}
	w := r.rest[0]
	r.rest = r.rest[1:]
	r.answered = now
	return w
}

// Received says that the next block of a request has come intact, and reports whether it was still wanted.
func (s *Scheduler) Received(now time.Time, r *Request) (isWanted bool) {
	w := r.next(now)
	if w == nil {
		return false
	}
	if !r.IsNamed {
		r.source.isHolder, r.source.hasSent = !r.source.isLost, true
		r.Job.latest, s.latest = r.To, r.To
	}

	isWanted = w.isOpen()
	w.places++ // so that release does not queue it
	r.source.release(w)
	w.places--
	s.Drop(now, w)
	return isWanted
}

// Lacks says that a member lacks the next block of a request, or has sent other data.
func (s *Scheduler) Lacks(now time.Time, r *Request) {
	w := r.next(now)
	if w == nil {
		return
	}
	if r.IsNamed {
		r.source.noteLate(now)
	} else {
		r.source.isHolder, r.source.hasSent = false, false
	}
	r.source.release(w)
}

// Named says that a member has named another in place of the next block of a request, and reports whether it may.
func (s *Scheduler) Named(now time.Time, r *Request, id peer.ID) (isAllowed bool) {
	if id == r.To || !slices.Contains(r.Reach, id) {
		return false
	}
	w := r.next(now)
	if w == nil {
		return true
	}

	if !r.IsNamed {
		w.untry(r.To)
	}
	w.names++
	w.namedAt = now

	named := s.source(r.Job, id)
	named.named = append(named.named, w)
	named.count(w)
	r.source.release(w)
	return true
}

// End says that a request has ended. It has failed if answers are missing.
func (s *Scheduler) End(now time.Time, r *Request) {
	src := r.source
	if len(r.rest) > 0 {
		s.fail(now, r)
	}
	src.countTime(now)
	src.slots[r.Job.Class]--
	src.requests = slices.DeleteFunc(src.requests, func(other *Request) bool { return other == r })
}

// fail gives up the member of a request, until a Search finds it again. A read gives it up only for these blocks.
func (s *Scheduler) fail(now time.Time, r *Request) {
	src := r.source
	switch {
	case r.IsNamed:
		src.noteLate(now)
	case r.Job.Class.IsRead():
		src.isHolder = false
		for _, w := range r.rest {
			w.IsUnavailable = true
			src.release(w)
		}
		r.rest = nil
	default:
		src.isHolder, src.hasRoot, src.isLost = false, false, true
	}
	src.returnWaiting()
	s.cancel(now, r)
}

// cancel takes back the blocks that a request has not brought.
func (s *Scheduler) cancel(now time.Time, r *Request) {
	for _, w := range r.rest {
		if !r.IsNamed {
			w.untry(r.To)
		}
		r.source.release(w)
	}
	r.rest = nil
	s.ready.Cancel = append(s.ready.Cancel, r)
}
