package tracker

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/account"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

type assignedItem struct {
	cid      cid.Cid // always a CIDv1
	assigned holders.Assignment
	pins     []pinset.Pin // pins of the CID in the pinset, by all owners
}

// cachedItem is an item to fetch, with its pins and its ledger entry. A worker uses it
// instead of reading the item again.
type cachedItem struct {
	assignedItem
	view  *allocation.View
	entry ledger.Entry
	at    time.Time // time before the pins were read
}

const (
	maxCachedItems = 100_000          // they need about 60 MB of memory
	cacheTime      = 30 * time.Second // without this limit, slow fetches would keep the items in memory for days
)

// isCurrent reports whether a cached item is still valid. If the pinset may have changes
// that the tracker has not evaluated, an item is valid for only one second.
func (t *Tracker) isCurrent(c *cachedItem) bool {
	return c.view == t.holders.View() && (t.isUpToDate() || time.Since(c.at) < answerTime)
}

// dropCached empties the cache if its oldest item was added at least cacheTime ago.
func (t *Tracker) dropCached() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cachedSince.IsZero() || time.Since(t.cachedSince) < cacheTime {
		return
	}
	t.cachedSince = time.Time{}
	for j := range t.queue.All() {
		j.Cached = nil
	}
}

// queueItems records in the ledger what is assigned to this peer, and queues the items
// that need work. It also checks their sizes, because it has their entries at hand.
func (t *Tracker) queueItems(ctx context.Context, view *allocation.View, readAt time.Time, items []assignedItem, isNew bool) error {
	jobs := t.takeJobs(items)
	puts := make([]ledger.Change, 0, len(items))
	out := make([]outcome, len(items))
	var err error
	for i, it := range items {
		if jobs[i] == nil {
			t.notifyWorker(it)
			t.checkSizes(ctx, []cid.Cid{it.cid})
			continue
		}

		var e ledger.Entry
		if e, err = t.account.Get(ctx, it.cid); err != nil {
			break
		}
		t.checkSize(ctx, it.cid, e)

		out[i] = outcome{entry: planned(time.Now(), e, it.assigned, len(it.pins)), assigned: it.assigned, isNew: isNew, quiet: !e.Exists() && len(it.pins) > 0}
		t.notePins(&out[i].entry, view, it.pins)
		if to := out[i].entry; to != e {
			puts = append(puts, ledger.Change{CID: it.cid, Old: e, New: to})
		}
	}

	if err == nil {
		err = t.account.Write(ctx, account.Synced, puts...)
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	keep := t.queue.Ready() < maxCachedItems && !t.node.IsOffline()
	for i, j := range jobs {
		switch {
		case j == nil:
		case err != nil:
			t.retryJob(j)
		default:
			suspect := j.Suspect
			t.finishJob(j, out[i])
			if e := out[i].entry; suspect && e.Held() > ledger.Nothing && e.Held() >= e.Assigned {
				t.queueCheck(j.CID) // finishJob has cleared Suspect, but no worker has checked the pin yet
			}
			if e := out[i].entry; keep && e.Assigned > ledger.Nothing && e.Held() == ledger.Nothing && j.Due().IsZero() {
				j.Cached = &cachedItem{items[i], view, e, readAt}
				if t.cachedSince.IsZero() {
					t.cachedSince = time.Now()
				}
			}
		}
	}
	return err
}

func planned(now time.Time, e ledger.Entry, w holders.Assignment, pinCount int) ledger.Entry {
	if !e.Exists() {
		if w.Extent == ledger.Nothing && w.Temporary == ledger.Nothing {
			return e
		}
		e = ledger.Entry{Name: w.Name, V0: w.V0, Expected: w.Size, Claimed: w.Size, Partial: e.Partial, Garbage: e.HasGarbage()}
		e.SetState(pinset.StatusQueued, now)
	}

	recordAssignment(&e, w, pinCount)
	if pinCount == 0 {
		e.Cut = false // the pin is gone as well now, so the time in the trash begins again
	}
	if e.State == pinset.StatusPinned && e.Held() < e.Assigned { // a direct pin has become recursive
		e.SetState(pinset.StatusQueued, now)
	}
	if e.Unpinning() && e.Held() == ledger.Nothing && e.Assigned > ledger.Nothing { // the item is assigned again after a cancelled fetch
		e.SetState(pinset.StatusQueued, now)
	}
	return e
}

// takeJobs takes the jobs of the given items out of the queue. The result is nil for an
// item on which a worker is busy.
func (t *Tracker) takeJobs(items []assignedItem) []*queue.Job {
	t.mu.Lock()
	defer t.mu.Unlock()
	jobs := make([]*queue.Job, len(items))
	for i, it := range items {
		if !t.queue.IsBusy(it.cid) {
			jobs[i] = t.queue.GetOrAdd(it.cid)
			t.queue.Take(jobs[i])
		}
	}
	return jobs
}

// notifyWorker tells a busy worker that the item's assignment has changed. This peer
// reports the item as missing until the worker has checked it again.
func (t *Tracker) notifyWorker(it assignedItem) {
	t.mu.Lock()
	defer t.mu.Unlock()
	busy := t.queue.IsBusy(it.cid)
	j := t.queue.GetOrAdd(it.cid)
	t.updateJob(j, func() { j.Assigned, j.Suspect = it.assigned.Extent > ledger.Nothing, true })
	if !busy { // the worker has just finished, perhaps with the old assignment, so queue the item again
		t.queue.Take(j)
		t.queue.Schedule(j, time.Now(), time.Time{})
		wait.Signal(t.dispatchNow)
		return
	}

	j.Changed = true
	if r := t.runs[it.cid]; r != nil {
		r.temporary = r.temporary && len(it.pins) > 0
		r.cancelUnwanted()
	}
}
