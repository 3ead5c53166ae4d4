package tracker

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// A size that is far too large leaves a pin without holders, or makes them refuse it. So a peer
// that has the data publishes what it has measured, even if the pin is not assigned to it.

// checkSizes reads the entries of CIDs from the ledger, and calls checkSize for each.
func (t *Tracker) checkSizes(ctx context.Context, cids []cid.Cid) {
	for _, c := range cids {
		if e, err := t.account.Get(ctx, pinset.V1(c)); err == nil {
			t.checkSize(ctx, pinset.V1(c), e)
		}
	}
}

// checkSize calls correctSize. After an error, the next evaluation of all items does that.
func (t *Tracker) checkSize(ctx context.Context, k cid.Cid, e ledger.Entry) {
	if !isMeasured(e) {
		return
	}
	pins, err := t.holders.Pins(ctx, k)
	if err != nil {
		return
	}
	if published, err := t.deps.State.Size(ctx, k); err == nil {
		t.correctSize(k, e, pins, published)
	}
}

func isMeasured(e ledger.Entry) bool {
	return e.Placed == ledger.WholeDAG && e.Size > 0 && !e.Estimated && !e.Retention.IsDamaged()
}

// correctSize publishes the measured size of a DAG if another one counts, or none. published is 0
// if the pins contain it.
func (t *Tracker) correctSize(k cid.Cid, e ledger.Entry, pins []pinset.Pin, published uint64) {
	isWrong := func(p pinset.Pin) bool {
		return p.Mode == pinset.Recursive && pinset.IsFarOff(cmp.Or(published, p.Size), e.Size)
	}
	if isMeasured(e) && slices.ContainsFunc(pins, isWrong) {
		t.deps.Sizes.PublishSize(k, e.Size, 0)
	}
}
