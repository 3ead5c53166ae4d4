package ipfsnode

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/ipfs/boxo/blockservice"
	"github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

// Block returns the data of a block. It fetches a missing block.
func (n *Node) Block(ctx context.Context, c cid.Cid) ([]byte, error) {
	if err := checkHash(c); err != nil {
		return nil, err
	}
	b, err := n.store.Get(ctx, c)
	if ipld.IsNotFound(err) {
		b, err = n.swarm.dag.blocks.GetBlock(ctx, c)
	}
	if err != nil {
		return nil, err
	}

	n.cfg.noteRead(ctx, c, b.RawData())
	return b.RawData(), nil
}

func (n *Node) LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error) {
	if err := checkHash(c); err != nil {
		return nil, err
	}
	b, err := n.store.Get(ctx, c)
	if ipld.IsNotFound(err) {
		return nil, pinset.Wrap(pinset.KindNotFound, err, "read block %s", c)
	}
	if err != nil {
		return nil, err
	}
	return b.RawData(), nil
}

func (n *Node) LocalLinks(ctx context.Context, c cid.Cid) ([]pinset.Link, uint64, error) {
	links, size, err := n.localLinks(ctx, c)
	if ipld.IsNotFound(err) {
		err = pinset.Wrap(pinset.KindNotFound, err, "read block %s", c)
	}
	return links, size, err
}

// IsLeaf reports whether a block is known to have no links. It does not read the block.
func (n *Node) IsLeaf(c cid.Cid) bool { return n.store.IsLeaf(c) }

// localLinks returns the links in a block, and the size of the block in bytes. If the
// block is not on disk, it returns ipld.ErrNotFound.
func (n *Node) localLinks(ctx context.Context, c cid.Cid) ([]pinset.Link, uint64, error) {
	if size, ok := n.store.StatLeaf(c); ok {
		return nil, uint64(size), nil
	}

	b, err := n.store.Get(ctx, c)
	if err != nil {
		return nil, 0, err
	}

	links, err := dagwalk.Links(c, b.RawData())
	return links, uint64(len(b.RawData())), err
}

// LocalBlocks yields the CIDs of all blocks on disk, converted to version 1 with codec
// raw.
func (n *Node) LocalBlocks(ctx context.Context) iter.Seq2[cid.Cid, error] { return n.store.All(ctx) }

// Import calls the given function with a DAG service that stores new blocks. Garbage
// collection keeps these blocks until Import returns, so that the function can pin them.
func (n *Node) Import(_ context.Context, f func(ipld.DAGService) error) error {
	session := n.store.NewUpload()
	defer session.End()
	return n.importInto(session, f)
}

// importInto is like Import, but uses the given session.
func (n *Node) importInto(session *store.Session, f func(ipld.DAGService) error) (err error) {
	defer n.noteGarbage(&err)
	err = f(sessionDAG{n.dag, session})
	return cmp.Or(err, session.Flush())
}

// sessionDAG protects new blocks from garbage collection until the session ends.
type sessionDAG struct {
	ipld.DAGService
	session *store.Session
}

func (d sessionDAG) Add(ctx context.Context, nd ipld.Node) error {
	return d.AddMany(ctx, []ipld.Node{nd})
}

func (d sessionDAG) AddMany(ctx context.Context, nds []ipld.Node) error {
	blks := make([]blocks.Block, len(nds))
	for i, nd := range nds {
		if err := checkHash(nd.Cid()); err != nil {
			return err
		}
		blks[i] = nd
	}
	return d.session.PutMany(ctx, blks...)
}

// mfsKey is the key of the CID of the MFS root in stateBucket.
var mfsKey = []byte("mfs")

// MFS returns the root of the mutable file system (`ipfs files`), and a DAG service to read
// it.
func (n *Node) MFS(ctx context.Context) (ipld.Node, ipld.DAGService, error) {
	dag := n.Reader(ctx)
	c, err := n.mfsRoot()
	if err != nil {
		return nil, nil, err
	}
	if !c.Defined() {
		empty := unixfs.EmptyDirNode()
		return empty, dag, n.store.Put(ctx, empty)
	}

	// If the root is missing, return an error instead of waiting for other nodes.
	root, err := newBlockDAG(n.cfg, blockservice.New(n.store, nil)).Get(ctx, c)
	if err != nil {
		return nil, nil, fmt.Errorf("read MFS root: %w", err)
	}
	return root, dag, nil
}

// MFSRoot returns the CID of the root that MFS returns.
func (n *Node) MFSRoot(ctx context.Context) (cid.Cid, error) {
	root, _, err := n.MFS(ctx)
	if err != nil {
		return cid.Undef, err
	}
	return root.Cid(), nil
}

// mfsRoot returns the root of the MFS, or cid.Undef if the MFS was never changed.
func (n *Node) mfsRoot() (root cid.Cid, err error) {
	err = n.pins.view(func(tx *bolt.Tx) error {
		if value := tx.Bucket(stateBucket).Get(mfsKey); value != nil {
			root, err = cid.Cast(value)
		}
		return err
	})
	if err != nil {
		return cid.Undef, fmt.Errorf("read MFS root: %w", err)
	}
	return root, nil
}

// UpdateMFS passes the root of the MFS to the given function, and replaces it with the
// root that the function returns. The function must add new blocks to the DAG service
// that it gets. Until UpdateMFS returns, garbage collection keeps the linked DAGs.
func (n *Node) UpdateMFS(ctx context.Context, change func(ipld.DAGService, ipld.Node) (ipld.Node, error), linked ...cid.Cid) error {
	defer n.garbage.Add(1)
	session := n.store.NewUpload()
	defer session.End()
	for _, c := range linked {
		if _, err := n.mark(ctx, c, session.Protect, true); err != nil {
			return err
		}
	}

	select {
	case n.mfsLock <- struct{}{}:
		defer func() { <-n.mfsLock }()
	case <-ctx.Done():
		return ctx.Err()
	}

	oldRoot, _, err := n.MFS(ctx)
	if err != nil {
		return err
	}

	root, err := change(sessionDAG{n.dag, session}, oldRoot)
	if err != nil || root.Cid().Equals(oldRoot.Cid()) {
		return err
	}
	if err := session.Flush(); err != nil {
		return err
	}

	err = n.pins.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Put(mfsKey, root.Cid().Bytes()) })
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "write MFS root")
	}
	return nil
}

func (n *Node) markMFS(ctx context.Context, needed *store.BlockSet) error {
	root, err := n.mfsRoot()
	if err != nil || !root.Defined() {
		return err
	}
	_, err = n.mark(ctx, root, needed.Add, true) // the MFS can link to data that was never fetched
	return err
}
