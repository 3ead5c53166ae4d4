// Package carfile turns a DAG of any codec into a CAR file. All doors use it for data that is neither
// a file nor a folder, so each gives the same bytes.
package carfile

import (
	"context"
	"errors"
	"io"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Open returns what a pin with the given mode keeps of a DAG, as a CAR file of version 1. The blocks
// are in depth-first order, each once. Reading fails at the first block that is missing. The caller
// must close the result.
func Open(ctx context.Context, dag ipld.NodeGetter, root cid.Cid, mode pinset.Mode) io.ReadCloser {
	return ipfsclient.EncodeCAR(root, func(yield func(blocks.Block, error) bool) {
		err := dagwalk.InOrder(ctx, cid.NewSet().Visit, root, func(k cid.Cid) ([]pinset.Link, error) {
			nd, err := dag.Get(ctx, k)
			if err != nil {
				return nil, err
			}
			if !yield(nd, nil) || mode == pinset.Direct {
				return nil, io.ErrClosedPipe
			}
			return dagwalk.Links(k, nd.RawData())
		})
		if err != nil && !errors.Is(err, io.ErrClosedPipe) {
			yield(nil, err)
		}
	})
}
