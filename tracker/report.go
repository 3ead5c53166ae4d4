package tracker

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/queue"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

// Report returns which items this peer holds, lacks or refuses.
func (t *Tracker) Report() pinset.HoldingReport {
	t.mu.Lock()
	unable := t.node.Status().CannotServe()
	r := pinset.HoldingReport{
		Ready: t.evaluated.complete && t.swept, Version: t.version,
		View: t.evaluated.digest, Vector: maps.Clone(t.evaluated.vector),
		DiskAway: unable.Present(),
	}
	if r.Ready && t.missingCount+t.refusedCount+t.temporaryCount > 0 {
		for j := range t.queue.All() {
			if j.Missing() {
				r.Need += j.Need
				r.Missing = append(r.Missing, j.CID)
			}
			if j.Missing() && j.NotFound {
				r.NotFound = append(r.NotFound, j.CID)
			}
			switch {
			case j.Refused && j.Assigned:
				r.Refused = append(r.Refused, j.CID)
			case j.Refused:
				r.RefusedTemporary = append(r.RefusedTemporary, j.CID)
			case j.Temporary && !unable.Present():
				r.Temporary = append(r.Temporary, j.CID)
			}
		}
	}

	t.mu.Unlock()
	totals := t.account.Totals()
	r.Items, r.Bytes = totals.Assigned, totals.Bytes

	r.Shared, r.Overhead = t.account.SharedBytes(totals), t.account.Overhead()
	r.Trash = totals.Trash.Bytes - t.account.FreshRoom(totals.Fresh.Bytes, r.Shared)
	r.RefusedItems = totals.Items[pinset.StatusRefused]
	return r
}

// Usage returns a summary of the disk space and traffic that this cluster uses on the IPFS node.
// As in the status report, the space of fresh trash counts as free. Trash includes it.
func (t *Tracker) Usage() pinset.Usage {
	s, totals := t.Stats(), t.account.Totals()
	used := s.Used - min(s.Used, t.account.FreshRoom(totals.Fresh.Bytes, t.account.SharedBytes(totals)))
	return pinset.Usage{Used: used, Trash: s.Trash.Bytes, Queued: uint64(s.Queued + s.Postponed), Traffic: s.Traffic.Limits()}
}

// Stats counts this peer's items, their disk space and the running jobs.
type Stats struct {
	Items        map[pinset.Status]uint64
	Lent         uint64        // bytes that pinfold may use
	Used         uint64        // bytes of pinfold's pins, partial fetches and garbage
	Garbage      uint64        // bytes of unpinned data that the node has not deleted yet
	Trash        pinset.Amount // copies of removed pins, which count in Used
	Requested    pinset.Amount // the part of Trash that an admin has asked to delete
	RequestedCut uint64        // number of copies in Requested whose pins still exist, with one holder
	Unlisted     pinset.Amount // see Tracker.Unlisted
	Reserved     uint64        // bytes reserved for running fetches
	Assigned     uint64        // number of assigned items that this peer holds
	Queued       int           // number of jobs that are ready to start
	Postponed    int           // number of jobs that are postponed until a certain time
	Fetching     int           // number of running fetches
	Searching    int           // number of running searches for a provider
	Missing      int           // number of assigned items that this peer does not hold
	Fetched      uint64        // number of successful fetches since the start
	Failed       uint64        // number of failed fetches since the start
	Traffic      quota.TrafficUse
}

// Stats returns how much disk space, queue and traffic this peer uses now, and the number
// of its items by status.
func (t *Tracker) Stats() Stats {
	s := Stats{Lent: t.account.Lent(), Fetched: t.fetched.Load(), Failed: t.failed.Load(), Items: map[pinset.Status]uint64{}, Traffic: t.account.Traffic.Use(time.Now())}
	t.mu.Lock()
	s.Missing = t.missingCount
	s.Queued, s.Postponed = t.queue.Ready(), t.queue.Later()
	s.Searching = t.queue.Runs(queue.Searching)
	for _, c := range []queue.Class{queue.Starting, queue.Downloading, queue.Searching, queue.Asking, queue.Idle} {
		s.Fetching += t.queue.Runs(c)
	}
	t.mu.Unlock()
	totals := t.account.Totals()
	for status, n := range totals.Items {
		if n > 0 {
			s.Items[pinset.Status(status)] = n
		}
	}

	s.Used, s.Reserved = t.account.Held()
	s.RequestedCut = totals.Cut
	s.Trash, s.Requested, s.Unlisted = totals.Trash, totals.Requested, totals.Unlisted
	s.Assigned, s.Garbage = totals.Assigned, t.account.Garbage()
	return s
}

// Local returns the status of a CID on this peer.
func (t *Tracker) Local(ctx context.Context, c cid.Cid) (pinset.Local, error) {
	k := pinset.V1(c)
	t.mu.Lock()
	r := t.runs[k]
	t.mu.Unlock()
	e, err := t.account.Get(ctx, k)
	if err != nil {
		return pinset.Local{}, pinset.Wrap(pinset.KindUnavailable, err, "status of %s", c)
	}
	if !t.isHidden(k, e) {
		return t.local(ledger.Item{CID: k, Entry: e}, r), nil
	}

	pins, err := t.holders.Pins(ctx, c)
	if err != nil {
		return pinset.Local{}, err
	}

	l := pinset.Local{CID: c, Status: pinset.StatusUnpinned}
	if len(pins) > 0 {
		l.Status, l.Mode = pinset.StatusRemote, pins[0].Mode
	}
	return l, nil
}

// All streams the status of all items that this peer holds or should hold, sorted by key.
func (t *Tracker) All(ctx context.Context) iter.Seq2[pinset.Local, error] {
	return func(yield func(pinset.Local, error) bool) {
		t.mu.Lock()
		runs := maps.Clone(t.runs)
		t.mu.Unlock()
		for it, err := range t.account.All(ctx) {
			if err != nil {
				yield(pinset.Local{}, pinset.Wrap(pinset.KindUnavailable, err, "list the copies on this peer"))
				return
			}
			if t.isHidden(it.CID, it.Entry) {
				continue
			}
			if !yield(t.local(it, runs[it.CID]), nil) {
				return
			}
		}
	}
}

// local returns the status of an item. r is the item's entry in t.runs, or nil if no worker
// is handling the item. Read t.runs before the ledger. In the other order, the worker can
// finish between the two reads, and local would report a pinned item as queued.
func (t *Tracker) local(it ledger.Item, r *run) pinset.Local {
	e := it.Entry
	l := pinset.Local{
		CID: e.PinnedCID(it.CID), Status: e.State, Since: time.UnixMilli(e.Since), Size: max(e.Size, e.Expected),
		Mode: max(e.Assigned, e.Held(), e.Temporary).Mode(), Attempts: int(e.Attempts), Error: e.Error,
		Temporary: max(e.Held(), e.Temporary) > e.Assigned, External: e.External > ledger.Nothing,
	}

	switch e.State {
	case pinset.StatusWaiting, pinset.StatusPinError, pinset.StatusUnpinError, pinset.StatusRefused:
		l.Retry = time.UnixMilli(e.Retry)
	}

	if e.TrafficWait {
		l.Retry = time.UnixMilli(e.Retry)
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.node.IsOffline() && l.Error == "" {
		l.Error = "the IPFS node does not work: " + pinset.Message(t.node.Status().Offline.Err)
	}
	if unable := t.node.Status().CannotServe(); unable.Present() && e.State == pinset.StatusPinned {
		l.Status, l.Since = pinset.StatusUnexpected, unable.Since
		if !t.node.IsOffline() {
			l.Error = unable.Err.Error()
		}
		return l
	}

	switch {
	case r == nil && e.State == pinset.StatusQueued && l.Error == "":
		if j := t.queue.Find(it.CID); j != nil {
			decision := t.account.Traffic.May(time.Now(), nil, quota.FetchRequest{Bulk: j.Lane.CanWait()})
			l.Error, l.Retry = decision.Reason, decision.Retry
		}
	case r == nil:
	case r.confirmed && e.Held() == ledger.Nothing:
		l.Status, l.Since, l.Progress, l.Error = pinset.StatusPinned, r.lastProgress, r.progress, ""
	case r.withoutPins && !r.unpinning && e.State == pinset.StatusPinned:
		l.Status, l.Since = pinset.StatusUnpinQueued, r.began
	case r.unpinning:
		l.Status, l.Since = pinset.StatusUnpinning, r.began
	case r.cancel != nil:
		l.Status, l.Since, l.Progress, l.Error = pinset.StatusPinning, r.began, r.progress, ""
		l.Rate = r.speed.perSecond(time.Now())
		isSearching := r.slot.Class == queue.Searching && time.Since(r.lastProgress) > stallTimeout
		standsStill := !r.idleSince.IsZero() && time.Since(r.idleSince) > nextBlockTime
		if isSearching || standsStill || r.lost {
			l.Status, l.Error = pinset.StatusWaiting, cmp.Or(r.missing, errStalled.Error())
		}
		if r.lost && e.State == pinset.StatusWaiting {
			l.Since = time.UnixMilli(e.Since)
		}
	}
	return l
}

// retryStorage retries one failed job, to find out whether the node can write again.
func (t *Tracker) retryStorage() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.node.Status().Storage.Present() {
		return
	}
	for j := range t.queue.All() {
		if j.Failed() {
			t.queue.Schedule(j, time.Now(), time.Time{})
			wait.Signal(t.dispatchNow)
			return
		}
	}
}

func (t *Tracker) setProblem(f *node.Problem, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f.Set(err)
}

// probe notices when the IPFS node goes offline or returns, and when others fill its disk.
func (t *Tracker) probe(ctx context.Context) error {
	for n := 1; wait.Sleep(ctx, probeInterval) == nil; n++ {
		t.mu.Lock()
		busy := len(t.runs) > 0
		t.mu.Unlock()
		if n%6 == 0 {
			t.retryStorage()
		}
		if busy && !t.node.IsOffline() && n%3 != 0 { // workers notice most faults, but take a node that hangs for a slow fetch
			continue
		}

		if !t.node.Probe(ctx) || busy { // the dispatcher asks for the free space while workers are busy
			continue
		}
		if n%6 == 0 || t.account.OverheadIsOld() {
			t.account.RefreshDiskIfOld(ctx)
		}
	}
	return ctx.Err()
}

const probeInterval = 5 * time.Second
