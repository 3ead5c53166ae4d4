package ipfsclienttest

import (
	"context"
	"io"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// ExportCAR implements ipfsclient.Reader. It returns KindNotFound for simulated DAGs.
func (f *Fake) ExportCAR(_ context.Context, root cid.Cid) (io.ReadCloser, error) {
	if _, err := f.local(root); err != nil {
		return nil, pinset.NotFound("export %s (fake): %w", root, err)
	}
	return ipfsclient.EncodeCAR(root, func(yield func(blocks.Block, error) bool) {
		f.yieldDAG(root, map[cid.Cid]bool{}, yield)
	}), nil
}

// yieldDAG yields each block of a DAG once. It returns false if the caller has left the
// loop or a block is missing.
func (f *Fake) yieldDAG(root cid.Cid, seen map[cid.Cid]bool, yield func(blocks.Block, error) bool) bool {
	if seen[root] {
		return true
	}
	seen[root] = true
	b, err := f.local(root)
	if !yield(b, err) || err != nil {
		return false
	}

	links, err := dagwalk.Links(root, b.RawData())
	if err != nil {
		return yield(nil, err) && false
	}

	for _, l := range links {
		if !f.yieldDAG(l.CID, seen, yield) {
			return false
		}
	}
	return true
}

// ImportCAR implements ipfsclient.Adder.
func (f *Fake) ImportCAR(ctx context.Context, data io.Reader, _ pinset.CAROptions) error {
	return ipfsclient.DecodeCAR(data, func(b blocks.Block) error { return f.dag().store.Put(ctx, b) })
}
