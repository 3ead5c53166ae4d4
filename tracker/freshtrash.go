package tracker

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/retention"
)

// Trash is fresh if this peer had the copy for less than a day, and nobody relies on it (see
// ledger.Entry.IsFresh). When an upload or a required copy does not fit, fresh trash gives way, the
// oldest first. So a wrong add, or a script that pins and unpins all day, blocks nobody.
//
// An old holder deletes its copy only after a new one has confirmed it, and a confirmed copy is never
// fresh. So nobody can make old data fresh by removing its pin and adding it again.

const (
	maxMargin       = 256 << 20 // see margin
	maxMarginCopies = 1000      // so that unpinning tiny copies does not keep an upload waiting
	parallelUnpins  = 8
)

// margin returns how many bytes of fresh trash give way beyond those that are needed. Without it,
// every further pin would be refused once.
func (t *Tracker) margin() uint64 { return min(t.account.Lent()/4, maxMargin) }

// findFresh returns the fresh trash, the oldest first.
func (t *Tracker) findFresh(ctx context.Context) (fresh []ledger.Item, err error) {
	if !t.holders.HasPinset() {
		return nil, nil // a pin may only seem to be removed
	}
	t.trash.AwaitRemovals(ctx)

	now, periods := time.Now(), t.trash.Periods()
	for it, err := range t.account.All(ctx) {
		if err != nil {
			return nil, err
		}
		e := &it.Entry
		if e.Assigned > ledger.Nothing || e.Placed == ledger.Nothing && !e.Retention.IsDamaged() {
			continue
		}
		e.Apply(retention.Removed{At: periods.At(now)}) // a worker may not have seen the removal yet
		if !e.Retention.IsFresh() {
			continue
		}

		pins, err := t.holders.Pins(ctx, it.CID)
		if err != nil {
			return nil, err
		}
		if len(pins) == 0 && !t.isImporting(it.CID) && !t.trash.IsAwaited(ctx, *e, pins) {
			fresh = append(fresh, it)
		}
	}

	slices.SortFunc(fresh, func(a, b ledger.Item) int {
		return cmp.Compare(a.Entry.Retention.Stored().TrashedUp, b.Entry.Retention.Stored().TrashedUp)
	})
	return fresh, nil
}

func usedBy(items []ledger.Item) (bytes uint64) {
	for _, it := range items {
		bytes += it.Entry.UsedBytes()
	}
	return bytes
}

// giveWay unpins the first of the given copies, until they make up the lacking bytes and the margin.
// It returns the size of those that are gone.
func (t *Tracker) giveWay(ctx context.Context, fresh []ledger.Item, lacking uint64) uint64 {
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
			if chosen-lacking >= t.margin() || forMargin > maxMarginCopies {
				break
			}
		}

		chosen += it.Entry.UsedBytes()
		unpins.Go(func() error {
			gone, err := t.unpinFresh(ctx, it)
			if gone {
				freed.Add(it.Entry.UsedBytes())
			}
			return err
		})
	}

	if err := unpins.Wait(); err != nil && ctx.Err() == nil {
		t.cfg.Log.Debug("cannot delete fresh trash, will retry", "err", err)
	}
	return freed.Load()
}

// unpinFresh unpins a copy if it is still fresh trash.
func (t *Tracker) unpinFresh(ctx context.Context, it ledger.Item) (gone bool, err error) {
	l, err := t.scheduler.Acquire(ctx, it.CID)
	if err != nil {
		return false, err
	}
	defer l.ReleaseForCheck()

	out, err := t.reconcile(ctx, l, cause{freshTrash: true})
	return err == nil && !out.Entry.Exists(), err
}

// giveWayFor deletes fresh trash, and nothing else, if the given number of bytes do not fit.
func (t *Tracker) giveWayFor(ctx context.Context, bytes uint64) {
	t.endFresh(ctx, t.account.AfterCollection().Lacking(bytes))
}

// giveWayEarly keeps the margin free on a node that deletes data only in a garbage collection. That
// takes a while, and pins would be refused meanwhile.
func (t *Tracker) giveWayEarly(ctx context.Context) {
	if t.node.KeepsUnpinned() && t.account.Totals().Fresh.Copies > 0 && !t.node.IsOffline() {
		t.giveWayFor(ctx, t.margin())
	}
}

// DeleteFreshTrash unpins all fresh trash, so that the next garbage collection deletes it. If that
// fails for a copy, the copy stays in the trash.
func (t *Tracker) DeleteFreshTrash(ctx context.Context) { t.endFresh(ctx, math.MaxUint64) }

func (t *Tracker) endFresh(ctx context.Context, lacking uint64) {
	if lacking == 0 || t.room.begin(ctx) != nil {
		return
	}
	defer t.room.end()

	fresh, _ := t.findFresh(ctx) // after an error, the trash stays
	if t.giveWay(ctx, fresh, lacking) > 0 {
		t.requestCollection()
	}
}
