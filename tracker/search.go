package tracker

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// Searching has a budget. Every item gets one whole search soon. Data that no member has ever had
// is then searched for ever, but rarely, and few items at a time. A sign that the data exists wakes
// its search, which then does not wait for the budget.

// reportPause is the shortest time between two looks at the reports of the other members.
const reportPause = 10 * time.Second

// searchPause returns the time until the next search, after the given number of earlier ones.
func searchPause(k cid.Cid, attempts uint64, neverHad bool) time.Duration {
	if !neverHad {
		return queue.Backoff(k, attempts, waitingBase, backoffMost)
	}
	doublings := 2 * min(attempts, math.MaxUint32) // the pause grows fourfold
	return min(queue.Backoff(k, doublings, waitingBase, queue.MaxSearchPause), queue.MaxSearchPause)
}

// searchLane returns the lane of an item that waits for a provider.
func searchLane(e ledger.Entry, w holders.Assignment) queue.Lane {
	switch {
	case e.Retry == 0: // somebody has asked for an attempt
		return queue.NewPin
	case !w.NeverHad():
		return queue.HadCopy
	case e.Attempts > 0:
		return queue.NoProvider
	}
	return queue.Search
}

// wakeSearches fetches those of the given items now that wait for a provider.
func (t *Tracker) wakeSearches(cids ...cid.Cid) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range cids {
		t.queue.Wake(t.queue.Find(pinset.V1(k)), queue.NewPin, time.Now())
	}
	wait.Signal(t.dispatchNow)
}

// waitingItems returns the items whose jobs match, and on which no worker is busy.
func (t *Tracker) waitingItems(match func(*queue.Job) bool) (cids []cid.Cid) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for j := range t.queue.All() {
		if match(j) && !t.queue.IsBusy(j.CID) {
			cids = append(cids, j.CID)
		}
	}
	return cids
}

// watchReports wakes the searches for items of which another member reports a copy.
func (t *Tracker) watchReports(ctx context.Context) error {
	for pause := reportPause; wait.Sleep(ctx, pause) == nil; {
		began := time.Now()
		cids := t.waitingItems(func(j *queue.Job) bool { return j.Lane.IsSearch() })
		changed := t.withChangedReports(cids)
		pause = max(reportPause, 100*time.Since(began))

		for k, lacking := range changed {
			if reported, holders := t.holders.IsReported(ctx, k); reported {
				t.wakeSearches(k)
			} else if lacking < holders {
				t.forgetReports(k)
			}
		}
		pause = min(max(pause, 10*time.Since(began)), 30*reportPause)
	}
	return ctx.Err()
}

// withChangedReports returns the items that another number of members lacks than at the last call,
// with that number. Only these are worth reading from the pinset, and a false report causes only one attempt.
func (t *Tracker) withChangedReports(cids []cid.Cid) map[cid.Cid]int {
	if len(cids) == 0 {
		return nil
	}
	counts := t.deps.Coverage.Lacking(cids)
	changed := map[cid.Cid]int{}

	t.mu.Lock()
	defer t.mu.Unlock()
	for i, k := range cids {
		lacking := uint8(1 + counts[i]%math.MaxUint8)
		if j := t.queue.Find(k); j != nil && j.Lacking != lacking {
			j.Lacking = lacking
			changed[k] = counts[i]
		}
	}
	return changed
}

// forgetReports makes withChangedReports return an item again. A holder that has not heard of the
// pin yet can report a copy next, without ever having reported that it lacks one.
func (t *Tracker) forgetReports(k cid.Cid) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if j := t.queue.Find(k); j != nil {
		j.Lacking = 0
	}
}

// memberReturned retries the items that have had a copy, because the member that is back could
// have them. It leaves the other searches to askReturned.
func (t *Tracker) memberReturned(was, away map[peer.ID]bool) {
	back := slices.DeleteFunc(slices.Collect(maps.Keys(was)), func(id peer.ID) bool { return away[id] })
	if len(back) == 0 {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.queue.RetryNow(time.Now(), func(j *queue.Job) bool { return j.Lane == queue.HadCopy })
	wait.Signal(t.dispatchNow)

	t.returned = append(t.returned, back...)
	wait.Signal(t.returnedNow)
}

// askReturned asks the members that are back which roots they have, and wakes these searches.
func (t *Tracker) askReturned(ctx context.Context) error {
	for {
		select {
		case <-t.returnedNow:
		case <-ctx.Done():
			return ctx.Err()
		}

		t.mu.Lock()
		back := t.returned
		t.returned = nil
		t.mu.Unlock()

		isBack := func(id peer.ID) bool { return slices.Contains(back, id) }
		for _, k := range t.waitingItems(func(j *queue.Job) bool { return j.Lane == queue.NoProvider }) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
			from, _ := t.deps.Connector.CopySources(call, k, pinset.PinOptions{Mode: pinset.Recursive}, back)
			cancel()
			if slices.ContainsFunc(from, isBack) {
				t.wakeSearches(k)
			}
		}
	}
}
