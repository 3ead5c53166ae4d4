package status

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// fetchesWait is the maximum time that a caller waits for the members' answers.
const fetchesWait = 150 * time.Millisecond

// fetches is what the members are fetching now, and what they will fetch next.
type fetches struct {
	mu     sync.Mutex
	asked  time.Time
	done   chan struct{} // closed when all members have answered
	latest judge.Fetches
}

// Fetches returns what the members are fetching. It asks them if their last answers
// are older than maxAge. The caller must not change the result.
func (rp *Reporter) Fetches(ctx context.Context, maxAge time.Duration) judge.Fetches {
	f := &rp.fetches
	f.mu.Lock()
	maxAge = max(maxAge, maxAge/40*time.Duration(len(rp.members.IDs()))) // above 40 members, the age grows with their number, so that they are asked less often
	if now := rp.clock.Monotonic(); now.Sub(f.asked) >= maxAge {
		done := make(chan struct{})
		f.asked = now
		f.done = done
		rp.tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) {
			defer close(done)
			latest := rp.askFetches(ctx)
			f.mu.Lock()
			defer f.mu.Unlock()
			f.latest = latest
		})
	}

	done := f.done
	f.mu.Unlock()
	select {
	case <-done:
	case <-time.After(fetchesWait):
	case <-ctx.Done():
	}

	return rp.KnownFetches()
}

// KnownFetches returns the last result of Fetches. It asks nobody.
func (rp *Reporter) KnownFetches() judge.Fetches {
	rp.fetches.mu.Lock()
	defer rp.fetches.mu.Unlock()
	return rp.fetches.latest
}

// FetchErrors returns why members fail to fetch some CIDs, which are in version 1. Status reports do
// not say that, so it asks the members.
func (rp *Reporter) FetchErrors(ctx context.Context) map[cid.Cid]string {
	all := map[cid.Cid]string{}
	for k, fetches := range rp.Fetches(ctx, judge.MaxFetchesAge) {
		for _, l := range fetches {
			if l.Status == pinset.StatusPinError {
				all[k] = max(all[k], l.Error)
			}
		}
	}
	return all
}

// fetchesRequest returns the member's status of the CIDs that it is fetching now or will fetch
// next, at most ask.BatchStatuses.
const fetchesRequest ask.Kind[ask.None, ask.Statuses] = "fetches"

func (rp *Reporter) answerFetches(ctx context.Context, _ peer.ID, _ ask.None) (ask.Statuses, error) {
	return rp.tracker.Fetches(ctx, ask.BatchStatuses)
}

func (rp *Reporter) askFetches(ctx context.Context) judge.Fetches {
	own, err := rp.tracker.Fetches(ctx, ask.BatchStatuses)
	answers := rp.members.AskAnswering(ctx, fetchesRequest, ask.None{}) // if a member does not answer, callers use its status report
	if err == nil {
		answers[rp.self] = own
	}

	out := judge.Fetches{}
	for id, statuses := range answers {
		for _, l := range statuses {
			k := pinset.V1(l.CID)
			if out[k] == nil {
				out[k] = map[peer.ID]pinset.Local{}
			}
			out[k][id] = l
		}
	}
	return out
}
