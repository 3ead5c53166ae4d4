// Package carfile turns a DAG of any codec into a CAR file. All front ends use it for data that is neither
// a file nor a folder, so each gives the same bytes.
package carfile

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Open returns what a pin with the given mode keeps of a DAG, as a CAR file of version 1. The blocks
// are in depth-first order, each once. Reading fails at the first block that is missing. The caller
// must close the result.
func Open(ctx context.Context, dag ipld.NodeGetter, root cid.Cid, mode pinset.Mode) io.ReadCloser {
	return ipfsclient.EncodeCAR(root, walk(ctx, dag, root, mode, 0))
}

// OpenWithoutInline is like Open for a whole DAG, but leaves out the blocks whose data is in their CID, as
// gateways do.
func OpenWithoutInline(ctx context.Context, dag ipld.NodeGetter, root cid.Cid) io.ReadCloser {
	return ipfsclient.EncodeCAR(root, func(yield func(blocks.Block, error) bool) {
		walk(ctx, dag, root, pinset.Recursive, 0)(func(b blocks.Block, err error) bool {
			return err == nil && b.Cid().Prefix().MhType == multihash.IDENTITY || yield(b, err)
		})
	})
}

// holeTimeout limits how long OpenPastHoles waits for missing blocks in a row. Without a limit, it would
// wait for each further block of members that have gone offline.
const holeTimeout = time.Minute

// OpenPastHoles is like Open, but leaves out the blocks that are missing. Reading then fails at the end,
// after a valid CAR file, with the error of the first one.
func OpenPastHoles(ctx context.Context, dag ipld.NodeGetter, root cid.Cid, mode pinset.Mode) io.ReadCloser {
	return ipfsclient.EncodeCAR(root, walk(ctx, dag, root, mode, holeTimeout))
}

func walk(ctx context.Context, dag ipld.NodeGetter, root cid.Cid, mode pinset.Mode, timeout time.Duration) iter.Seq2[blocks.Block, error] {
	return func(yield func(blocks.Block, error) bool) {
		var missing error
		var waited time.Duration // whole seconds, so the holes that cost no wait do not add up
		err := dagwalk.InOrder(ctx, dagwalk.Set{}.Visit, root, func(k cid.Cid) ([]pinset.Link, error) {
			began := time.Now()
			nd, err := dag.Get(ctx, k)
			waited += time.Since(began).Truncate(time.Second)
			if errors.Is(err, pinset.ErrMissing) && waited < timeout {
				missing = cmp.Or(missing, err)
				return nil, nil
			}
			if err != nil {
				return nil, err
			}

			waited = 0
			if !yield(nd, nil) || mode == pinset.Direct {
				return nil, io.ErrClosedPipe
			}
			return dagwalk.Links(k, nd.RawData())
		})
		if err = cmp.Or(err, missing); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			yield(nil, err)
		}
	}
}
