package scheduler

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/pinset"
)

// activity is what a worker knows about a CID, and the ledger does not show yet.
type activity struct {
	confirmed bool // the node has confirmed the pin, and the worker is counting its blocks
	removed   bool // the pinset has no pins of the copy any more
	unpinning bool
}

// ShowConfirmed tells users whether the node has confirmed the pin, while the worker counts its blocks.
func (l *Lease) ShowConfirmed(confirmed bool) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.activity.confirmed = confirmed
	l.s.subscribers.notify(l.CID())
}

// ShowRemoved tells users whether the worker has found the copy without pins.
func (l *Lease) ShowRemoved(removed bool) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.activity.removed = removed
	l.activity.unpinning = false
}

// ShowUnpinning tells users that the node is removing the pin.
func (l *Lease) ShowUnpinning() {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.activity = activity{unpinning: true}
	l.s.subscribers.notify(l.CID())
}

// ShowMeasured tells the subscribers that the size of the DAG is known.
func (l *Lease) ShowMeasured(c cid.Cid) { l.s.subscribers.notify(c) }

// Describe returns the status of a CIDv1, or false if users see no copy of it on this peer.
func (s *Scheduler) Describe(ctx context.Context, k cid.Cid) (pinset.Local, bool, error) {
	s.mu.Lock()
	worker := s.running[k]
	s.mu.Unlock()

	e, err := s.account.Get(ctx, k)
	if err != nil || s.isHidden(k, e) {
		return pinset.Local{}, false, err
	}
	return s.describe(ctx, k, e, worker), true, nil
}

// DescribeAll streams the status of all copies that this peer holds or should hold, sorted by key.
func (s *Scheduler) DescribeAll(ctx context.Context) iter.Seq2[pinset.Local, error] {
	return func(yield func(pinset.Local, error) bool) {
		s.mu.Lock()
		workers := maps.Clone(s.running)
		s.mu.Unlock()

		for it, err := range s.account.All(ctx) {
			if err != nil {
				yield(pinset.Local{}, pinset.Wrap(pinset.KindUnavailable, err, "list the copies on this computer"))
				return
			}
			if !s.isHidden(it.CID, it.Entry) && !yield(s.describe(ctx, it.CID, it.Entry, workers[it.CID]), nil) {
				return
			}
		}
	}
}

// isHidden reports whether the status leaves out a ledger entry.
func (s *Scheduler) isHidden(k cid.Cid, e ledger.Entry) bool {
	if !e.InTrash() {
		isNewRemnant := e.Parent != "" && !e.Retention.WasSeen()
		return !e.Exists() || e.IsUnlisted() || isNewRemnant
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	j := s.queue.Find(k)
	return j == nil || !j.Handoff
}

// describe returns the status of a CID. worker can be nil. Look it up before reading the entry. In the other
// order, the worker can finish between the two reads, and a pinned CID would be shown as queued.
func (s *Scheduler) describe(ctx context.Context, k cid.Cid, e ledger.Entry, worker *Lease) pinset.Local {
	l := pinset.Local{
		CID: e.PinnedCID(k), Status: e.State, Since: time.UnixMilli(e.Since), Size: max(e.Size, e.Expected),
		Mode: max(e.Desired, e.Held(), e.Handoff).Mode(), Attempts: int(e.Attempts), Reason: e.Reason, Error: e.Error,
		Temporary: max(e.Held(), e.Handoff) > e.Desired, External: e.External > ledger.Nothing,
	}

	switch e.State {
	case pinset.StatusWaiting, pinset.StatusPinError, pinset.StatusUnpinError, pinset.StatusRefused:
		l.Retry = time.UnixMilli(e.Retry)
	}
	if e.TrafficWait {
		l.Retry = time.UnixMilli(e.Retry)
	}

	status := s.node.Status()
	if status.Offline.Present() && l.Error == "" {
		l.Reason = status.Reason()
		l.Error = pinset.Message(status.Offline.Err)
	}
	if unable := status.CannotServe(); unable.Present() && e.State == pinset.StatusPinned {
		l.Status = pinset.StatusUnexpected
		l.Since = unable.Since
		l.Reason = status.Reason()
		if !status.Offline.Present() {
			l.Error = unable.Err.Error()
		}
		return l
	}

	if worker != nil {
		l = worker.describe(l, e)
	}
	isUnrecorded := l.Status == pinset.StatusPinned && e.State != pinset.StatusPinned // see activity.confirmed
	if l.Status == pinset.StatusPinned && (s.cfg.Unsynced.Has(k) || isUnrecorded && s.cfg.Unsynced.MustWait(ctx)) {
		l.Status, l.Reason, l.Progress.Bytes = pinset.StatusPinning, pinset.ReasonSyncing, l.Size
	}
	l.NoNetwork = l.Status == pinset.StatusWaiting && (e.NoNetwork || s.network.isLacking())
	if l.NoNetwork {
		l.Reason = pinset.ReasonNoNetwork
		l.Error += "; the public IPFS network could not be reached"
	}

	switch l.Status {
	case pinset.StatusPinned:
		if l.Temporary {
			l.Reason = cmp.Or(l.Reason, s.whyKept(ctx, k, e))
		}
	case pinset.StatusQueued, pinset.StatusWaiting, pinset.StatusPinError, pinset.StatusRefused, pinset.StatusUnexpected:
		now := s.conditions()
		lane := s.jobOf(k).Lane
		l.Reason = now.whyMissing(l.Reason, lane)
		if traffic := now.traffic(lane); l.Reason == traffic.Why && l.Error == "" {
			l.Error = traffic.Reason
			l.Retry = traffic.Retry
		}
	}
	return l
}

// whyKept says why a temporary copy is still there. The checks of such a copy become rare, so if the last
// one has found too few other copies, the reports are read again.
func (s *Scheduler) whyKept(ctx context.Context, k cid.Cid, e ledger.Entry) pinset.Reason {
	last := s.jobOf(k).Kept
	_, wasCovered := e.Retention.GraceEnd(0)
	if wasCovered || last != pinset.ReasonAwaitsCopies && last != pinset.ReasonNewMembers {
		return last
	}

	h := s.cfg.Holders
	view := h.View()
	pins, assigned, err := h.Read(ctx, view, k)
	if err != nil {
		return last
	}
	required, isPossible, err := h.Requirements(ctx, view, pins, assigned.Depth, e.Retention.FirstSeen())
	if err != nil || !isPossible {
		return last
	}

	switch isCovered, lacksTrust := h.Cover(ctx, assigned, required); {
	case isCovered:
		return pinset.ReasonGrace // it begins at the next check
	case lacksTrust:
		return pinset.ReasonNewMembers
	}
	return pinset.ReasonAwaitsCopies
}

// jobOf returns a copy of a CID's job, or the zero value.
func (s *Scheduler) jobOf(k cid.Cid) queue.Job {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.queue.Find(k); j != nil {
		return *j
	}
	return queue.Job{}
}

// describe adds to the status of an entry what its worker is doing.
func (l *Lease) describe(out pinset.Local, e ledger.Entry) pinset.Local {
	l.s.mu.Lock()
	doing := l.activity
	fetch := l.fetch
	l.s.mu.Unlock()

	f := FetchState{LastProgress: l.began}
	if fetch != nil {
		f = fetch.State()
	}

	switch {
	case doing.confirmed && e.Held() == ledger.Nothing:
		out.Status = pinset.StatusPinned
		out.Since = f.LastProgress
		out.Progress = f.Progress
		out.Reason = pinset.NoReason
		out.Error = ""
	case doing.unpinning:
		out.Status = pinset.StatusUnpinning
		out.Since = l.began
	case doing.removed && e.State == pinset.StatusPinned:
		out.Status = pinset.StatusUnpinQueued
		out.Since = l.began
	case f.Running:
		out.Status = pinset.StatusPinning
		out.Since = l.began
		out.Progress = f.Progress
		out.Rate = f.Rate
		out.Reason = pinset.ReasonFetching
		out.Error = f.WaitsFor
		if f.WaitsFor != "" {
			out.Status = pinset.StatusWaiting
			out.Reason = pinset.ReasonSearching
		}
		if f.Lost && e.State == pinset.StatusWaiting {
			out.Since = time.UnixMilli(e.Since)
			out.Reason = e.Reason
		}
	}
	return out
}

// Lanes returns how many jobs are ready in each lane that has some.
func (s *Scheduler) Lanes() (lanes []pinset.Lane) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.queue.Runs(queue.Grouped); n > 0 {
		lanes = append(lanes, pinset.Lane{Name: "with a group", Count: n})
	}
	for l := range queue.NumLanes {
		if n := s.queue.ReadyIn(l); n > 0 {
			lanes = append(lanes, pinset.Lane{Name: l.String(), Count: n})
		}
	}
	return lanes
}

// FirstJobs returns copies of all running jobs, and of at most limit ready and postponed ones. A group shows as
// one running job, for which its others wait.
func (s *Scheduler) FirstJobs(limit int) (running, ready, postponed []queue.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	workers := slices.SortedFunc(maps.Values(s.running), func(a, b *Lease) int { return cmp.Or(a.began.Compare(b.began), pinset.CompareCIDs(a.CID(), b.CID())) })
	for _, l := range workers {
		if l.slot.Class != queue.Grouped {
			running = append(running, *l.job)
		} else if len(ready) < limit {
			ready = append(ready, *l.job)
		}
	}

	first, next := s.queue.First(limit)
	for _, j := range first {
		if len(ready) < limit {
			ready = append(ready, *j)
		}
	}

	for _, j := range next {
		postponed = append(postponed, *j)
	}
	return running, ready, postponed
}
