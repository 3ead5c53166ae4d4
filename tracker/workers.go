package tracker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/queue"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

const searches = 32

const tick = 5 * time.Second

// latePinWindow is how long the IPFS node can still create a pin after the request was
// cancelled or has failed. The tracker keeps the item's ledger entry for this long, because
// it never removes a pin that is not in the ledger.
const latePinWindow = 5 * time.Second

// run is the state of a worker while it works on one item.
type run struct {
	// Tracker.mu guards the following fields.
	slot      *queue.Slot
	suspect   bool // the pin is perhaps missing on the node
	temporary bool // the fetched copy is only temporary, because the item is not assigned to this peer

	cancel       context.CancelCauseFunc // cancels the fetch; nil if no fetch is running
	began        time.Time
	lastProgress time.Time
	progress     pinset.Progress
	speed        speed
	stallTimer   *time.Timer
	missing      string    // why another pinfold cluster, which serves as the IPFS node, has too few copies; "" if unknown
	lost         bool      // nobody has sent the missing blocks when asked, and no new block has arrived since
	idleSince    time.Time // when the fetch was found to stand still; zero while new data arrives
	unanswered   bool      // no data has arrived, and the members or a gateway have yet to say whether they have it
	atGateway    bool      // the fetch waits for the first data from a gateway
	confirmed    bool      // the node has confirmed the pin, and the worker is counting its blocks
	unpinning    bool
	cutShort     bool // the fetch was cancelled before its search, because no slot was free for that
	withoutPins  bool // the pinset has no pins of the item anymore, so the item will be unpinned

	blocks unpinnedBlocks
	family cid.Cid // see claimFamily; undefined until the worker fetches

	// Package quota locks the following fields itself.
	reservation quota.Reservation
	traffic     quota.TrafficReservation

	// Only the worker and its fetch use the following fields.
	givingUp    *spareCopy  // set if the holders have confirmed that this peer may give up its copy
	givingWay   bool        // set if the copy is fresh trash whose space is needed
	read        *cachedItem // used for the first inspection, then nil
	asking      sync.Mutex
	askPerBlock bool   // the node asks the tracker for space before it stores each block
	askSize     bool   // the node reports the DAG's size once it has the root block
	usedBefore  uint64 // bytes that the item used when the fetch began
	onlyNew     bool   // the fetch counts only the blocks that the node lacks
	copied      bool   // the node fetches through a copy, which reports each block at once
	need        uint64 // size of the DAG in bytes, as reported by the node, 0 if unknown
	allowed     uint64 // number of bytes that the tracker has allowed the fetch to store; only used if askPerBlock is set
}

func (r *run) cid() cid.Cid { return r.slot.Job.CID }

func (t *Tracker) dispatch(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()

	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		next, ok := t.start(ctx, &workers)
		timer.Stop()
		if ok {
			timer.Reset(time.Until(next))
		}

		select {
		case <-t.dispatchNow:
		case <-t.node.Usable():
		case <-t.node.Writable():
			t.mu.Lock()
			t.queue.RetryNow(time.Now(), (*queue.Job).Failed)
			t.mu.Unlock()
		case <-timer.C:
		case <-t.diskLow:
			t.account.Expire()
			t.checkLimits(ctx)
		case <-ticker.C:
			t.dropCached()
			t.checkLimits(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// start starts all jobs that can start now. It returns the time at which the next
// postponed job is due, or false if there is none.
func (t *Tracker) start(ctx context.Context, workers *sync.WaitGroup) (next time.Time, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next, ok = t.queue.WakeDue(time.Now())
	if t.node.IsOffline() || t.node.Status().Identity.Present() {
		return time.Time{}, false // t.probe or CheckIdentity wakes the dispatcher when the node is back
	}
	if !t.holders.HasPinset() {
		return time.Time{}, false // a worker would unpin items whose pins have not arrived yet
	}

	now := time.Now()
	allowed := queue.AllFetches
	if t.account.Traffic.May(now, nil, quota.FetchRequest{}).Reason != "" {
		allowed = queue.NoFetches
	} else if t.account.Traffic.May(now, nil, quota.FetchRequest{Bulk: true}).Reason != "" {
		allowed = queue.NoBulk
	}

	for {
		slot := t.queue.Start(allowed)
		if slot == nil {
			break
		}
		j := slot.Job
		r := &run{slot: slot, suspect: j.Suspect, began: now, lastProgress: now, traffic: quota.TrafficReservation{Bulk: j.Lane.CanWait()}}
		t.runs[r.cid()] = r
		select {
		case t.work <- r: // an idle worker takes the job
		default:
			workers.Go(func() { t.runJobs(ctx, r) })
		}
	}
	return next, ok
}

// runJobs runs a job, and then others until there has been none for a second. This is
// faster than a new goroutine for each job.
func (t *Tracker) runJobs(ctx context.Context, r *run) {
	for {
		out, err := t.advance(ctx, r)
		t.finish(r, out, err)
		select {
		case r = <-t.work:
		case <-time.After(time.Second):
			return
		case <-ctx.Done():
			return
		}
	}
}

func (t *Tracker) finish(r *run, out outcome, err error) {
	t.account.Release(&r.reservation)
	t.account.Traffic.Release(&r.traffic)
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.runs, r.cid())
	delete(t.families, r.family)
	t.queue.Free(r.slot)
	j := r.slot.Job
	switch {
	case err == nil:
		if t.holders.WasBeingRead(j.CID) {
			j.Checks = 0
		}
		out.at = nextRecheck(j, out, time.Now(), t.cfg.RecheckInterval)
		t.finishJob(j, out)
	case errors.Is(err, node.ErrOffline), errors.Is(err, context.Canceled):
		t.queue.Schedule(j, time.Now(), time.Time{})
		wait.Signal(t.dispatchNow)
	default:
		t.node.NoteFailedCheck(err)
		t.cfg.Log.Debug("cannot check or change a pin, will retry", "cid", j.CID, "err", err)
		t.retryJob(j)
	}
}

// nextRecheck returns when to inspect the item again. The pauses between inspections
// become longer.
func nextRecheck(j *queue.Job, o outcome, now time.Time, recheck time.Duration) time.Time {
	if o.entry.Held() <= o.entry.Assigned && !o.entry.SizeUnknown() {
		j.Checks = 0
		return o.at
	}
	at := now.Add(queue.Backoff(j.CID, uint64(j.Checks), recheck, 32*recheck))
	j.Checks = min(j.Checks+1, 100)
	if o.at.IsZero() || at.Before(o.at) {
		return at
	}
	return o.at
}

func (t *Tracker) startFetch(r *run, cancel context.CancelCauseFunc, temporary bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.cancel, r.temporary, r.lastProgress, r.progress, r.missing = cancel, temporary, time.Now(), pinset.Progress{}, ""
	r.speed, r.idleSince = speed{}, time.Time{}
	r.unanswered, r.atGateway, r.cutShort = true, false, false
	r.stallTimer = time.AfterFunc(t.patience(r), func() { t.checkProgress(r) })
	r.cancelUnwanted()
}

// cancelUnwanted cancels the fetch of an item that is no longer assigned to this peer.
// t.mu must be held.
func (r *run) cancelUnwanted() {
	if r.cancel != nil && r.slot.Job.Changed && !r.slot.Job.Assigned && !r.temporary {
		r.cancel(errNotAssigned)
	}
}

func (t *Tracker) endFetch(r *run, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ok {
		t.queue.Fetched(r.slot)
		wait.Signal(t.dispatchNow)
	} else {
		r.slot.Job.LatePinDeadline = time.Now().Add(latePinWindow).UnixMilli()
	}
	r.slot.Job.Unasked = r.cutShort && r.unanswered
	r.stallTimer.Stop()
	r.blocks.stop()
	r.cancel = nil
}

func (t *Tracker) setMissing(r *run, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.missing, r.unanswered = reason, false
}

// setLost records whether a fetch or a repair waits for blocks that nobody has sent. Its progress cannot show
// that, because each attempt reads the stored blocks again.
func (t *Tracker) setLost(r *run, lost bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.lost = lost
}

func (t *Tracker) stalled(r *run) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := errStalled
	if r.cutShort {
		err = errNotSearched
	}
	if r.missing == "" {
		return err
	}
	return reason{err, r.missing}
}

func (t *Tracker) isFetching(r *run) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return r.cancel != nil
}

// patience returns how long a fetch can go on without progress. t.mu must be held.
func (t *Tracker) patience(r *run) time.Duration {
	if r.slot.Class == queue.Searching {
		return searchTimeout
	}
	timeout := stallTimeout
	if r.progress.Blocks > 0 { // if many fetches share a slow connection, the next block can take some seconds
		timeout *= 10
	}
	return queue.Jitter(r.cid(), 0, timeout) // a different time for each item, so that fetches that started together do not time out together
}

// checkProgress is called when a fetch has made no progress for a while. It gives the
// fetch more time to search, or cancels it.
func (t *Tracker) checkProgress(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.cancel == nil {
		return
	}
	if left := t.patience(r) - time.Since(r.lastProgress); left > 0 {
		r.stallTimer.Reset(left)
		return
	}

	t.account.StandStill(&r.reservation)
	if !t.queue.Stalled(r.slot) {
		if t.awaitsAnswer(r) {
			r.stallTimer.Reset(stallTimeout / 4)
		} else {
			r.cancelStalled()
		}
		return
	}
	if r.askPerBlock && r.progress.Blocks <= 1 { // space is short, and data that nobody has must not keep it from other items
		t.account.Suspend(&r.reservation)
	}

	r.stallTimer.Reset(searchTimeout)
	wait.Signal(t.dispatchNow)
}

func (t *Tracker) progress(r *run, p pinset.Progress) {
	t.mu.Lock()
	if p.Blocks > r.progress.Blocks || p.Bytes > r.progress.Bytes {
		r.progress, r.unanswered = p, false
		t.pauseWhenStill(r)
		t.noteActive(r)
	}

	cancel := r.cancel
	t.mu.Unlock()
	if cancel == nil {
		return
	}
	if why := t.overLimit(r, p.Bytes); why != nil {
		cancel(why)
	}
	if t.account.MayBeBelowReserve() {
		wait.Signal(t.diskLow)
	}
}

// recordCopyProgress is called when a fetch receives blocks from another member. The IPFS
// node does not report this progress.
func (t *Tracker) recordCopyProgress(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.cancel != nil {
		t.noteActive(r)
	}
}

// noteArrived records how many bytes of a fetch have come over the network.
func (t *Tracker) noteArrived(r *run, bytes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.speed.note(time.Now(), bytes)
}

func (t *Tracker) received(r *run, bytes uint64) {
	t.noteArrived(r, bytes)
	if over := t.account.Traffic.Received(time.Now(), &r.traffic, bytes); over.Reason != "" {
		t.cancelFetch(r, &trafficError{over})
	}
}

// Relayed counts data that this peer relays for other members. It reports whether the
// traffic limits allow more.
func (t *Tracker) Relayed(bytes uint64) bool { return t.account.Traffic.Relayed(time.Now(), bytes) }

func (r *run) fetchRequest(e ledger.Entry, w holders.Assignment) quota.FetchRequest {
	e.NoteClaim(w.Size)
	need := e.Expected
	if e.Growth > 0 {
		need = e.Growth
	}
	return quota.FetchRequest{Size: need - min(need, e.Partial), Bulk: r.traffic.Bulk}
}

func (t *Tracker) progressOf(r *run) pinset.Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return r.progress
}

func (t *Tracker) setConfirmed(r *run, confirmed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.confirmed = confirmed
	t.subscribers.notify(r.cid())
}

func (t *Tracker) setPinCount(r *run, e ledger.Entry, pinCount int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.unpinning = false
	r.withoutPins = pinCount == 0 && e.Held() > ledger.Nothing && (e.Seen || e.Temporary == ledger.Nothing)
}

func (t *Tracker) setUnpinning(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.unpinning, r.confirmed = true, false
	t.subscribers.notify(r.cid())
}

// checkLimits cancels fetches when disk space or traffic runs out, and wakes waiting jobs
// when more is available. It also writes the traffic counters and the ledger to disk.
func (t *Tracker) checkLimits(ctx context.Context) {
	t.account.Save(ctx)
	t.mu.Lock()
	busy := len(t.runs) > 0
	offline := t.node.IsOffline()
	t.mu.Unlock()
	if offline {
		return
	}

	_, _, belowReserve := t.account.BelowReserve()
	if busy || belowReserve {
		t.account.RefreshDiskIfOld(ctx)
	}

	left := t.account.Left()
	left -= min(left, t.account.Awaited(nil))
	_, _, belowReserve = t.account.BelowReserve()
	t.mu.Lock()
	defer t.mu.Unlock()

	if belowReserve {
		for _, r := range t.runs {
			if r.cancel != nil {
				r.cancel(errDiskReserve)
			}
		}
		t.queue.WakeWaiting(queue.Space, 0, time.Now()) // record that no disk space is free; the next call with free space wakes the jobs
		return
	}

	t.queue.WakeWaiting(queue.Space, left, time.Now())
	t.applyTrafficLimits()
}

// applyTrafficLimits cancels fetches that exceed the traffic limits, and wakes jobs that
// these limits now allow. t.mu must be held.
func (t *Tracker) applyTrafficLimits() {
	now := time.Now()
	for _, r := range t.runs {
		if r.cancel == nil {
			continue
		}
		if over := t.account.Traffic.Over(now, &r.traffic); over.Reason != "" {
			r.cancel(&trafficError{over})
		}
	}
	t.queue.WakeWaiting(queue.Traffic, t.account.Traffic.May(now, nil, quota.FetchRequest{Bulk: true}).Left, now)
}
