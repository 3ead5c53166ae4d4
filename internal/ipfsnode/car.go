package ipfsnode

import (
	"context"
	"io"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

func (n *Node) ExportCAR(ctx context.Context, root cid.Cid) (io.ReadCloser, error) {
	if _, err := n.LocalBlock(ctx, root); err != nil {
		return nil, err
	}
	return ipfsclient.EncodeCAR(root, n.DAG(n.Offline(ctx), root)), nil
}

func (n *Node) ImportCAR(ctx context.Context, data io.Reader, opts pinset.CAROptions) error {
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
		return ipfsclient.DecodeCAR(data, func(b blocks.Block) error {
			return dag.Add(ctx, dagblock.Opaque{Block: b})
		})
	})
}
