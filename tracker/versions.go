package tracker

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// findBase looks for an earlier version of an item that the node has to fetch. If the node has
// just pinned the item, findBase measures what the two have in common.
func (t *Tracker) findBase(ctx context.Context, g *inspection) {
	e := &g.entry
	g.baseSize = 0
	switch {
	case e.Placed == ledger.WholeDAG || g.cid.Type() == cid.Raw:
	case g.node.extent == ledger.WholeDAG && g.isOurs(g.node):
		t.account.NoteOverlap(&g.lease.Space, t.account.MeasureOverlap(ctx, g.cid, e, e.Size))
		return
	case max(g.assigned.Extent, g.assigned.Temporary) == ledger.WholeDAG && e.Placed == ledger.Nothing && g.incomplete.extent == ledger.Nothing:
		_, g.baseSize = t.account.RemnantFor(g.cid, e.Family(g.cid))
		if g.baseSize == 0 {
			_, g.baseSize = t.account.FindBase(g.cid, pinset.Place(e.Place))
		}
	}
	t.account.NoteOverlap(&g.lease.Space, 0)
}

// renewBase gives a version another base after its own is gone.
func (t *Tracker) renewBase(ctx context.Context, it ledger.Item) error {
	found := it.Entry
	t.account.MeasureOverlap(ctx, it.CID, &found, found.Size)
	if found == it.Entry {
		return nil
	}
	return t.storeBase(ctx, it.CID, found)
}

// storeBase copies the base of the given entry to an item's entry in the ledger.
func (t *Tracker) storeBase(ctx context.Context, k cid.Cid, found ledger.Entry) error {
	wait, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	l, err := t.scheduler.Acquire(wait, k)
	if err != nil {
		return ctx.Err() // a worker is busy with the item, so leave it to the next sweep
	}
	defer l.ReleaseForCheck()

	if l.Entry().Placed < ledger.WholeDAG {
		return nil
	}
	return l.WriteBuffered(ctx, l.Entry().WithBaseOf(found))
}

// growth returns the least number of bytes that an item adds to its earlier version, or 0 if the
// item must fit in full.
func growth(f *facts) uint64 {
	if f.node.extent == ledger.WholeDAG {
		return f.entry.Growth
	}
	size := max(f.entry.Expected, f.assigned.Size)
	if f.baseSize == 0 || f.space.Cluster != "" || size > 0 && f.entry.UsedBytes() >= size {
		return 0
	}
	return max(f.entry.Growth, size-min(size, f.baseSize), 1)
}
