package account

import (
	"context"
	"sync/atomic"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

// A whole copy stays until its parts have their copies. It is the base of those that this peer holds,
// because they would otherwise wait for the space that it takes.

// originals remembers the blocks of the copy that is being split, so that all its parts need one walk.
type originals struct{ last atomic.Pointer[original] }

type original struct {
	cid    cid.Cid
	blocks remnant.Blocks
}

// OriginalOf returns this peer's copy or remnant of the DAG from which a part was cut. The size is 0 if
// there is none.
func (a *Account) OriginalOf(pins []pinset.Pin) (base cid.Cid, size uint64) {
	if last := a.originals.last.Load(); last != nil && a.pinnedSize(last.cid) == 0 {
		a.originals.last.CompareAndSwap(last, nil)
	}

	for _, p := range pins {
		if p.PartOf() == "" || p.IsIndex() || a.node.IsCluster() {
			continue
		}
		root, err := cid.Decode(p.PartOf())
		if err != nil || root == pinset.V1(p.CID) {
			continue
		}
		if size := a.pinnedSize(root); size > 0 {
			return root, size
		}
		return a.RemnantFor(pinset.V1(p.CID), root)
	}
	return cid.Undef, 0
}

// pinnedSize returns the size of a large DAG or a remnant that pinfold has pinned, or 0.
func (a *usage) pinnedSize(k cid.Cid) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	v := a.versions.replicas[k]
	switch {
	case v == nil || v.estimated:
		return 0
	case v.parent.Defined():
		return v.used
	}
	return v.size
}

// MeasurePart is like MeasureOverlap, with the result of OriginalOf as the base.
func (a *Account) MeasurePart(ctx context.Context, k cid.Cid, e *ledger.Entry, base cid.Cid, baseSize uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()

	var shared uint64
	blocks, err := a.originals.blocksOf(ctx, a.node, base)
	if err == nil {
		shared, err = blocks.SizeIn(ctx, a.node, e.PinnedCID(k))
	}
	if err != nil {
		a.cfg.Log.Debug("cannot measure what a part has in common with the whole, so both count in full", "cid", k, "err", err)
		return 0
	}

	e.Base = base.String()
	e.BaseSize = baseSize
	e.OwnSize = e.Size
	e.Overlap = min(shared, e.Size, baseSize)
	return e.Overlap
}

func (o *originals) blocksOf(ctx context.Context, n remnant.Node, k cid.Cid) (remnant.Blocks, error) {
	if last := o.last.Load(); last != nil && last.cid == k {
		return last.blocks, nil
	}
	blocks, err := remnant.BlocksOf(ctx, n, k)
	if err == nil {
		o.last.Store(&original{k, blocks})
	}
	return blocks, err
}
