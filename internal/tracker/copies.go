package tracker

import (
	"context"
	"iter"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// WholeCopies yields the CIDs whose whole DAG the node has pinned for the cluster, also in the trash.
func (t *Tracker) WholeCopies(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		for it, err := range t.account.All(ctx) {
			if err == nil && it.Entry.Held() != ledger.WholeDAG {
				continue
			}
			if !yield(it.CID, err) {
				return
			}
		}
	}
}

// CIDs yields each CID in the ledger once. They include all copies that this peer holds.
func (t *Tracker) CIDs(ctx context.Context) iter.Seq2[cid.Cid, error] { return t.account.CIDs(ctx) }

// HasCopy reports whether this peer holds or should hold a CID, and whether WholeCopies yields it.
func (t *Tracker) HasCopy(ctx context.Context, c cid.Cid) (exists, whole bool, err error) {
	e, err := t.account.Get(ctx, pinset.V1(c))
	return e.Exists(), e.Held() == ledger.WholeDAG, err
}

// WatchCopies sets the function that is called when the result of HasCopy may have changed. The
// function must not block.
func (t *Tracker) WatchCopies(changed func(cid.Cid)) { t.account.WatchCopies(changed) }

// LacksRoom reports whether a copy or an upload waits for disk space.
func (t *Tracker) LacksRoom() bool {
	return t.account.Totals().WantRoom > 0 || t.account.Demand.Bytes() > 0
}

// CountsGarbage reports whether all unpinned data on the node counts as used space.
func (t *Tracker) CountsGarbage() bool { return t.account.CountsWholeNode() }
