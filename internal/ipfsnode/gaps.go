package ipfsnode

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
)

// If a block with links is lost, the intact blocks below it look like garbage. So can the blocks
// that it shares with a removed pin. While a pin has such a gap, garbage collection deletes only
// blocks that have never been pinned. That ends when the pin is repaired or removed.
//
// Nothing repairs unlisted data, and it can be incomplete from the start. So a new gap in it leads
// to a new search, which turns the blocks below the gap into unlisted data of their own.

// gap is a missing block that can have links.
type gap struct{ root, block cid.Cid }

// blockage says which pin has kept the last garbage collection from deleting blocks.
type blockage struct {
	pin   cid.Cid
	since time.Time
}

// keepOrphans adds all blocks that can lie below the gaps of the pins to needed.
func (n *Node) keepOrphans(ctx context.Context, needed *store.BlockSet, gaps []gap) error {
	if len(gaps) == 0 {
		n.blockage.Store(nil)
		return nil
	}
	if old := n.blockage.Load(); old == nil || old.pin != gaps[0].root {
		n.blockage.Store(&blockage{gaps[0].root, time.Now()})
	}

	for c, err := range n.store.All(ctx) {
		if err != nil {
			return err
		}
		if !n.store.NeverPinned(c) {
			needed.Add(c)
		}
	}
	return nil
}

// blockageFindings returns a finding while a damaged pin keeps garbage on the disk.
func (n *Node) blockageFindings() []health.Finding {
	b := n.blockage.Load()
	if b == nil {
		return nil
	}
	if pin, err := n.pinOf(context.Background(), b.pin); err != nil || !pin.Incomplete {
		return nil
	}

	return []health.Finding{kindGarbageKept.Found(health.Args{"cid": b.pin}).From(b.since)}
}

// prepareDeletion finds the blocks that no pin lists, if that was ordered or if the unlisted data has
// a new gap.
func (n *Node) prepareDeletion(ctx context.Context) error {
	gaps, err := n.gapsInUnlisted(ctx)
	if err != nil {
		return err
	}
	if !n.pins.knowsGaps(gaps) {
		if err := n.pins.orderSearch(); err != nil {
			return err
		}
	}
	return cmp.Or(n.searchUnlisted(ctx), n.pruneUnlisted(ctx))
}

func (n *Node) gapsInUnlisted(ctx context.Context) ([]gap, error) {
	gaps, err := n.markPins(ctx, store.NewBlockSet(), unlistedBucket, true, nil)
	if err != nil {
		return nil, fmt.Errorf("read unlisted data: %w", err)
	}
	return gaps, nil
}

func (p *pins) knowsGaps(gaps []gap) (known bool) {
	_ = p.view(func(tx *bolt.Tx) error { // fails only after Close or damage
		known = !slices.ContainsFunc(gaps, func(g gap) bool { return tx.Bucket(gapsBucket).Get(g.block.Bytes()) == nil })
		return nil
	})
	return known
}

// endSearch records that a search has finished, and which gaps the unlisted data has.
func (p *pins) endSearch(gaps []gap) error {
	slices.SortFunc(gaps, func(a, b gap) int { return compareKeys(a.block, b.block) })
	return p.change(func(tx *bolt.Tx) error {
		if err := tx.DeleteBucket(gapsBucket); err != nil {
			return err
		}
		bucket, err := tx.CreateBucket(gapsBucket)
		if err != nil {
			return err
		}

		for _, g := range gaps {
			if err := bucket.Put(g.block.Bytes(), []byte{1}); err != nil {
				return err
			}
		}
		return tx.Bucket(stateBucket).Delete(searchKey)
	})
}

// addLeaves adds those children of a UnixFS file to leaves that are too small to have links
// besides their data. The loss of such a block is not a gap.
func (n *Node) addLeaves(ctx context.Context, parent cid.Cid, leaves *store.BlockSet) {
	b, err := n.store.Get(ctx, parent)
	if err != nil {
		return
	}
	for _, leaf := range dagwalk.Leaves(parent, b.RawData()) {
		leaves.Add(leaf)
	}
}
