package cluster

import (
	"context"
	"iter"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// GC collects garbage on this peer's IPFS node and yields the removed blocks.
func (c *Cluster) GC(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		c.tracker.AwaitUnpins(ctx)
		if err := c.tracker.KeepFetched(ctx); err != nil {
			yield(cid.Undef, err)
			return
		}
		c.node.GC(ctx)(yield)
	}
}

// RepoStat returns the disk usage of this peer's IPFS node.
func (c *Cluster) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	return c.node.RepoStat(ctx)
}

// Verify checks all blocks on this peer's IPFS node and yields the damaged ones.
func (c *Cluster) Verify(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return c.node.Verify(ctx)
}

// DialOrigins connects the IPFS node to the origins of a pin that does not exist yet, so that it
// finds the folders on the pin's path.
func (c *Cluster) DialOrigins(ctx context.Context, origins []string) {
	c.fetcher.DialOrigins(ctx, origins[:min(len(origins), pinset.MaxOrigins)])
}
