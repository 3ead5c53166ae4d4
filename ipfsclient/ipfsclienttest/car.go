package ipfsclienttest

import (
	"cmp"
	"context"
	"io"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/wait"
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

// SlowImports makes each block of ImportBlocks, and each file of Add, take the given time.
func (f *Fake) SlowImports(d time.Duration) { f.importDelay.Store(int64(d)) }

func (f *Fake) awaitImport(ctx context.Context) error {
	if d := time.Duration(f.importDelay.Load()); d > 0 {
		return wait.Sleep(ctx, d)
	}
	return nil
}

// ImportBlocks implements ipfsclient.Adder.
func (f *Fake) ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error {
	put := func(b blocks.Block) error { return cmp.Or(f.awaitImport(ctx), f.dag().store.Put(ctx, b)) }
	if opts.Job == nil {
		return source(put)
	}

	store := func(b *batch.Batch) error {
		size := 0
		for block := range b.Blocks {
			if err := put(block); err != nil {
				return err
			}
			size += len(block.RawData())
		}
		if b.IsLast() {
			return nil
		}
		list, root := b.Seal(uint64(size))
		inline, _ := multihash.Decode(root.Hash())
		top, _ := blocks.NewBlockWithCid(inline.Digest, root) // unlike real nodes, the fake must store it
		return cmp.Or(f.dag().store.PutMany(ctx, []blocks.Block{list, top}), f.PinAdded(ctx, root, "", pinset.Base{}))
	}
	return batch.Feed(source, func(s *batch.Stream) error { return s.InBatches(opts.Job, store) })
}
