package ipfsclient

import (
	"context"
	"fmt"
	"iter"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

func (c *Client) Open(ctx context.Context, path string) (files.Node, error) {
	return unixfs.Open(ctx, c.Reader(ctx), path)
}

func (c *Client) List(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	return unixfs.List(ctx, c.Reader(ctx), path)
}

func (c *Client) Reader(context.Context) ipld.DAGService {
	return unixfs.NewReader(fetchWorkers, c.awaitBlock)
}

// DAGSize implements Reader. For a single block, it uses the command block/stat, because
// dag/stat is slower and fails if the block is empty.
func (c *Client) DAGSize(ctx context.Context, k cid.Cid, mode pinset.Mode) (pinset.Progress, error) {
	if mode == pinset.Direct || k.Type() == cid.Raw {
		var m struct{ Size uint64 }
		q := args("arg", k.String(), "offline", "true")
		if err := c.call(ctx, request{command: "block/stat", args: q, idle: c.cfg.IdleTimeout}, &m); err != nil {
			return pinset.Progress{}, onCID("get size of", k, err)
		}
		return pinset.Progress{Blocks: 1, Bytes: m.Size}, nil
	}

	var m struct{ UniqueBlocks, TotalSize uint64 }
	q := args("arg", k.String(), "progress", "false", "offline", "true")
	if err := c.call(ctx, request{command: "dag/stat", args: q, idle: c.cfg.SlowIdleTimeout}, &m); err != nil {
		return pinset.Progress{}, onCID("get size of", k, err)
	}
	return pinset.Progress{Blocks: m.UniqueBlocks, Bytes: m.TotalSize}, nil
}

// MFSRoot returns the root of the node's mutable file system (`ipfs files`).
func (c *Client) MFSRoot(ctx context.Context) (cid.Cid, error) {
	var m struct{ Hash string }
	if err := c.call(ctx, request{command: "files/stat", args: args("arg", "/"), idle: c.cfg.IdleTimeout}, &m); err != nil {
		return cid.Undef, fmt.Errorf("read MFS root: %w", err)
	}
	return decodeCID(m.Hash)
}
