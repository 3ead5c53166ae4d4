package ipfsclienttest

import (
	"context"
	"slices"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// Holds reports whether the node has a pin of a DAG and can read all of its blocks. It also
// works while the node is stopped, and does not count as a call.
func (f *Fake) Holds(c cid.Cid) bool {
	f.mu.Lock()
	p, pinned := f.pins[c]
	for _, k := range f.wrappers[c] {
		if !pinned {
			p, pinned = f.pins[k]
		}
	}
	f.mu.Unlock()
	if !pinned || p.simulated {
		return pinned && !p.lost && !f.diskFailed.Load()
	}

	links := func(ctx context.Context, c cid.Cid) ([]*ipld.Link, error) {
		n, err := f.dag().offline.Get(ctx, c)
		if err != nil {
			return nil, err
		}
		return n.Links(), nil
	}
	return merkledag.Walk(context.Background(), links, c, cid.NewSet().Visit) == nil
}

// Blocks returns the sizes of those blocks of a DAG that the node can reach from its root, by their
// multihashes. Like Holds, it also works while the node is stopped.
func (f *Fake) Blocks(c cid.Cid) map[string]uint64 {
	sizes := map[string]uint64{}
	links := func(ctx context.Context, c cid.Cid) ([]*ipld.Link, error) {
		n, err := f.dag().offline.Get(ctx, c)
		if err != nil {
			return nil, nil
		}
		sizes[string(c.Hash())] = uint64(len(n.RawData()))
		return n.Links(), nil
	}
	_ = merkledag.Walk(context.Background(), links, c, cid.NewSet().Visit) // links returns no error
	return sizes
}

// Kept returns the blocks that the node's pins keep, by their multihashes, and the CIDs of these pins.
// Like Holds, it also works while the node is stopped.
func (f *Fake) Kept() (data map[string][]byte, pins []cid.Cid) {
	data = map[string][]byte{}
	pins = f.pinnedCIDs()
	seen := cid.NewSet()
	for todo := slices.Clone(pins); len(todo) > 0; todo = todo[1:] {
		c := todo[0]
		b, err := f.local(c)
		if err != nil || !seen.Visit(c) {
			continue
		}

		data[string(c.Hash())] = b.RawData()
		if pin, err := f.pinOf(c); err == nil && pin.Mode == pinset.Direct {
			continue
		}
		links, _ := dagwalk.Links(c, b.RawData()) // a node pins no block that it cannot decode
		for _, l := range links {
			todo = append(todo, l.CID)
		}
	}
	return data, pins
}

// Has reports whether the node stores a block, with or without a pin.
func (f *Fake) Has(c cid.Cid) bool {
	_, err := f.local(c)
	return err == nil
}
