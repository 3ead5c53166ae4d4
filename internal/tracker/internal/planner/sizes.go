package planner

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// A size that is far too large leaves a pin without holders, or makes them refuse it. So a peer
// that has the data publishes what it has measured, even if the pin is not assigned to it.

// Sizes publishes the measured size of a DAG to the other members. rank is this peer's
// position in the list of holders, starting at 0. The first holder publishes the size at
// once, and the others only if it does not. PublishSize must not block.
type Sizes interface {
	PublishSize(c cid.Cid, bytes uint64, rank int)
	// PublishHad publishes the size 0, unless there is another one. Any published size tells the members that
	// one of them has had all the data; see pinset.EverHad.
	PublishHad(ctx context.Context, c cid.Cid, rank int)
}

// NoteCopy lets the members know that this peer has all that the pins of a CID ask for, if it has. That
// matters where no fetch ends with a size: for a direct pin, a pin of the node's owner, or the upload of a rescue.
func (pl *Planner) NoteCopy(ctx context.Context, k cid.Cid, e ledger.Entry, pins []pinset.Pin, rank int) {
	hasAll := len(pins) > 0 && e.State == pinset.StatusPinned && e.Held() >= ledger.PinnedDepth(pins)
	if hasAll && !slices.ContainsFunc(pins, pinset.Pin.IsMeasured) {
		pl.cfg.Sizes.PublishHad(ctx, k, rank)
	}
}

// checkSizes reads the entries of CIDs from the ledger, and calls CheckSize for each.
func (pl *Planner) checkSizes(ctx context.Context, cids []cid.Cid) {
	for _, c := range cids {
		if e, err := pl.cfg.Account.Get(ctx, pinset.V1(c)); err == nil {
			pl.CheckSize(ctx, pinset.V1(c), e)
		}
	}
}

// CheckSize calls correctSize. After an error, the next evaluation of all CIDs does that.
func (pl *Planner) CheckSize(ctx context.Context, k cid.Cid, e ledger.Entry) {
	if !isMeasured(e) {
		return
	}
	pins, err := pl.holders.Pins(ctx, k)
	if err != nil {
		return
	}
	if published, err := pl.cfg.State.Size(ctx, k); err == nil {
		pl.correctSize(k, e, pins, published)
	}
}

func isMeasured(e ledger.Entry) bool {
	return e.Actual == ledger.WholeDAG && e.Size > 0 && !e.Estimated && !e.Retention.IsDamaged()
}

// correctSize publishes the measured size of a DAG if another one counts, or none. published is 0
// if the pins contain it.
func (pl *Planner) correctSize(k cid.Cid, e ledger.Entry, pins []pinset.Pin, published uint64) {
	isWrong := func(p pinset.Pin) bool {
		return p.Mode == pinset.Recursive && pinset.IsFarOff(cmp.Or(published, p.Size), e.Size)
	}
	if isMeasured(e) && slices.ContainsFunc(pins, isWrong) {
		pl.cfg.Sizes.PublishSize(k, e.Size, 0) // with rank 0, it is published at once
	}
}
