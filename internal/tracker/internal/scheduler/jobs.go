package scheduler

import (
	"context"
	"math"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Outcome is the state of a CID at the end of a lease.
type Outcome struct {
	Entry    ledger.Entry
	Assigned holders.Assignment
	At       time.Time     // time of the next check; not used after a failure, when the ledger entry contains the time of the next attempt
	Kept     pinset.Reason // why a copy stays that is not assigned to this peer
	isNew    bool          // true if the pin was just added; false if the copy moved to this peer or is being repaired
	quiet    bool          // true if finishJob need not notify the subscribers
}

// isIntact reports whether the entry's copy is whole, and not about to go.
func (o Outcome) isIntact() bool {
	return !o.Entry.Retention.IsDamaged() && !o.Entry.Unpinning() && !o.Entry.IsUnlisted()
}

// servesAsHandoff reports whether this peer has an excess replica that counts in place of a holder's.
func (o Outcome) servesAsHandoff() bool {
	e := o.Entry
	return o.Assigned.Unserved > ledger.Nothing && e.Desired == ledger.Nothing && e.Held() >= o.Assigned.Unserved && o.isIntact()
}

// isSurplus reports whether this peer keeps a copy for the pins of a CID that their allocation does not show.
func (o Outcome) isSurplus() bool {
	e := o.Entry
	isKept := o.isIntact() && e.State == pinset.StatusPinned && !e.InTrash()
	return isKept && e.Desired < o.Assigned.Pinned && e.Held() >= o.Assigned.Pinned
}

// finishJob updates a job after the work on its CID, and puts it back into the queue if
// there is more to do. s.mu must be held.
func (s *Scheduler) finishJob(j *queue.Job, o Outcome) {
	e := o.Entry
	s.report.update(j, func() {
		changed := j.Changed && j.Suspect // if the CID changed during the work, its pin must be checked again
		j.Assigned = e.Desired > ledger.Nothing || changed && j.Assigned
		j.Confirmed = e.Held() >= e.Desired
		j.Suspect = changed
		failed := e.State == pinset.StatusRefused || e.State == pinset.StatusPinError && s.node.Status().Storage.Present()
		j.Refused = failed && max(e.Desired, e.Handoff) > ledger.Nothing
		j.Handoff = o.Assigned.Handoff > ledger.Nothing && e.Desired == ledger.Nothing && e.Handoff > ledger.Nothing && e.Held() >= e.Handoff
		j.Handoff = j.Handoff || o.servesAsHandoff()
		j.Surplus = o.isSurplus()
	})

	notFound := e.State == pinset.StatusWaiting && e.Attempts > 0
	noNetwork := notFound && e.NoNetwork
	if notFound != j.NotFound || noNetwork != j.NoNetwork {
		j.NotFound = notFound
		j.NoNetwork = noNetwork
		s.report.version++
	}

	j.Owner = o.Assigned.Owner
	j.Priority = o.Assigned.Priority
	j.Need = e.Need()
	j.Lacks = queue.Nothing
	j.Reason = e.Reason
	j.Kept = o.Kept
	j.Excess = o.Assigned.Excess
	j.Mirrored = o.Assigned.Mirrored
	if e.TrafficWait {
		j.Lacks = queue.Traffic
	} else if e.State == pinset.StatusRefused {
		j.Lacks = queue.Space
	}

	var due time.Time
	var done bool
	j.Lane, due, done = nextStep(o)
	if noNetwork && !s.network.isLacking() { // the network has come back during the search, or this peer has restarted
		j.Lane = j.Lane.Unrationed()
		due = time.Now().Add(min(time.Until(due), Tick))
	}
	if j.Lane.IsSearch() && j.Unasked {
		j.Lane = queue.Unasked
	}
	j.Rank = int8(min(o.Assigned.Rank, math.MaxInt8))
	switch {
	case j.Changed:
		j.Changed = false
		s.queue.Schedule(j, time.Now(), time.Time{})
	case done:
		s.queue.Remove(j)
	default:
		s.queue.Schedule(j, time.Now(), due)
	}

	if !o.quiet {
		s.subscribers.notify(j.CID)
	}
}

// nextStep returns when the tracker must work on a CID again, and in which lane of the
// queue. If done is true, the CID needs no more work.
func nextStep(o Outcome) (l queue.Lane, due time.Time, done bool) {
	e := o.Entry
	l = queue.LaneFor(o.Assigned.Priority, o.isNew, o.Assigned.Required)
	retry := time.UnixMilli(e.Retry)
	switch {
	case !e.Exists(), e.IsUnlisted():
		return l, due, true
	case o.servesAsHandoff(): // only CIDs with a job are reported
		return queue.Recheck, o.At, false
	case e.InTrash() && !e.Retention.IsAccepted(): // the resync notices when the time in the trash is over
		return l, due, true
	case e.State == pinset.StatusUnpinError:
		return queue.Recheck, retry, false
	case e.Held() >= max(e.Desired, e.Handoff):
		if e.Held() > e.Desired || e.Desired == ledger.Nothing || e.State != pinset.StatusPinned || e.SizeUnknown() {
			return queue.Recheck, o.At, false
		}
		return l, due, true
	case e.State == pinset.StatusWaiting:
		return searchLane(e, o.Assigned), retry, false
	case e.State == pinset.StatusPinError, e.State == pinset.StatusRefused, e.TrafficWait:
		return l, retry, false
	}
	return l, o.At, false
}

// nextRecheck returns when to inspect the CID again. The pauses between inspections
// become longer. One that comes early, as after a change of the members, does not delay the next.
func nextRecheck(j *queue.Job, o Outcome, now time.Time, recheck time.Duration) time.Time {
	if o.Entry.Held() <= o.Entry.Desired && !o.Entry.SizeUnknown() {
		j.Checks = 0
		return o.At
	}

	at := now.Add(queue.Backoff(j.CID, uint64(j.Checks), recheck, 32*recheck))
	if planned := time.UnixMilli(j.NextCheck); now.Before(planned) && planned.Before(at) {
		at = planned
	} else {
		j.Checks = min(j.Checks+1, 100)
		j.NextCheck = at.UnixMilli()
	}

	if o.At.IsZero() || at.Before(o.At) {
		return at
	}
	return o.At
}

// scheduleNow makes a job ready. s.mu must be held.
func (s *Scheduler) scheduleNow(j *queue.Job) {
	s.queue.Schedule(j, time.Now(), time.Time{})
	wait.Signal(s.dispatchNow)
}

// recheck makes a job ready for a check, which fetches nothing. s.mu must be held.
func (s *Scheduler) recheck(j *queue.Job) {
	s.queue.Take(j)
	j.Lane = queue.Recheck
	s.scheduleNow(j)
}

// Check queues a check of a CID whose pin may be missing on the IPFS node.
func (s *Scheduler) Check(k cid.Cid) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queueCheck(k)
}

// queueCheck does the work of Check. s.mu must be held.
func (s *Scheduler) queueCheck(k cid.Cid) {
	j := s.queue.Find(k)
	if s.queue.IsBusy(k) {
		j.Changed = true // the worker can have looked at the CID before its pin disappeared, so it must check again
		s.report.update(j, func() { j.Suspect = true })
		return
	}
	if j == nil {
		// A CID without a job needed no work, so assume that it is assigned and was pinned. With
		// Suspect, it counts as missing until a worker has checked it; see queue.Job.
		j = s.queue.GetOrAdd(k)
		j.Assigned = true
		j.Confirmed = true
	}

	s.report.update(j, func() { j.Suspect = true })
	s.recheck(j)
}

// CheckUnassigned is like Check, but does not report the CID as missing meanwhile.
func (s *Scheduler) CheckUnassigned(k cid.Cid) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queue.IsBusy(k) {
		return // the next resync looks again
	}
	s.recheck(s.queue.GetOrAdd(k))
}

func (s *Scheduler) retryNow(match func(*queue.Job) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue.RetryNow(time.Now(), match)
	wait.Signal(s.dispatchNow)
}

// Retry makes the postponed jobs of some CIDs ready.
func (s *Scheduler) Retry(match func(cid.Cid) bool) {
	s.retryNow(func(j *queue.Job) bool { return match(j.CID) })
}

// RetryAll makes all postponed jobs ready. Searches no longer count as repeated ones.
func (s *Scheduler) RetryAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for j := range s.queue.All() {
		if j.Lane == queue.NoProvider {
			s.queue.Wake(j, queue.Search, time.Now())
		}
	}
	s.queue.RetryNow(time.Now(), func(*queue.Job) bool { return true })
	wait.Signal(s.dispatchNow)
}

// RetryStorage retries one failed job, to find out whether the node can write again.
func (s *Scheduler) RetryStorage() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.node.Status().Storage.Present() {
		return
	}
	for j := range s.queue.All() {
		if j.Failed() {
			s.scheduleNow(j)
			return
		}
	}
}

// RetryRefused retries as many refused fetches as fit now.
func (s *Scheduler) RetryRefused(ctx context.Context) {
	_ = s.account.RefreshDisk(ctx) // RefreshDisk has recorded the error
	left := s.account.Left()

	s.mu.Lock()
	defer s.mu.Unlock()
	// WakeWaiting acts only if the free bytes have grown since its last call. So pass 0 first, because
	// checkLimits may not have seen the shortage.
	s.queue.WakeWaiting(queue.Space, 0, time.Now())
	s.queue.WakeWaiting(queue.Space, left, time.Now())
	wait.Signal(s.dispatchNow)
}

// noteShortage records that no disk space is free, so that the next free byte wakes the refused jobs.
func (s *Scheduler) noteShortage() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue.WakeWaiting(queue.Space, 0, time.Now())
}

// Refusal is a copy for which this peer has no space.
type Refusal struct {
	CID      cid.Cid
	Need     uint64 // in bytes, at least 1
	IsExcess bool   // other holders make enough copies
	IsLeased bool
}

// Refusals returns the copies that wait for disk space.
func (s *Scheduler) Refusals() (all []Refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report.refused == 0 {
		return nil
	}

	for j := range s.queue.All() {
		if j.Refused && j.Lacks == queue.Space {
			all = append(all, Refusal{j.CID, max(j.Need, 1), j.Excess, s.queue.IsBusy(j.CID)})
		}
	}
	return all
}

// RefusedAsMirror returns the number of copies that this peer has asked for as a mirror, and has no space for.
func (s *Scheduler) RefusedAsMirror() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report.refused == 0 {
		return 0
	}

	for j := range s.queue.All() {
		if j.Refused && j.Mirrored && j.Lacks == queue.Space {
			n++
		}
	}
	return n
}

// RefusesOnlyExcess reports whether no pin needs the copies that this peer refuses, all for
// lack of space. That is the normal state of a cluster with room for the minimum only.
func (s *Scheduler) RefusesOnlyExcess() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for j := range s.queue.All() {
		if j.Refused && (!j.Excess || j.Lacks != queue.Space) {
			return false
		}
	}
	return s.report.refused > 0
}

// Unfetched returns the CIDs that are missing, and not refused.
func (s *Scheduler) Unfetched() (cids []cid.Cid) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for j := range s.queue.All() {
		if j.Missing() && !j.Refused {
			cids = append(cids, j.CID)
		}
	}
	return cids
}

// waiting returns the CIDs whose jobs match, and on which no worker is busy.
func (s *Scheduler) waiting(match func(*queue.Job) bool) (cids []cid.Cid) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for j := range s.queue.All() {
		if match(j) && !s.queue.IsBusy(j.CID) {
			cids = append(cids, j.CID)
		}
	}
	return cids
}

// AwaitUnpins waits until no job is about to unpin a copy, or until ctx ends.
func (s *Scheduler) AwaitUnpins(ctx context.Context) {
	for {
		released, latePins := s.findUnpin()
		if released == nil {
			return
		}

		select {
		case <-released:
		case <-latePins:
		case <-ctx.Done():
			return
		}
	}
}

// findUnpin looks for a job that is about to unpin a copy, and returns two channels, each of which can end
// that. Both are nil if there is no such job.
func (s *Scheduler) findUnpin() (released <-chan struct{}, latePins <-chan time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for j := range s.queue.All() {
		switch deadline := time.UnixMilli(j.LatePinDeadline); {
		case j.Assigned, j.Handoff:
		case deadline.After(now):
			return s.nextRelease(j.CID), time.After(deadline.Sub(now))
		case !j.Due().After(now):
			return s.nextRelease(j.CID), nil
		}
	}
	return nil, nil
}

// LatePinWindow is how long the IPFS node can still create a pin after the request was
// cancelled or has failed. The tracker keeps the CID's ledger entry for this long, because
// it never removes a pin that is not in the ledger.
const LatePinWindow = 5 * time.Second

// AwaitLatePins waits until LatePinWindow has passed since the last cancelled or failed pin
// request, or until ctx ends. During this time, the IPFS node may still create the pin.
func (s *Scheduler) AwaitLatePins(ctx context.Context) {
	var deadline int64
	s.mu.Lock()
	for j := range s.queue.All() {
		deadline = max(deadline, j.LatePinDeadline)
	}
	s.mu.Unlock()
	_ = wait.Sleep(ctx, min(time.Until(time.UnixMilli(deadline)), LatePinWindow)) // limit the wait in case the clock was set back
}
