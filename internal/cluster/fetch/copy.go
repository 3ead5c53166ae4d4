package fetch

import (
	"context"
	"errors"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/copier"
	"github.com/pinfold/pinfold/internal/cluster/fetch/downlink"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// ownWorkers is the number of blocks that a copy takes from this peer's own source at the same time.
const ownWorkers = 2

// Copy stores the missing blocks of a DAG on this peer's IPFS node, without pinning them. They
// come from the given members, or, if there are none, the node fetches them itself. The error is
// KindRefused if opts.Reserve or opts.Announced refuses. The blocks of a shard that no member has
// are rebuilt.
//
// A block that nobody sends does not keep Copy from storing the others. In the end, a copy from
// members fails with KindNotFound, and the node searches on until ctx ends.
//
// Do not pin the DAG at the same time: a running Pin can miss the blocks that Copy stores.
func (ft *Fetcher) Copy(ctx context.Context, root cid.Cid, from []peer.ID, opts pinset.CopyOptions) error {
	c := ft.copier.Begin(root, opts)
	if len(from) == 0 {
		return c.Run(ctx, ft.outside.ByNode(c))
	}

	err := ft.copyOrAskGateway(ctx, c, from)
	if errors.Is(err, copier.ErrNoSource) {
		if pin, isShard := ft.recovery.ShardPin(ctx, root); isShard {
			return ft.recovery.Repair(ctx, pin, c)
		}
	}
	return err
}

// copyOrAskGateway gets what the members lack from a gateway, if a pin names one. This peer's own ID in from
// permits that; see CopySources.
func (ft *Fetcher) copyOrAskGateway(ctx context.Context, c *copier.Copy, from []peer.ID) error {
	if c.Opts.SkipGateways || !slices.Contains(from, ft.self) {
		return ft.copyFrom(ctx, c, from)
	}
	urls, release := ft.outside.Claim(ctx, c.Root)
	if len(urls) == 0 {
		return ft.copyFrom(ctx, c, from)
	}
	defer release()

	// Another holder can have got the data from the gateway since the caller has looked.
	others := slices.DeleteFunc(ft.OtherHolders(ctx, c.Root), func(id peer.ID) bool { return slices.Contains(from, id) })
	if err := ft.copyFrom(ctx, c, slices.Concat(from, ft.down.WhoHas(ctx, c.Root, others))); !errors.Is(err, copier.ErrNoSource) {
		return err
	}
	rest := c.Again(true)
	return rest.Run(ctx, ft.outside.FromGateways(rest, urls))
}

// copyFrom runs a copy from members. If this peer is one of them, its own blocks come first.
func (ft *Fetcher) copyFrom(ctx context.Context, c *copier.Copy, from []peer.ID) error {
	opts := downlink.TransferOptions{CopyOptions: c.Opts, Root: c.Root}
	opts.Holders = slices.DeleteFunc(slices.Clone(from), func(id peer.ID) bool { return id == ft.self })
	hasOwn := len(opts.Holders) < len(from)

	// Only a copy between homes takes long enough to need batches.
	isFar := func(id peer.ID) bool { return !ft.down.Lines.Measure(ctx, id) }
	if c.Opts.Job != "" && ft.job != nil && slices.ContainsFunc(opts.Holders, isFar) {
		c.Job = ft.job(c.Opts.Job)
	}

	return c.Run(ctx, func(ctx context.Context) {
		if len(opts.Holders) > 0 {
			opts.Others = func() []peer.ID { return ft.Sources(ctx, c.Root, ft.OtherHolders(ctx, c.Root)) }
		}
		opts.Done = func(l dagwalk.Ref, data []byte, err error) {
			if err != nil {
				c.Skip(ctx, l)
			} else if err := c.Store(ctx, l, data); err != nil {
				c.Stop(err)
			}
		}
		t := ft.down.Open(ctx, opts)
		defer t.Close()

		c.EachMissing(ctx, ownWorkers, func(l dagwalk.Ref) error {
			if hasOwn {
				if data, err := ft.local.Get(ctx, cid.Undef, l.CID); err == nil && ft.local.IsRight(l.CID, data) {
					return c.Store(ctx, l, data)
				}
			}
			t.Want(l)
			return nil
		})
	})
}

// KeepCopies protects all blocks that Copy finds or stores of a DAG from the embedded node's garbage
// collection, until the caller calls end.
func (ft *Fetcher) KeepCopies(root cid.Cid) (end func()) { return ft.copier.KeepCopies(root) }
