package cluster

import (
	"context"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/remnant"
	"github.com/pinfold/pinfold/pinset"
)

// adoptIncomplete pins a DAG of which this peer's IPFS node lacks blocks. The blocks that it has are
// protected as a remnant, like any added data. The result is their size.
func (c *Cluster) adoptIncomplete(ctx context.Context, opts pinset.AddOptions, template pinset.Pin, root pinset.Added) (bytes uint64, err error) {
	a := &adder{c: c, opts: opts, template: template}
	defer a.settle()
	pins := []pinset.Pin{a.newPin(root)}

	found, err := remnant.Find(ctx, c.node, root.CID)
	if err == nil {
		err = a.keepRemnant(ctx, found, pins[0].Name)
	} else if pinset.KindOf(err) == pinset.KindNotFound { // even the root is missing
		err = nil
	}
	if err == nil {
		err = a.write(ctx, pins, func(p pinset.Pin) pinset.Pin { return p })
	}
	if err != nil || !found.Root.Defined() {
		return 0, err
	}
	return found.Bytes, c.pinRemnant(ctx, root.CID, pins[0].Owner, found)
}

func (a *adder) keepRemnant(ctx context.Context, found remnant.Found, name string) error {
	var own []blocks.Block
	for _, b := range found.Blocks {
		own = append(own, b)
	}
	if err := a.c.importBlocks(ctx, own); err != nil {
		return err
	}
	if err := a.keep(ctx, pinset.Added{CID: found.Root, Size: found.Bytes}, name); err != nil {
		return err
	}
	return a.c.node.Sync(ctx)
}

func (c *Cluster) pinRemnant(ctx context.Context, item cid.Cid, owner string, found remnant.Found) error {
	parent, err := c.state.Pin(ctx, item, owner)
	if err != nil {
		return err
	}

	p := parent.Remnant(found.Root, found.Bytes, allocation.PlaceOf(parent), found.Kept)
	value, err := p.Encode()
	if err == nil {
		_, err = c.state.Commit(ctx, pinset.Op{Key: p.Key(), Value: value})
	}
	return err
}
