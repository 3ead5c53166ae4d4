package ipfsclienttest

import (
	"context"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
)

// Holds reports whether the node has a pin of a DAG and can read all of its blocks. It also
// works while the node is stopped, and does not count as a call.
func (f *Fake) Holds(c cid.Cid) bool {
	f.mu.Lock()
	p, pinned := f.pins[c]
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
