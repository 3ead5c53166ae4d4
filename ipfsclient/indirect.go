package ipfsclient

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// IndirectPins yields each block below the root of a recursive pin once. A wrapper counts as a pin of its item.
// It skips each root for which include returns false.
func IndirectPins(ctx context.Context, n Node, include func(root cid.Cid) bool) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		var roots []cid.Cid // Kubo changes no pin while it lists them, so the list must not wait for the walks
		for pin, err := range n.Pins(ctx) {
			if err != nil {
				yield(cid.Undef, err)
				return
			}
			if w, _ := wrapper.Read(ctx, n, pin.CID); pin.Mode == pinset.Recursive && w.Mode == pinset.Recursive {
				roots = append(roots, w.Item)
			}
		}

		seen := dagwalk.Set{}
		for _, root := range roots {
			if !include(root) {
				continue
			}

			err := dagwalk.InOrder(ctx, seen.Visit, root, func(c cid.Cid) ([]pinset.Link, error) {
				if !c.Equals(root) && !yield(c, nil) {
					return nil, errStop
				}
				links, _, err := n.LocalLinks(ctx, c)
				return links, err
			})
			if err != nil && !errors.Is(err, errStop) {
				yield(cid.Undef, fmt.Errorf("read the blocks of the pin %s: %w", root, err))
			}
			if err != nil {
				return
			}
		}
	}
}

// PinAbove returns the root among those of IndirectPins whose DAG contains the given block, or KindNotFound.
func PinAbove(ctx context.Context, n Node, c cid.Cid, include func(root cid.Cid) bool) (above cid.Cid, err error) {
	notFound := pinset.NotFound("%s is not pinned indirectly", c)
	if _, err := n.DAGSize(ctx, c, pinset.Direct); err != nil {
		return cid.Undef, notFound
	}

	// IndirectPins yields the blocks of a root just after it has asked about that root.
	for found, err := range IndirectPins(ctx, n, func(root cid.Cid) bool { above = root; return include(root) }) {
		if err != nil {
			return cid.Undef, err
		}
		if bytes.Equal(found.Hash(), c.Hash()) { // compare only the hashes, because a block can have several CIDs
			return above, nil
		}
	}
	return cid.Undef, notFound
}

// IndirectPins is the function of this name. Another cluster shows no such blocks.
func (c *Client) IndirectPins(ctx context.Context, include func(root cid.Cid) bool) iter.Seq2[cid.Cid, error] {
	if c.isCluster() {
		return func(func(cid.Cid, error) bool) {}
	}
	return IndirectPins(ctx, c, include)
}

// PinAbove is the function of this name.
func (c *Client) PinAbove(ctx context.Context, k cid.Cid, include func(root cid.Cid) bool) (cid.Cid, error) {
	return PinAbove(ctx, c, k, include)
}
