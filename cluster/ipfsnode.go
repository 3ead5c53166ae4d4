package cluster

import (
	"context"
	"iter"
	"strings"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Open opens the file or directory at a path that starts with /ipfs/CID. Unless this peer
// has pinned the data, it keeps connecting its IPFS node to the members that hold it, until
// ctx ends. Cancel ctx when you have finished reading.
func (c *Cluster) Open(ctx context.Context, path string) (files.Node, error) {
	c.connectForPath(ctx, path)
	return c.node.Open(ctx, path)
}

// List yields the entries of the directory at a path that starts with /ipfs/CID. Cancel ctx
// when you have finished reading, as for Open.
func (c *Cluster) List(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	return func(yield func(pinset.Link, error) bool) {
		c.connectForPath(ctx, path)
		c.node.List(ctx, path)(yield)
	}
}

// GC collects garbage on this peer's IPFS node and yields the removed blocks.
func (c *Cluster) GC(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		c.tracker.AwaitUnpins(ctx)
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

// connectForPath connects this peer's IPFS node to the members that hold the file or
// directory at an IPFS path, so that the node can read it. In the background, it keeps trying
// until ctx ends, because all holders can be offline when a user starts to read.
func (c *Cluster) connectForPath(ctx context.Context, path string) {
	root, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(path, "/ipfs"), "/"), "/")
	k, err := cid.Decode(root)
	if err != nil {
		return
	}
	if l, err := c.tracker.Local(ctx, k); err == nil && l.Status == pinset.StatusPinned && l.Mode == pinset.Recursive {
		return
	}
	c.fetcher.ConnectForReading(ctx, k)
}
