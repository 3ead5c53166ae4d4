package ipfsclient

import (
	"cmp"
	"context"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/pinset"
)

const (
	pinsInRequest = 64 // their CIDs fit into the 8 KiB that a reverse proxy allows for a URL
	pinRequests   = 4  // Kubo makes one pin at a time, so more only wait there
)

// TakesGroups implements Grouper.
func (c *Client) TakesGroups() bool { return !c.isCluster() && !c.ipfsCluster.Load() }

// FetchBlocks implements Grouper.
func (c *Client) FetchBlocks(ctx context.Context, cids []cid.Cid, patience time.Duration) iter.Seq[blocks.Block] {
	return func(yield func(blocks.Block) bool) {
		limited, cancel := context.WithTimeout(ctx, patience)
		_ = c.fetchBelowList(limited, cids) // the caller sees which blocks are missing
		cancel()

		// Kubo reports the links in order, so a block that nobody has would hide all that have arrived after it.
		for _, k := range cids {
			data, err := c.block(ctx, k, true)
			b, _ := blocks.NewBlockWithCid(data, k) // block has checked the hash
			if err == nil && !yield(b) {
				return
			}
		}
	}
}

// fetchBelowList gives Kubo a block that links to some others, and asks for its references. Kubo then fetches them in
// one Bitswap session. The list stays as garbage, because Kubo stops all pins to remove a single block.
func (c *Client) fetchBelowList(ctx context.Context, cids []cid.Cid) error {
	var list merkledag.ProtoNode
	for _, k := range cids {
		if err := list.AddRawLink("", &ipld.Link{Cid: k}); err != nil {
			return err
		}
	}

	var stored struct{ Key string }
	put := request{command: "block/put", args: args("cid-codec", "dag-pb", "pin", "false"), idle: c.cfg.IdleTimeout}
	if err := c.callWithFile(ctx, put, list.RawData(), &stored); err != nil {
		return err
	}
	r, err := c.do(ctx, request{command: "refs", args: args("arg", stored.Key), idle: c.cfg.IdleTimeout})
	if err != nil {
		return err
	}
	defer r.close()
	_, err = io.Copy(io.Discard, r)
	return err
}

// PinGroup implements Grouper. A batch holds the blocks until the pins exist. Without it, Kubo could collect
// one, and then search for it with its pin lock held.
func (c *Client) PinGroup(ctx context.Context, data []blocks.Block, pins []pinset.NodePin) error {
	if err := c.checkGroup(ctx, data); err != nil {
		return err
	}
	var held pinset.PendingUploads
	defer held.Done(0)
	if err := c.ImportBlocks(ctx, batch.Of(data...), ImportOptions{NotUpload: true, Pending: &held}); err != nil {
		return err
	}

	byName := map[string][]string{}
	for _, p := range pins {
		byName[p.Name] = append(byName[p.Name], p.CID.String())
	}
	var pinning errgroup.Group
	pinning.SetLimit(pinRequests)
	for name, cids := range byName {
		for some := range slices.Chunk(cids, pinsInRequest) {
			q := args("recursive", "true", "offline", "true", "name", name)
			q["arg"] = some
			pinning.Go(func() error {
				return c.call(ctx, request{command: "pin/add", args: q, idle: c.cfg.IdleTimeout}, &struct{ Pins []string }{})
			})
		}
	}

	err := pinning.Wait()
	c.disk.note(cid.Undef)
	return cmp.Or(c.Sync(ctx), err) // also after an error, because the caller finds the pins that were made
}

// checkGroup returns an error if Kubo would not store one of some blocks, because it has a reference to it.
func (c *Client) checkGroup(ctx context.Context, data []blocks.Block) error {
	s, err := c.storage(ctx)
	if err != nil || !s.hasFilestore {
		return err
	}

	var cids []cid.Cid
	for _, b := range data {
		cids = append(cids, b.Cid())
	}
	for some := range slices.Chunk(cids, pinsInRequest) {
		if err := c.findReference(ctx, some); err != nil {
			return err
		}
	}
	return nil
}
