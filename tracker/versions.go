package tracker

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/quota"
	"github.com/pinfold/pinfold/tracker/internal/space"
)

// placeOf returns the place of an item. If its pins differ, one that was given a place decides.
func placeOf(pins []pinset.Pin) uint64 {
	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Place != 0 })
	return uint64(allocation.PlaceOf(pins[max(i, 0)]))
}

// findBase looks for an earlier version of an item that the node has to fetch. If the node has
// just pinned the item, findBase measures what the two have in common.
func (t *Tracker) findBase(ctx context.Context, g *inspection) {
	e := &g.entry
	g.baseSize = 0
	switch {
	case e.Placed == ledger.WholeDAG || g.cid.Type() == cid.Raw:
	case g.node.extent == ledger.WholeDAG && g.isOurs(g.node):
		t.usage.NoteOverlap(g.reservation, t.measureOverlap(ctx, g.cid, e, e.Size))
		return
	case max(g.assigned.Extent, g.assigned.Temporary) == ledger.WholeDAG && e.Placed == ledger.Nothing && g.incomplete.extent == ledger.Nothing:
		_, g.baseSize = t.usage.RemnantFor(g.cid, familyOf(g.cid, *e))
		if g.baseSize == 0 {
			_, g.baseSize = t.usage.BaseFor(g.cid, e.Place)
		}
	}
	t.usage.NoteOverlap(g.reservation, 0)
}

// measureOverlap chooses the base of an item whose blocks are all on the node, and records it in
// the entry. It returns the bytes that the two have in common.
func (t *Tracker) measureOverlap(ctx context.Context, k cid.Cid, e *ledger.Entry, size uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	base, baseSize := t.baseFor(k, pinset.Place(e.Place))
	found, known := t.additions.take(k, base)

	kept, keptSize := t.usage.RemnantFor(k, familyOf(k, *e))
	switch {
	case keptSize > 0 && !t.node.IsCluster():
		return t.measureShared(ctx, k, e, size, kept, keptSize)
	case e.Parent != "":
		return t.measureShared(ctx, k, e, size, base, baseSize)
	case baseSize == 0 || size < space.MinVersion:
		return 0
	}

	if !known {
		var err error
		if found.bytes, err = dagwalk.Added(ctx, e.PinnedCID(k), base, t.node.LocalLinks); err != nil {
			t.cfg.Log.Debug("cannot measure what two versions have in common, so both count in full", "cid", k, "err", err)
			return 0
		}
	}

	e.Base, e.BaseSize, e.OwnSize = pinset.V1(base).String(), baseSize, size
	e.Overlap = min(size-min(size, found.bytes), baseSize)
	return e.Overlap
}

// renewBase gives a version another base after its own is gone.
func (t *Tracker) renewBase(ctx context.Context, it ledger.Item) error {
	found := it.Entry
	t.measureOverlap(ctx, it.CID, &found, found.Size)
	if found == it.Entry {
		return nil
	}
	return t.storeBase(ctx, it.CID, found)
}

// storeBase copies the base of the given entry to an item's entry in the ledger.
func (t *Tracker) storeBase(ctx context.Context, k cid.Cid, found ledger.Entry) error {
	wait, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	j, err := t.takeJob(wait, k)
	if err != nil {
		return ctx.Err() // a worker is busy with the item, so leave it to the next sweep
	}
	defer t.requeue(j)

	old, err := t.ledger.Get(ctx, k)
	if err != nil || old.Placed < ledger.WholeDAG {
		return err
	}

	c := ledger.Change{CID: k, Old: old, New: old.WithBaseOf(found)}
	return t.countWrite(ctx, t.ledger.Note(ctx, c), nil, c)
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

// tooLarge records that the new blocks of a version need more than the given space. The next
// attempt then waits until there is more.
func tooLarge(e *ledger.Entry, s quota.Space) {
	if e.Growth > 0 {
		e.Growth = max(e.Growth, s.Lent-min(s.Lent, s.Used)+1)
	}
}
