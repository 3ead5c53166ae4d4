package repair

import (
	"context"
	"iter"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// intactBase returns the base of a DAG, or none if either has lost blocks. The IPFS node would take
// the blocks of the base for granted.
func (n *Node) intactBase(ctx context.Context, root cid.Cid, base pinset.Base) pinset.Base {
	if !base.CID.Defined() || n.isDamaged(root) || n.isDamaged(n.itemOf(ctx, base.CID)) {
		return pinset.Base{}
	}
	return base
}

// PinAdded implements ipfsclient.Adder. It ignores a damaged base.
func (n *Node) PinAdded(ctx context.Context, root cid.Cid, pinName string, base pinset.Base) error {
	return n.Node.PinAdded(ctx, root, pinName, n.intactBase(ctx, root, base))
}

// Add implements ipfsclient.Adder. It ignores a damaged base.
func (n *Node) Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error] {
	given := opts
	opts.NodePin = func(root pinset.Added) (string, pinset.Base) {
		name, base := given.PinFor(root, pinName)
		return name, n.intactBase(ctx, root.CID, base)
	}
	return n.Node.Add(ctx, dir, opts, pinName)
}
