package ipfsnode

import (
	"cmp"
	"context"
	"io"
	"iter"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/ipfsclient"
)

func (n *Node) ExportCAR(ctx context.Context, root cid.Cid) (io.ReadCloser, error) {
	if _, err := n.LocalBlock(ctx, root); err != nil {
		return nil, err
	}
	return ipfsclient.EncodeCAR(root, n.DAG(n.Offline(ctx), root)), nil
}

func (n *Node) ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error {
	begin := n.store.NewUpload
	if opts.NotUpload {
		begin = n.store.NewSession
	}
	session := begin()
	if opts.Pending == nil {
		defer session.End()
	} else {
		opts.Pending.Add(func(bool) { session.End() })
	}

	return n.importInto(session, func(dag ipld.DAGService) error {
		return batch.Feed(source, func(s *batch.Stream) error {
			if opts.Job == nil {
				return storeAll(ctx, dag, s.All)
			}
			return s.InBatches(opts.Job, func(b *batch.Batch) error { return n.storeBatch(ctx, session, b) })
		})
	})
}

func storeAll(ctx context.Context, dag ipld.DAGService, all iter.Seq[blocks.Block]) error {
	for b := range all {
		if err := dag.Add(ctx, dagblock.Opaque{Block: b}); err != nil {
			return err
		}
	}
	return nil
}

// storeBatch pins a batch, so that it outlasts a restart. The session keeps the last one until the real pin.
func (n *Node) storeBatch(ctx context.Context, session *store.Session, b *batch.Batch) error {
	dag := sessionDAG{n.dag, session}
	before := session.Size()
	if err := storeAll(ctx, dag, b.Blocks); err != nil || b.IsLast() {
		return err
	}

	list, root := b.Seal(session.Size() - before)
	if err := cmp.Or(dag.Add(ctx, dagblock.Opaque{Block: list}), session.Flush()); err != nil {
		return err
	}
	return n.pins.put(pinRecord{cid: root}) // it is no item, so it is not announced
}
