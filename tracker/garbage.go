package tracker

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

// After unpinning, Kubo keeps the data until the next garbage collection. This garbage
// counts towards the disk quota, so it has an entry in the ledger.

// forgetCollected is called after a garbage collection. It deletes the ledger entries of
// unpinned data that is gone. That includes all garbage from before the given time, at which
// the collection had not begun. Their root block can still be there, for example in a part.
func (t *Tracker) forgetCollected(ctx context.Context, before time.Time) error {
	t.account.ForgetUnpinned()
	for it, err := range t.account.All(ctx) {
		if err != nil {
			return err
		}
		if !it.Entry.HasGarbage() {
			continue
		}

		gone, err := t.node.IsGone(ctx, it)
		if it.Entry.IsGarbage() && (gone || it.Entry.Since < before.UnixMilli()) {
			err = t.forgetGarbage(ctx, it.CID)
		} else if gone {
			t.scheduler.CheckUnassigned(it.CID) // the worker finds that the data is gone
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *Tracker) forgetGarbage(ctx context.Context, k cid.Cid) error {
	l, err := t.scheduler.Acquire(ctx, k)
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

// requestCollection has collectGarbage called soon, if there is garbage.
func (t *Tracker) requestCollection() {
	if t.account.Collectable() > 0 {
		wait.Signal(t.sweepNow)
	}
}

// collectGarbage lets the node delete all unpinned data if pinfold needs the space. It
// does nothing during downloads, because garbage collection would block new pins.
func (t *Tracker) collectGarbage(ctx context.Context) error {
	s := t.Stats()
	_, _, scarce := t.account.BelowReserve()
	isShort := scarce || s.Used > s.Lent || t.wantedRoom() > t.account.Left() || s.Items[pinset.StatusRefused] > 0
	needed := s.Garbage > min(s.Lent/10, t.account.Left()) || s.Garbage > 0 && isShort
	if t.cfg.CollectGarbage == nil || !needed || s.Fetching > s.Searching || t.node.IdentityError() != nil {
		return nil
	}
	if err := t.KeepFetched(ctx); err != nil {
		t.cfg.Log.Warn("cannot collect garbage, will retry", "err", err)
		return ctx.Err()
	}

	began := time.Now()
	if err := t.cfg.CollectGarbage(ctx); err != nil {
		return t.node.Failed(err)
	}
	defer t.scheduler.RetryRefused(ctx)
	return t.forgetCollected(ctx, began)
}
