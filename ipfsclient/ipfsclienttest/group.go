package ipfsclienttest

import (
	"context"
	"iter"
	"sync"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// TakesGroups implements ipfsclient.Grouper. Simulated DAGs have no blocks that a group could collect.
func (f *Fake) TakesGroups() bool { return f.world.SimulatedDAG == nil }

// FetchBlocks implements ipfsclient.Grouper.
func (f *Fake) FetchBlocks(ctx context.Context, cids []cid.Cid, patience time.Duration) iter.Seq[blocks.Block] {
	return func(yield func(blocks.Block) bool) {
		limited, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		found := make([]blocks.Block, len(cids))
		var fetching sync.WaitGroup
		for i, k := range cids {
			fetching.Go(func() {
				if n, err := f.dag().online.Get(limited, k); err == nil {
					found[i] = n
				}
			})
		}
		fetching.Wait()

		for _, b := range found {
			if b != nil && !yield(b) {
				return
			}
		}
	}
}

// PinGroup implements ipfsclient.Grouper. Each pin is a call of OpPin, and the first error stops it, as in Kubo.
func (f *Fake) PinGroup(ctx context.Context, data []blocks.Block, pins []pinset.NodePin) error {
	return f.do(ctx, Call{Op: OpPinGroup}, func() error {
		if err := f.ImportBlocks(ctx, batch.Of(data...), ipfsclient.ImportOptions{NotUpload: true}); err != nil {
			return err
		}
		for _, p := range pins {
			if err := f.Pin(ctx, p.CID, pinset.PinOptions{Name: p.Name, Stored: true}); err != nil {
				return err
			}
		}
		return nil
	})
}
