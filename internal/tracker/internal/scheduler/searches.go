package scheduler

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Searching has a budget. Every CID gets one whole search soon. Data that no member has ever had
// is then searched for ever, but rarely, and few CIDs at a time. A sign that the data exists wakes
// its search, which then does not wait for the budget.

// reportPause is the shortest time between two looks at the reports of the other members.
const reportPause = 10 * time.Second

// searchLane returns the lane of a CID that waits for a provider.
func searchLane(e ledger.Entry, w holders.Assignment) queue.Lane {
	switch {
	case e.Retry == 0: // a paused fetch goes on (see Resume), or a user or a resync has asked for a check
		return queue.NewPin
	case !w.NeverHad():
		return queue.HadCopy
	case e.Attempts > 0:
		return queue.NoProvider
	}
	return queue.FirstSearchLane(w.Rank, false)
}

// sortFirstSearches puts the searches last that another member has made. They come forward again
// if that member goes offline, because its word then no longer counts.
func (s *Scheduler) sortFirstSearches() {
	cids := s.waiting((*queue.Job).AwaitsFirstSearch)
	if len(cids) == 0 {
		return
	}
	searched := s.cfg.Holders.Searched(cids)

	s.mu.Lock()
	defer s.mu.Unlock()
	for i, k := range cids {
		j := s.queue.Find(k)
		if j == nil || !j.AwaitsFirstSearch() {
			continue
		}
		if lane := queue.FirstSearchLane(int(j.Rank), searched[i]); lane != j.Lane {
			s.queue.Wake(j, lane, time.Now())
		}
	}
}

// WakeSearches fetches those of the given CIDs now that wait for a provider.
func (s *Scheduler) WakeSearches(cids ...cid.Cid) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range cids {
		s.queue.Wake(s.queue.Find(pinset.V1(k)), queue.NewPin, time.Now())
	}
	wait.Signal(s.dispatchNow)
}

// withChangedReports returns the CIDs that another number of members lacks than at the last call,
// with that number. Only these are worth reading from the pinset, and a false report causes only one attempt.
func (s *Scheduler) withChangedReports(cids []cid.Cid) map[cid.Cid]int {
	if len(cids) == 0 {
		return nil
	}
	counts := s.cfg.Holders.Lacking(cids)
	changed := map[cid.Cid]int{}

	s.mu.Lock()
	defer s.mu.Unlock()
	for i, k := range cids {
		lacking := uint8(1 + counts[i]%math.MaxUint8)
		if j := s.queue.Find(k); j != nil && j.Lacking != lacking {
			j.Lacking = lacking
			changed[k] = counts[i]
		}
	}
	return changed
}

// forgetReports makes withChangedReports return a CID again. A holder that has not heard of the
// pin yet can report a copy next, without ever having reported that it lacks one.
func (s *Scheduler) forgetReports(k cid.Cid) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.queue.Find(k); j != nil {
		j.Lacking = 0
	}
}

// Sources finds the members that have a DAG. See attempt.Connector.
type Sources interface {
	CopySources(ctx context.Context, c cid.Cid, opts pinset.PinOptions, holders []peer.ID) (from []peer.ID, needed bool)
}

// Searches looks for signs that the data of a waiting fetch exists, and wakes its job. It is safe for
// concurrent use.
type Searches struct {
	jobs        *Scheduler
	sources     Sources
	returnedNow chan struct{} // wakes QueryReturned

	mu       sync.Mutex
	returned []peer.ID // members that are back online, and that QueryReturned has not asked yet
}

// NewSearches returns the Searches of a scheduler.
func NewSearches(jobs *Scheduler, sources Sources) *Searches {
	return &Searches{jobs: jobs, sources: sources, returnedNow: make(chan struct{}, 1)}
}

// WatchReports wakes the searches for CIDs of which another member reports a copy, and lets those
// wait that another member has made in vain.
func (s *Searches) WatchReports(ctx context.Context) error {
	for pause := reportPause; wait.Sleep(ctx, pause) == nil; {
		began := time.Now()
		s.jobs.sortFirstSearches()
		cids := s.jobs.waiting(func(j *queue.Job) bool { return j.Lane.IsSearch() })
		changed := s.jobs.withChangedReports(cids)
		pause = max(reportPause, 100*time.Since(began))

		for k, lacking := range changed {
			if reported, holders := s.jobs.cfg.Holders.IsReported(ctx, k); reported {
				s.jobs.WakeSearches(k)
			} else if lacking < holders {
				s.jobs.forgetReports(k)
			}
		}
		pause = min(max(pause, 10*time.Since(began)), 30*reportPause)
	}
	return ctx.Err()
}

// MemberReturned retries the CIDs that have had a copy, because the member that is back could
// have them. It leaves the other searches to QueryReturned.
func (s *Searches) MemberReturned(was, away map[peer.ID]bool) {
	back := slices.DeleteFunc(slices.Collect(maps.Keys(was)), func(id peer.ID) bool { return away[id] })
	if len(back) == 0 {
		return
	}

	s.jobs.retryNow(func(j *queue.Job) bool { return j.Lane == queue.HadCopy })

	s.mu.Lock()
	defer s.mu.Unlock()
	s.returned = append(s.returned, back...)
	wait.Signal(s.returnedNow)
}

// QueryReturned asks the members that are back which roots they have, and wakes these searches.
func (s *Searches) QueryReturned(ctx context.Context) error {
	for {
		select {
		case <-s.returnedNow:
		case <-ctx.Done():
			return ctx.Err()
		}

		s.mu.Lock()
		back := s.returned
		s.returned = nil
		s.mu.Unlock()

		isBack := func(id peer.ID) bool { return slices.Contains(back, id) }
		for _, k := range s.jobs.waiting(func(j *queue.Job) bool { return j.Lane == queue.NoProvider }) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
			from, _ := s.sources.CopySources(call, k, pinset.PinOptions{Mode: pinset.Recursive}, back)
			cancel()
			if slices.ContainsFunc(from, isBack) {
				s.jobs.WakeSearches(k)
			}
		}
	}
}
