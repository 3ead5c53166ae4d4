package tracker

import (
	"context"
	"errors"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// mayHaveRemnant reports whether an item is of a kind for which this peer makes remnants.
func (t *Tracker) mayHaveRemnant(e ledger.Entry) bool {
	return t.cfg.PrepareRemnant != nil && e.Parent == "" && !e.Retention.IsPart() && e.Placed == ledger.Nothing
}

// KeepFetched pins what has arrived of the items that no member has, so that a garbage collection
// can follow. It leaves out items that this peer has refused.
func (t *Tracker) KeepFetched(ctx context.Context) error {
	if t.cfg.PrepareRemnant == nil {
		return nil
	}
	if err := t.scheduler.PauseRareFetches(ctx); err != nil {
		return err
	}

	for _, k := range t.scheduler.Unfetched() {
		e, err := t.account.Get(ctx, k)
		if err == nil && e.UsedBytes() > 0 && t.mayHaveRemnant(e) {
			_, err = t.MakeRemnant(ctx, k)
		}
		if err != nil && !isBeyondHelp(err) {
			return pinset.Wrap(pinset.KindOf(err), err, "pin what has arrived of %s", k)
		}
	}
	return nil
}

// isBeyondHelp reports whether an error of MakeRemnant is no reason to put off a garbage collection.
func isBeyondHelp(err error) bool {
	switch pinset.KindOf(err) {
	case pinset.KindNotFound, pinset.KindConflict, pinset.KindRefused, pinset.KindInvalid:
		return true
	}
	return errors.Is(err, pinset.ErrPinnedByOwner) || errors.Is(err, pinset.ErrDiskFull)
}
