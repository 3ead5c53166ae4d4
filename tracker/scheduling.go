package tracker

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// takeJob waits until no worker is busy with an item, and takes the item's job out of the
// queue.
func (t *Tracker) takeJob(ctx context.Context, k cid.Cid) (*queue.Job, error) {
	for {
		t.mu.Lock()
		if !t.queue.IsBusy(k) {
			j := t.queue.GetOrAdd(k)
			t.queue.Take(j)
			t.mu.Unlock()
			return j, nil
		}
		t.mu.Unlock()
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			return nil, context.Cause(ctx)
		}
	}
}

type outcome struct {
	entry    ledger.Entry
	assigned holders.Assignment
	at       time.Time // time of the next check; not used after a failure, when the ledger entry contains the time of the next attempt
	isNew    bool      // true if the pin was just added; false if the copy moved to this peer or is being repaired
	quiet    bool      // true if finishJob need not notify the subscribers
}

// finishJob updates a job after the work on its item, and puts it back into the queue if
// there is more to do. t.mu must be held.
func (t *Tracker) finishJob(j *queue.Job, o outcome) {
	e := o.entry
	t.updateJob(j, func() {
		changed := j.Changed && j.Suspect // if the item changed during the work, its pin must be checked again
		j.Assigned, j.Confirmed, j.Suspect = e.Assigned > ledger.Nothing || changed && j.Assigned, e.Held() >= e.Assigned, changed
		failed := e.State == pinset.StatusRefused || e.State == pinset.StatusPinError && t.node.Status().Storage.Present()
		j.Refused = failed && max(e.Assigned, e.Temporary) > ledger.Nothing
		j.Temporary = o.assigned.Temporary > ledger.Nothing && e.Assigned == ledger.Nothing && e.Temporary > ledger.Nothing && e.Held() >= e.Temporary
		j.Temporary = j.Temporary || o.standsIn()
	})
	if notFound := e.State == pinset.StatusWaiting && e.Attempts > 0; notFound != j.NotFound {
		j.NotFound = notFound
		t.version++
	}

	j.Owner, j.Priority, j.Need, j.Lacks = o.assigned.Owner, o.assigned.Priority, e.Need(), queue.Nothing
	j.Extra = o.assigned.Spare
	if e.TrafficWait {
		j.Lacks = queue.Traffic
	} else if e.State == pinset.StatusRefused {
		j.Lacks = queue.Space
	}

	var due time.Time
	var done bool
	j.Lane, due, done = nextStep(o)
	if j.Lane.IsSearch() && j.Unasked {
		j.Lane = queue.Unasked
	}
	j.Leads = o.assigned.Rank == 0 && e.Attempts == 0
	switch {
	case j.Changed:
		j.Changed = false
		t.queue.Schedule(j, time.Now(), time.Time{})
	case done:
		t.queue.Remove(j)
	default:
		t.queue.Schedule(j, time.Now(), due)
	}

	if !o.quiet {
		t.subscribers.notify(j.CID)
	}
	wait.Signal(t.dispatchNow)
}

// nextStep returns when the tracker must work on an item again, and in which lane of the
// queue. If done is true, the item needs no more work.
func nextStep(o outcome) (l queue.Lane, due time.Time, done bool) {
	e := o.entry
	l = queue.LaneFor(o.assigned.Priority, o.isNew, o.assigned.Required)
	retry := time.UnixMilli(e.Retry)
	switch {
	case !e.Exists(), e.IsUnlisted():
		return l, due, true
	case o.standsIn(): // only items with a job are reported
		return queue.Recheck, o.at, false
	case e.InTrash() && !e.Accepted: // the sweep notices when the time in the trash is over
		return l, due, true
	case e.State == pinset.StatusUnpinError:
		return queue.Recheck, retry, false
	case e.Held() >= max(e.Assigned, e.Temporary):
		if e.Held() > e.Assigned || e.Assigned == ledger.Nothing || e.State != pinset.StatusPinned || e.SizeUnknown() {
			return queue.Recheck, o.at, false
		}
		return l, due, true
	case e.State == pinset.StatusWaiting:
		return searchLane(e, o.assigned), retry, false
	case e.State == pinset.StatusPinError, e.State == pinset.StatusRefused, e.TrafficWait:
		return l, retry, false
	}
	return l, o.at, false
}

// updateJob calls change, which modifies the job. Then it updates the numbers of missing,
// refused and temporary items. t.mu must be held.
func (t *Tracker) updateJob(j *queue.Job, change func()) {
	missing, refused, temporary := j.Missing(), j.Refused, j.Temporary
	change()
	for _, c := range []struct {
		was, is bool
		count   *int
	}{{missing, j.Missing(), &t.missingCount}, {refused, j.Refused, &t.refusedCount}, {temporary, j.Temporary, &t.temporaryCount}} {
		switch {
		case c.is && !c.was:
			*c.count++
			t.version++
		case c.was && !c.is:
			*c.count--
			t.version++
		}
	}
}

// AwaitUnpins waits at most ten seconds until the IPFS node has unpinned everything that
// was removed from the cluster. A garbage collection can then delete this data.
func (t *Tracker) AwaitUnpins(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	t.awaitEvaluation(ctx)
	for t.isUnpinning() && wait.Sleep(ctx, 50*time.Millisecond) == nil {
	}
}

// awaitEvaluation waits until the queue reflects the current pinset or ctx ends.
func (t *Tracker) awaitEvaluation(ctx context.Context) {
	vector := t.deps.State.Vector()
	for !t.hasEvaluated(vector) && wait.Sleep(ctx, 10*time.Millisecond) == nil {
	}
}

// isUpToDate reports whether the tracker has evaluated all changes that it has received.
func (t *Tracker) isUpToDate() bool { return t.changesEvaluated.Load() == t.changesReceived.Load() }

func (t *Tracker) hasEvaluated(vector pinset.Vector) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for author, p := range vector {
		if t.evaluated.vector[author].Seq < p.Seq {
			return false
		}
	}
	return true
}

func (t *Tracker) isUnpinning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for j := range t.queue.All() {
		if !j.Assigned && !j.Temporary && (j.Due().IsZero() || j.LatePinDeadline > time.Now().UnixMilli()) {
			return true
		}
	}
	return false
}

// retryJob puts a job back into the queue after an error. t.mu must be held.
func (t *Tracker) retryJob(j *queue.Job) {
	t.queue.Schedule(j, time.Now(), time.Now().Add(stateRetry))
	wait.Signal(t.dispatchNow)
}
