package ipfsclient

import (
	"context"
	"fmt"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// pinBeside pins a DAG with the command pin/update, which reads only what opts.Base lacks. If done
// is false, the caller must pin the DAG in the usual way.
func (c *Client) pinBeside(ctx context.Context, k cid.Cid, opts pinset.PinOptions) (done bool, err error) {
	if !opts.Base.CID.Defined() || opts.Mode != pinset.Recursive || c.isCluster() || c.ipfsCluster.Load() {
		return false, nil
	}
	if !c.canUpdate(ctx, k, opts) {
		return false, ctx.Err()
	}
	defer opts.Base.BeginWork()()

	q := args("arg", opts.Base.CID.String(), "unpin", "false", "offline", "true")
	q.Add("arg", k.String())
	if err := c.call(ctx, request{command: "pin/update", args: q, idle: c.cfg.SlowIdleTimeout}, &struct{ Pins []string }{}); err != nil {
		return false, ctx.Err()
	}

	// Kubo does not look whether it has the raw blocks. They are safe from garbage collection now.
	version, _ := wrapper.Parse(k)
	base, _ := wrapper.Parse(opts.Base.CID)
	added, err := dagwalk.Added(ctx, version.Item, base.Item, c.LocalLinks)
	if err != nil {
		return false, c.takeBack(ctx, k, opts.Name)
	}

	opts.Base.Used(added)
	return true, nil
}

// canUpdate reports whether pin/update gives the right result. It gives the new pin the name of the
// base, and would add it to an existing pin.
func (c *Client) canUpdate(ctx context.Context, k cid.Cid, opts pinset.PinOptions) bool {
	base, err := c.pinOfMode(ctx, opts.Base.CID, pinset.Recursive)
	if err != nil || base.Name != opts.Name {
		return false
	}
	_, err = c.lookUpPin(ctx, k)
	return pinset.KindOf(err) == pinset.KindNotFound
}

// takeBack removes the pin that pin/update has made of a DAG that may be incomplete.
func (c *Client) takeBack(ctx context.Context, k cid.Cid, name string) error {
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.IdleTimeout)
	defer cancel()
	pin, err := c.lookUpPin(call, k)
	if err == nil && pin.Name == name {
		err = c.Unpin(call, k, pinset.Recursive)
	}
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return fmt.Errorf("remove an incomplete pin: %w", err)
	}
	return ctx.Err()
}
