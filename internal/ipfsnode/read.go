package ipfsnode

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/ipfs/boxo/blockservice"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/namesys"
	boxopath "github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/routing"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

func (n *Node) Open(ctx context.Context, path string) (files.Node, error) {
	return unixfs.Open(ctx, n.Reader(ctx), path)
}

func (n *Node) List(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	return func(yield func(pinset.Link, error) bool) {
		ctx, cancel := context.WithCancel(ctx) // cancel ends the bitswap session
		defer cancel()
		unixfs.List(ctx, n.Reader(ctx), path)(yield)
	}
}

// Reader returns a DAG service for reading. If this node does not have a block, the
// service fetches it from other IPFS nodes. It fetches all blocks in one bitswap session.
func (n *Node) Reader(ctx context.Context) ipld.DAGService {
	return readerOf(n.cfg, blockservice.NewSession(ctx, n.swarm.dag.blocks))
}

// Resolve returns the CID of the file or directory at a path.
func (n *Node) Resolve(ctx context.Context, path string) (cid.Cid, error) {
	nd, err := unixfs.Resolve(ctx, n.Reader(ctx), path)
	if err != nil {
		return cid.Undef, err
	}
	return nd.Cid(), nil
}

func (n *Node) DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (size pinset.Progress, err error) {
	var mu sync.Mutex
	err = dagwalk.Walk(ctx, c, localReads, store.NewBlockSet().Add, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		links, bytes, err := n.localLinks(ctx, l.CID)
		if err != nil {
			return nil, err
		}
		mu.Lock()
		defer mu.Unlock()
		size.Blocks++
		size.Bytes += bytes
		if mode == pinset.Direct {
			links = nil
		}
		return links, nil
	})
	if ipld.IsNotFound(err) {
		err = pinset.Wrap(pinset.KindNotFound, err, "get size of %s", c)
	}
	return size, err
}

// ResolveName returns the path to which a path below /ipns/ points. It resolves at most
// depth names, one after the other, where 0 means no limit. The error is KindInvalid if a
// name cannot be resolved.
func (n *Node) ResolveName(ctx context.Context, path string, depth uint) (string, error) {
	p, err := boxopath.NewPath(path)
	if err != nil {
		return "", pinset.Wrap(pinset.KindInvalid, err, "path %s", path)
	}

	result, err := n.names.Resolve(ctx, p, namesys.ResolveWithDepth(cmp.Or(depth, namesys.DefaultDepthLimit)))
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	if errors.Is(err, routing.ErrNotFound) { // the name is an IPNS key, which this node cannot resolve
		err = namesys.ErrResolveFailed
	}

	reachedDepth := depth > 0 && errors.Is(err, namesys.ErrResolveRecursion)
	if err != nil && !reachedDepth {
		return "", pinset.Wrap(pinset.KindInvalid, err, "resolve %s", path)
	}
	return result.Path.String(), nil
}
