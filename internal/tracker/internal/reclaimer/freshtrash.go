package reclaimer

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
)

// Trash is fresh if this peer had the copy for less than a day, nobody relies on it, and it has expired
// or was removed by the member who had added it (see Retention.IsFresh). When an upload or a required
// copy does not fit, fresh trash is reclaimed, the oldest first. So a wrong add, or a script that pins and
// unpins all day, blocks nobody. The data of a rescue may have no original, so it gives way only after
// deletion.UndoTime.
//
// An old holder deletes its copy only after a new one has confirmed it, and a confirmed copy is never
// fresh. So nobody can make old data fresh by removing its pin and adding it again.

const (
	maxMargin       = 256 << 20 // see margin
	maxMarginCopies = 1000      // so that unpinning tiny copies does not keep an upload waiting
	parallelUnpins  = 8
)

// margin returns how many bytes of fresh trash are reclaimed beyond those that are needed. Without it,
// every further pin would be refused once.
func (r *Reclaimer) margin() uint64 { return min(r.account.Lent()/4, maxMargin) }

// findFresh returns the fresh trash that gives way for a cause, the oldest first.
func (r *Reclaimer) findFresh(ctx context.Context, why reconciler.Cause) (fresh []ledger.Replica, err error) {
	if !r.holders.HasPinset() {
		return nil, nil // a pin may only seem to be removed
	}
	r.trash.AwaitRemovals(ctx)

	now := time.Now()
	periods := r.trash.Periods()
	periods.NeedsSpace = true
	periods.Collects = why == reconciler.Collection
	for it, err := range r.account.All(ctx) {
		if err != nil {
			return nil, err
		}
		e := &it.Entry
		if e.Desired > ledger.Nothing || e.Actual == ledger.Nothing && !e.Retention.IsDamaged() {
			continue
		}
		e.Apply(retention.Removed{At: periods.At(now)}) // a worker may not have seen the removal yet
		if !e.Retention.IsFresh() || e.Retention.TimeLeft(now, periods) > 0 {
			continue
		}

		pins, err := r.holders.Pins(ctx, it.CID)
		if err != nil {
			return nil, err
		}
		if len(pins) == 0 && !r.reconciler.IsImporting(it.CID) && !r.trash.IsAwaited(ctx, *e, pins) {
			fresh = append(fresh, it)
		}
	}

	slices.SortFunc(fresh, func(a, b ledger.Replica) int {
		return cmp.Compare(a.Entry.Retention.Stored().TrashedUp, b.Entry.Retention.Stored().TrashedUp)
	})
	return fresh, nil
}

func usedBy(items []ledger.Replica) (bytes uint64) {
	for _, it := range items {
		bytes += it.Entry.UsedBytes()
	}
	return bytes
}

// reclaimFresh unpins the first of the given copies, until they make up the lacking bytes and the margin.
// It returns the size of those that are gone.
func (r *Reclaimer) reclaimFresh(ctx context.Context, fresh []ledger.Replica, lacking uint64, why reconciler.Cause) uint64 {
	if lacking == 0 {
		return 0
	}
	var freed atomic.Uint64
	var unpins errgroup.Group
	unpins.SetLimit(parallelUnpins)

	var chosen uint64
	forMargin := 0
	for _, it := range fresh {
		if chosen >= lacking {
			forMargin++
			if chosen-lacking >= r.margin() || forMargin > maxMarginCopies {
				break
			}
		}

		chosen += it.Entry.UsedBytes()
		unpins.Go(func() error {
			gone, err := r.unpinFresh(ctx, it, why)
			if gone {
				freed.Add(it.Entry.UsedBytes())
			}
			return err
		})
	}

	if err := unpins.Wait(); err != nil && ctx.Err() == nil {
		r.cfg.Log.Debug("cannot delete fresh trash, will retry", "err", err)
	}
	return freed.Load()
}

// unpinFresh unpins a copy if it is still fresh trash.
func (r *Reclaimer) unpinFresh(ctx context.Context, it ledger.Replica, why reconciler.Cause) (gone bool, err error) {
	l, err := r.scheduler.Acquire(ctx, it.CID)
	if err != nil {
		return false, err
	}
	defer l.ReleaseForCheck()

	out, err := r.reconciler.Reconcile(ctx, l, why)
	return err == nil && !out.Entry.Exists(), err
}

// reclaimFreshFor deletes fresh trash, and nothing else, if the given number of bytes do not fit.
func (r *Reclaimer) reclaimFreshFor(ctx context.Context, bytes uint64) {
	r.endFresh(ctx, r.account.AfterCollection().Lacking(bytes), reconciler.FreshTrash)
}

// keepMargin keeps the margin free on a node that deletes data only in a garbage collection. That
// takes a while, and pins would be refused meanwhile.
func (r *Reclaimer) keepMargin(ctx context.Context) {
	if r.node.KeepsUnpinned() && r.account.Totals().Fresh.Copies > 0 && !r.node.IsOffline() {
		r.reclaimFreshFor(ctx, r.margin())
	}
}

// DeleteFreshTrash unpins all fresh trash, so that the next garbage collection deletes it.
// See the tracker's method of this name.
func (r *Reclaimer) DeleteFreshTrash(ctx context.Context) {
	r.endFresh(ctx, math.MaxUint64, reconciler.Collection)
}

func (r *Reclaimer) endFresh(ctx context.Context, lacking uint64, why reconciler.Cause) {
	if lacking == 0 || r.begin(ctx) != nil {
		return
	}
	defer r.end()

	fresh, _ := r.findFresh(ctx, why) // after an error, the trash stays
	if r.reclaimFresh(ctx, fresh, lacking, why) > 0 {
		r.requestCollection()
	}
}
