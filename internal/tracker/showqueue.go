package tracker

import (
	"context"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/pinset"
)

// Queue describes the jobs of this peer for users. The lists of ready jobs and of
// postponed jobs have at most limit entries each.
func (t *Tracker) Queue(ctx context.Context, limit int) (q pinset.Queue, err error) {
	if t.holders.HasPinset() && !t.scheduler.IsUpToDate() { // the newest pins may not be in the queue yet
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		t.scheduler.AwaitEvaluation(short, t.state.Vector())
	}

	running, ready, postponed := t.scheduler.FirstJobs(limit)
	q.Lanes = t.scheduler.Lanes()
	for _, lane := range q.Lanes {
		q.Waiting += lane.Count
	}
	q.Delayed = t.scheduler.Stats().Postponed

	if q.Running, err = t.describe(ctx, running); err != nil {
		return q, err
	}
	if q.Ready, err = t.describe(ctx, ready); err != nil {
		return q, err
	}

	q.Later, err = t.describe(ctx, postponed)
	return q, err
}

// Fetches returns the status of the CIDs that this peer has to fetch: first those that
// are running, then the postponed ones, then those that wait for a slot.
func (t *Tracker) Fetches(ctx context.Context, limit int) (out []pinset.Local, err error) {
	running, ready, postponed := t.scheduler.FirstJobs(limit)
	for _, j := range slices.Concat(running, postponed, ready) {
		l, err := t.Local(ctx, j.CID)
		if err != nil {
			return nil, err
		}
		switch l.Status {
		case pinset.StatusPinning, pinset.StatusQueued, pinset.StatusWaiting, pinset.StatusPinError, pinset.StatusRefused:
			out = append(out, l)
		}
		if len(out) == limit {
			break
		}
	}
	return out, nil
}

func (t *Tracker) describe(ctx context.Context, jobs []queue.Job) ([]pinset.QueueItem, error) {
	items := []pinset.QueueItem{}
	for _, j := range jobs {
		l, err := t.Local(ctx, j.CID)
		if err != nil {
			return nil, err
		}
		items = append(items, pinset.QueueItem{
			CID: l.CID.String(), Owner: j.Owner, Priority: j.Priority.String(), Lane: j.Lane.String(), Status: l.Status.String(), Since: l.Since,
			Blocks: l.Progress.Blocks, Bytes: l.Progress.Bytes, Size: l.Size, Rate: l.Rate, Left: pinset.TimeLeft(l.Size, l.Progress.Bytes, l.Rate),
			Attempts: l.Attempts, Retry: j.Due(), Reason: l.Reason, Error: l.Error, Temporary: l.Temporary && l.Status == pinset.StatusPinned,
		})
	}
	return items, nil
}
