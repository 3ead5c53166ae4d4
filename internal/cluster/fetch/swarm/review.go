package swarm

import (
	"time"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
)

const (
	// TickInterval is the time between two calls of Tick.
	TickInterval = 200 * time.Millisecond
	// SilentTime is the time without any byte after which others are asked for the blocks of a member, too.
	SilentTime = 5 * time.Second

	inflowScale = 10

	// For so long, this peer takes no names of a member that has not passed blocks on in time.
	firstLateTime = 4 * time.Second // short, because that member may itself have waited for a third one
	maxLateTime   = 10 * time.Minute
	lateAgainTime = 20 * time.Second // how soon after that a member must be late again to be left out for longer
)

// Tick finds other members for the blocks that wait too long.
func (s *Scheduler) Tick(now time.Time) {
	s.inflow.Add(0, TickInterval/inflowScale)
	for _, j := range s.jobs {
		for _, src := range j.sources {
			if src.slots.Total() > 0 {
				src.countTime(now)
			}
		}
		for _, src := range j.sources {
			s.review(now, j, src)
		}
	}
}

func (s *Scheduler) review(now time.Time, j *Job, src *source) {
	silence := src.silence(now)
	for _, r := range src.requests {
		switch {
		case len(r.rest) == 0 || r.isHeld:
		case silence > lines.MaxSilence, r.IsNamed && now.Sub(r.answered) > s.timeToPassOn(r.rest[0]):
			s.fail(now, r)
		case !r.IsNamed:
			s.hedge(now, r, silence > SilentTime)
		}
	}

	isLate := len(src.named) > 0 && src.held == 0 && now.Sub(src.named[0].namedAt) > s.timeToPassOn(src.named[0])
	if isLate {
		src.noteLate(now)
	}
	if silence > SilentTime {
		src.isHolder = false
	}
	isSlow := len(src.named) == 0 && len(j.sources) > 1 && src.rate.TimeFor(src.load) > 2*j.window()
	if isLate || isSlow {
		src.returnWaiting()
	}
}

// timeToPassOn returns how long a named member may take for a block. The block can still be on its way down the
// tree, and on slow lines it waits for some others there.
func (s *Scheduler) timeToPassOn(w *Want) time.Duration {
	return SilentTime + time.Duration(w.names)*time.Second/2 + min(4*s.inflow.TimeFor(w.size()), time.Minute)
}

// hedge asks another holder, too, for each block of a request that it would send in half the time. That is also
// BitTorrent's endgame. A holder nearby may take its time, unless it is silent.
func (s *Scheduler) hedge(now time.Time, r *Request, isSilent bool) {
	src := r.source
	waited := now.Sub(r.answered)
	patience := max(r.Job.window(), 2*readWindow)
	var ahead uint64
	for _, w := range r.rest {
		ahead += w.size()
		needs := max(waited, src.rate.TimeFor(ahead))
		isLate := waited >= readWindow && needs >= patience && (isSilent || !src.isNearby)
		if !isLate || !w.isOpen() || w.newest != nil && w.newest != src {
			continue
		}

		other := w.fastest(func(other *source) bool { return other.isHolder })
		switch {
		case other != nil && 2*other.timeFor(w) < needs:
			other.take(w)
		case isSilent:
			s.askOthers(w)
		}
	}
}

// noteLate leaves a member out of the tree for a while. Each further try costs the first holder some blocks.
func (m *member) noteLate(now time.Time) {
	switch since := now.Sub(m.lateUntil); {
	case since < 0:
		return
	case since < lateAgainTime:
		m.lateFor = min(4*m.lateFor, maxLateTime)
	default:
		m.lateFor = firstLateTime
	}
	m.lateUntil = now.Add(m.lateFor)
}
