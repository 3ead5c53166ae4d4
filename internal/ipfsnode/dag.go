package ipfsnode

import (
	"context"
	"errors"
	"iter"

	"github.com/ipfs/boxo/blockservice"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// blockDAG is boxo's DAG service, except that it decodes blocks with package dagblock.
type blockDAG struct {
	ipld.DAGService
	blocks blockservice.BlockService
	reader ipld.NodeGetter
}

func newBlockDAG(cfg Config, service blockservice.BlockService) blockDAG {
	return blockDAG{merkledag.NewDAGService(service), service, readerOf(cfg, service)}
}

func (d blockDAG) Get(ctx context.Context, c cid.Cid) (ipld.Node, error) { return d.reader.Get(ctx, c) }

func (d blockDAG) GetMany(ctx context.Context, cs []cid.Cid) <-chan *ipld.NodeOption {
	return d.reader.GetMany(ctx, cs)
}

func readerOf(cfg Config, source blockservice.BlockGetter) ipld.DAGService {
	return unixfs.NewReader(maxParallelFetches, func(ctx context.Context, c cid.Cid) ([]byte, error) {
		b, err := source.GetBlock(ctx, c)
		if err != nil {
			return nil, err
		}
		cfg.noteRead(ctx, c, b.RawData())
		return b.RawData(), nil
	})
}

// DAG yields the blocks of a DAG in the order of CAR files: depth first, a parent before
// its children, and each block once. It fetches missing blocks.
func (n *Node) DAG(ctx context.Context, root cid.Cid) iter.Seq2[blocks.Block, error] {
	return func(yield func(blocks.Block, error) bool) {
		dag := n.Reader(ctx)
		err := dagwalk.InOrder(ctx, store.NewBlockSet().Add, root, func(c cid.Cid) ([]pinset.Link, error) {
			nd, err := dag.Get(ctx, c)
			if err != nil {
				return nil, err
			}
			if !yield(nd, nil) {
				return nil, errStopped
			}
			return dagwalk.Links(c, nd.RawData())
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// LocalDAG is like DAG, but yields only the blocks on disk. It skips missing blocks, and
// blocks that are stored inside their CID.
func (n *Node) LocalDAG(ctx context.Context, root cid.Cid) iter.Seq2[blocks.Block, error] {
	return func(yield func(blocks.Block, error) bool) {
		err := dagwalk.InOrder(ctx, store.NewBlockSet().Add, root, func(c cid.Cid) ([]pinset.Link, error) {
			b, err := n.store.Get(ctx, c)
			if ipld.IsNotFound(err) {
				return nil, nil
			}
			if err != nil {
				return nil, err
			}
			if c.Prefix().MhType != multihash.IDENTITY && !yield(b, nil) {
				return nil, errStopped
			}
			return dagwalk.Links(c, b.RawData())
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// LocalSize returns the size of the blocks of a DAG that are on disk, and reports whether
// all blocks are. As in Kubo, a block counts once for each path that leads to it.
func (n *Node) LocalSize(ctx context.Context, root cid.Cid) (size uint64, complete bool, err error) {
	type level struct {
		cid   cid.Cid
		size  uint64        // size of the block and of the links that were visited
		links []dagwalk.Ref // links that were not visited yet
		held  dagblock.Held
	}

	sizes := map[cid.Cid]uint64{} // of the finished blocks with links, so that a repeated part of the DAG is read only once
	path := []level{{links: []dagwalk.Ref{{CID: root}}}}
	complete = true
	for ctx.Err() == nil {
		at := &path[len(path)-1]
		if len(at.links) == 0 {
			if path = path[:len(path)-1]; len(path) == 0 {
				return at.size, complete, nil
			}
			sizes[at.cid] = at.size
			path[len(path)-1].size += at.size
			continue
		}

		c := at.links[0].CID
		at.links = at.links[1:]
		if known, ok := sizes[c]; ok {
			at.size += known
			continue
		}

		switch links, size, err := n.localLinks(ctx, c); {
		case ipld.IsNotFound(err):
			complete = false
		case err != nil:
			return 0, false, err
		case len(links) == 0:
			at.size += size
		default:
			held, err := at.held.Add(len(links), int(size))
			if err != nil {
				return 0, false, err
			}
			path = append(path, level{c, size, dagwalk.Refs(links), held})
		}
	}
	return 0, false, ctx.Err()
}

// IndirectPins is ipfsclient.IndirectPins.
func (n *Node) IndirectPins(ctx context.Context, include func(root cid.Cid) bool) iter.Seq2[cid.Cid, error] {
	return ipfsclient.IndirectPins(ctx, n, include)
}

// PinAbove is ipfsclient.PinAbove.
func (n *Node) PinAbove(ctx context.Context, c cid.Cid, include func(root cid.Cid) bool) (cid.Cid, error) {
	return ipfsclient.PinAbove(ctx, n, c, include)
}
