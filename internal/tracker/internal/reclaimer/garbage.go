package reclaimer

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// After unpinning, Kubo keeps the data until the next garbage collection. This garbage
// counts towards the disk quota, so it has an entry in the ledger.

// requestCollection has CollectGarbage called soon, if there is garbage.
func (r *Reclaimer) requestCollection() {
	if r.account.Collectable() > 0 {
		wait.Signal(r.cfg.Resync)
	}
}

// CollectGarbage lets the node delete all unpinned data if pinfold needs the space. It
// does nothing during downloads, because garbage collection would block new pins.
func (r *Reclaimer) CollectGarbage(ctx context.Context) error {
	garbage := r.account.Garbage()
	lent := r.account.Lent()
	left := r.account.Left()
	used, _ := r.account.Used()
	_, _, diskIsLow := r.account.BelowReserve()
	refuses := r.account.Totals().WantRoom > 0
	isShort := diskIsLow || refuses || used > lent || r.account.Demand.Bytes() > left
	needed := garbage > min(lent/10, left) || garbage > 0 && isShort
	if r.cfg.CollectGarbage == nil || !needed {
		return nil
	}
	if jobs := r.scheduler.Stats(); jobs.Fetching > jobs.Searching || r.node.IdentityError() != nil {
		return nil
	}

	err := r.reconciler.KeepFetched(ctx)
	r.collecting.Note(ctx, r.cfg.Log, "collect garbage", err)
	if err != nil {
		return ctx.Err()
	}

	began := time.Now()
	if err := r.cfg.CollectGarbage(ctx); err != nil {
		return r.node.Failed(err)
	}
	defer r.scheduler.RetryRefused(ctx)
	return r.forgetCollected(ctx, began)
}

// NoticeCollection finds out from one entry with garbage whether the node has collected it all.
func (r *Reclaimer) NoticeCollection(ctx context.Context, sample ledger.Replica) error {
	if !sample.Entry.HasGarbage() || r.node.IdentityError() != nil {
		return nil
	}
	if gone, err := r.node.IsGone(ctx, sample); !gone {
		return err
	}
	return r.forgetCollected(ctx, time.UnixMilli(sample.Entry.Since))
}

// forgetCollected is called after a garbage collection. It deletes the ledger entries of unpinned data that is
// gone. The collection had not begun at the time before, so older garbage is gone even if the node still has
// its root block. Another DAG, such as a part of a split pin, can hold that block.
func (r *Reclaimer) forgetCollected(ctx context.Context, before time.Time) error {
	r.account.ForgetUnpinned()
	for it, err := range r.account.All(ctx) {
		if err != nil {
			return err
		}
		if !it.Entry.HasGarbage() {
			continue
		}

		gone, err := r.node.IsGone(ctx, it)
		if it.Entry.IsGarbage() && (gone || it.Entry.Since < before.UnixMilli()) {
			err = r.forgetGarbage(ctx, it.CID)
		} else if gone {
			r.scheduler.CheckUnassigned(it.CID) // the worker finds that the data is gone
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Reclaimer) forgetGarbage(ctx context.Context, k cid.Cid) error {
	l, err := r.scheduler.Acquire(ctx, k)
	if err != nil {
		return err
	}

	if l.Entry().IsGarbage() {
		err = l.WriteBuffered(ctx, ledger.Entry{})
	}
	if err != nil || l.Entry().Exists() {
		l.ReleaseAfterError()
	} else {
		l.Release(scheduler.Outcome{})
	}
	return err
}
