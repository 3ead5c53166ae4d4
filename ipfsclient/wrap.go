package ipfsclient

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// Importer is the part of a Node that stores blocks.
type Importer interface {
	ImportBlocks(ctx context.Context, source batch.Source, opts ImportOptions) error
}

// Wrap turns the arguments for the pin of a CID into those for the pin of its wrapper. It stores a wrapper
// that is too long for an inline CID on the node.
func Wrap(ctx context.Context, node Importer, mark string, k cid.Cid, opts pinset.PinOptions) (cid.Cid, pinset.PinOptions, error) {
	block := wrapper.Wrapper{Mark: mark, Item: k, Mode: opts.Mode}.Block()
	opts.Mode = pinset.Recursive
	if opts.Base.CID.Defined() {
		opts.Base.CID = wrapper.Wrapper{Mark: mark, Item: opts.Base.CID}.CID()
	}

	if wrapper.IsInline(block.Cid()) {
		return block.Cid(), opts, nil
	}
	return block.Cid(), opts, node.ImportBlocks(ctx, batch.Of(block), ImportOptions{NotUpload: true})
}
