package ipfsnode

import (
	"context"
	"errors"

	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

var errHiddenBlocks = errors.New("a block with links is lost, so the node cannot tell which blocks belong to which item")

// Erase deletes those blocks of some unpinned DAGs that GC would delete, except the blocks of the DAGs in
// wanted. It returns their size. Unless it fails, no file has any byte of them afterwards.
func (n *Node) Erase(ctx context.Context, dags, wanted []pinset.NodePin) (freed uint64, err error) {
	if err := n.prepareDeletion(ctx); err != nil {
		return 0, err
	}

	isComplete := false
	freed, err = n.store.RemoveIf(ctx, func(ctx context.Context) (isGarbage func(multihash.Multihash) bool, err error) {
		needed, err := n.neededBlocks(ctx)
		if err == nil {
			isGarbage, isComplete, err = n.onlyIn(ctx, dags, wanted, needed)
		}
		return isGarbage, err
	})
	if err == nil {
		err = n.eraseDead(ctx)
	}
	if err == nil && (!isComplete || n.blockage.Load() != nil) {
		err = errHiddenBlocks
	}
	return freed, err
}

// Erasable returns what Erase would free if the pins of the DAGs were removed. It changes nothing.
func (n *Node) Erasable(ctx context.Context, dags, wanted []pinset.NodePin) (uint64, error) {
	removed := dagwalk.Set{}
	for _, d := range dags {
		removed.Visit(pinset.V1(d.CID))
	}
	needed, gaps, err := n.listedBlocks(ctx, false, removed)
	if err != nil {
		return 0, err
	}

	isGarbage, isComplete, err := n.onlyIn(ctx, dags, wanted, needed)
	if err != nil {
		return 0, err
	}
	if !isComplete || len(gaps) > 0 {
		return 0, errHiddenBlocks
	}
	return n.store.SizeOf(ctx, isGarbage)
}

// onlyIn returns a function that reports whether a block belongs to dags, and neither to wanted nor to needed.
// isComplete is false if a lost block hides a part of dags.
func (n *Node) onlyIn(ctx context.Context, dags, wanted []pinset.NodePin, needed *store.BlockSet) (is func(multihash.Multihash) bool, isComplete bool, err error) {
	for _, d := range wanted {
		if _, err := n.markPin(ctx, needed, pinRecord{cid: d.CID, mode: d.Mode, incomplete: true}); err != nil {
			return nil, false, err
		}
	}

	inside := store.NewBlockSet()
	isComplete = true
	for _, d := range dags {
		gaps, err := n.markPin(ctx, inside, pinRecord{cid: d.CID, mode: d.Mode, incomplete: true})
		if err != nil {
			return nil, false, err
		}
		isComplete = isComplete && len(gaps) == 0
	}
	return func(h multihash.Multihash) bool { return inside.Has(h) && !needed.Has(h) }, isComplete, nil
}
