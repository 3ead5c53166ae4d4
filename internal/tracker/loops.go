package tracker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/tracker/internal/attempt"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// resyncAlways compares the pins on the IPFS node with the ledger at regular times, and
// when the node is back online.
func (t *Tracker) resyncAlways(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	return wait.Loop{Wake: t.resyncNow}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		began := time.Now()
		t.trash.SaveUptime(ctx, uptimeInterval)
		if err := t.trash.ReadRemovals(ctx); err != nil {
			t.cfg.Log.Debug("cannot find out who has removed pins, will retry", "err", err)
		}
		if !t.node.IsOffline() { // when the node is back, Node.NoteOnline requests a resync
			err := t.resync(ctx)
			if err == nil {
				err = errors.Join(t.reclaimer.DropOverflow(ctx), t.reclaimer.CollectGarbage(ctx), t.holders.ForgetConfirmations(ctx, t.account.Get), t.trash.ForgetUnlisted(ctx))
			}
			if err != nil && !errors.Is(err, node.ErrOffline) {
				t.cfg.Log.Debug("cannot check the pins on the IPFS node, will retry", "err", err)
			}
		}
		return max(t.cfg.ResyncInterval, 50*time.Since(began)), nil
	})
}

// uptimeInterval is the minimum time between two saves of the uptime while the peer runs, and so
// about what a crash loses. Retention.CouldBecomeFresh needs that to be less than pinset.FreshTime.
const uptimeInterval = 10 * time.Minute

// resync notices what has changed on the node without the tracker.
func (t *Tracker) resync(ctx context.Context) error {
	if err := t.node.CheckIdentity(ctx); err != nil {
		return err
	}
	t.account.RefreshDiskIfOld(ctx) // learn soon after the start whether the disk is full

	listing, err := t.reconciler.ListPins(ctx)
	if err != nil {
		return err
	}
	if listing.Matches(t.account.PinSum()) {
		t.postponeUnlisted(resyncValidity)
	} else {
		t.postponeUnlisted(0)
	}

	if err := t.claimBatches(ctx, listing.Batches); err != nil {
		t.cfg.Log.Debug("cannot clean up after an interrupted import, will retry", "err", err)
	}

	if t.cfg.SawBatches != nil && t.node.IdentityError() == nil { // otherwise the list says nothing about the right node
		if err := t.cfg.SawBatches(ctx, listing.Batches); err != nil {
			t.cfg.Log.Debug("cannot update the list of pins that pinfold may not remove, will retry", "err", err)
		}
	}

	garbage, err := t.reconciler.Resync(ctx, listing)
	if err != nil {
		return err
	}
	if err := t.reclaimer.NoticeCollection(ctx, garbage); err != nil {
		return err
	}

	t.scheduler.NoteResync()
	wait.Signal(t.resynced)
	return nil
}

// convertAlways replaces plain pins by wrappers. It has its own goroutine, because one pin can take hours.
func (t *Tracker) convertAlways(ctx context.Context) error {
	for {
		select {
		case <-t.resynced:
		case <-ctx.Done():
			return ctx.Err()
		}

		began := time.Now()
		if err := t.reconciler.Convert(ctx); err != nil && ctx.Err() == nil {
			t.cfg.Log.Debug("cannot convert the pins on the IPFS node, will retry", "err", err)
		}
		_ = wait.Sleep(ctx, min(10*time.Since(began), time.Hour)) // the select notices the end of ctx
	}
}

const (
	firstResyncWait = 30 * time.Second // how long the search for unlisted pins waits for the first resync

	// resyncValidity is how long a resync that has found no unlisted pin replaces that search. It must
	// exceed Config.ResyncInterval, or the search runs between two resyncs.
	resyncValidity = 10 * time.Minute
)

func (t *Tracker) postponeUnlisted(d time.Duration) { t.unlistedDue.Store(new(time.Now().Add(d))) }

// UnlistedPinsAreDue reports whether a background check should call UnlistedPins. It need not while
// the resyncs, which read the same list, find all of this peer's pins in the ledger.
func (t *Tracker) UnlistedPinsAreDue() bool {
	return !t.holders.HasPinset() || !time.Now().Before(*t.unlistedDue.Load()) // no resync runs without the pinset
}

const probeInterval = 5 * time.Second

// probe notices when the IPFS node goes offline or returns, and when others fill its disk.
func (t *Tracker) probe(ctx context.Context) error {
	for n := 1; wait.Sleep(ctx, probeInterval) == nil; n++ {
		busy := t.scheduler.Stats().Running > 0
		if n%6 == 0 {
			t.scheduler.RetryStorage()
		}
		// Busy workers notice most faults of the node, but they cannot tell a node that hangs from a slow
		// fetch. So the node is still probed in every third round.
		if busy && !t.node.IsOffline() && n%3 != 0 {
			continue
		}

		if !t.node.Probe(ctx) || busy { // the scheduler asks for the free space while workers are busy
			continue
		}
		if n%6 == 0 || t.account.OverheadIsOld() {
			t.account.RefreshDiskIfOld(ctx)
		}
	}
	return ctx.Err()
}

// watchOutages withdraws the copies of a node that has been offline for too long. Unlike probe, it
// never calls the node, which may hang.
func (t *Tracker) watchOutages(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}

	note := logs.Retrying(t.cfg.Log, "report whether the IPFS node works")
	for wait.Sleep(ctx, probeInterval) == nil {
		_ = t.node.StoreOutage(ctx) // the next round tries again
		note(ctx, t.scheduler.ReportOutage(ctx))
	}
	return ctx.Err()
}

// claimBatches gives this peer's batches to their jobs, and unpins those without one.
func (t *Tracker) claimBatches(ctx context.Context, listed []pinset.NodePin) (failed error) {
	if slices.ContainsFunc(listed, t.batches.IsOrphan) { // it can belong to a copy from before a restart
		for it, err := range t.account.All(ctx) {
			if err != nil {
				return err
			}
			if it.Entry.WantsPartial() {
				t.batches.Job(attempt.JobName(it.CID))
			}
		}
	}

	for _, l := range listed {
		pin, err := t.node.PinOf(ctx, l.CID) // its job can have ended during the listing
		if err == nil {
			err = t.batches.Found(ctx, pin)
		}
		if pinset.KindOf(err) != pinset.KindNotFound {
			failed = cmp.Or(failed, err)
		}
	}
	return failed
}
