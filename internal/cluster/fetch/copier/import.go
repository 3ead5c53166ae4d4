package copier

import (
	"context"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient"
)

// finishTimeout is how long the node has for the last blocks of an import.
const finishTimeout = 2 * time.Minute

func (c *Copy) importBlock(ctx context.Context, k cid.Cid, data []byte) error {
	b, err := blocks.NewBlockWithCid(data, k)
	if err != nil {
		return err
	}

	im := <-c.importer
	if im == nil {
		im = c.newImporter(ctx)
	}
	defer func() { c.importer <- im }()

	select {
	case im.blocks <- b:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// FinishImport waits until the node has stored all blocks so far. While an import runs, Kubo holds
// its latest blocks back, and collects no garbage.
func (c *Copy) FinishImport() error {
	im := <-c.importer
	c.importer <- nil
	if im == nil {
		return nil
	}
	return im.finish()
}

// importer sends blocks to the IPFS node, as one import. Their hashes must have been checked.
type importer struct {
	blocks chan blocks.Block
	result chan error
	cancel context.CancelFunc
}

// newImporter starts an import that outlives ctx. Kubo would drop the latest blocks of an
// import that breaks off.
func (c *Copy) newImporter(ctx context.Context) *importer {
	im := &importer{blocks: make(chan blocks.Block, 8), result: make(chan error, 1)}
	ctx, im.cancel = context.WithCancel(context.WithoutCancel(ctx))
	// A caller that sets Progress accounts for the disk space itself; see pinset.CopyOptions.
	opts := ipfsclient.ImportOptions{NotUpload: c.Opts.Progress != nil, Pending: c.Opts.Pending, Job: c.Job, AllowBig: true}

	source := func(put func(blocks.Block) error) error {
		for b := range im.blocks {
			if err := put(b); err != nil {
				return err
			}
		}
		return nil
	}

	go func() {
		err := c.copier.node.ImportBlocks(ctx, source, opts)
		if err != nil {
			c.Stop(err)
		}
		im.result <- err
	}()
	return im
}

// finish waits until the node has stored all blocks.
func (im *importer) finish() error {
	close(im.blocks)
	defer im.cancel()
	defer time.AfterFunc(finishTimeout, im.cancel).Stop()
	return <-im.result
}
