package ipfsclient

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// LocalLinks implements Reader.
func (c *Client) LocalLinks(ctx context.Context, k cid.Cid) ([]pinset.Link, uint64, error) {
	if k.Type() == cid.Raw || c.isCluster() { // another cluster would search long for a missing block
		size, err := c.DAGSize(ctx, k, pinset.Direct)
		if err != nil || k.Type() == cid.Raw {
			return nil, size.Bytes, err
		}
	}
	data, err := c.LocalBlock(ctx, k)
	if err != nil {
		return nil, 0, err
	}
	links, err := dagwalk.Links(k, data)
	return links, uint64(len(data)), err
}

// LocalBlock implements Reader. If the node is another pinfold cluster, any of its members
// can have the block.
func (c *Client) LocalBlock(ctx context.Context, k cid.Cid) ([]byte, error) {
	if !c.isCluster() {
		return c.block(ctx, k, true)
	}
	limited, cancel := context.WithTimeout(ctx, clusterBlockTimeout)
	defer cancel()
	b, err := c.block(limited, k, false)
	if limited.Err() != nil && ctx.Err() == nil {
		err = pinset.NotFound("get block %s: %s has not found it in time", k, c.name())
	}
	return b, err
}

// clusterBlockTimeout is how long another pinfold cluster looks for a block among its
// members.
const clusterBlockTimeout = 10 * time.Second

// maxReadBlock is the size in bytes of the largest block that Reader returns. Kubo can store blocks
// that are too large to send to a member, and users can still read them here.
const maxReadBlock = 256 << 20

// block returns the data of a block, which it has checked. If offline is false, Kubo fetches a missing block.
func (c *Client) block(ctx context.Context, k cid.Cid, offline bool) ([]byte, error) {
	if isEmpty(k) && !offline {
		return nil, c.putEmptyBlock(ctx, k.Prefix())
	}

	limit := pinset.MaxSentBlock
	if !offline && !c.isCluster() {
		limit = maxReadBlock
	}
	if data := c.folder.read(ctx, c.BlockFolder, k); data != nil && len(data) <= limit {
		return data, nil
	}

	q := request{command: "block/get", args: args("arg", k.String()), idle: c.cfg.SlowIdleTimeout}
	if offline {
		q.args.Set("offline", "true")
		q.idle = c.cfg.IdleTimeout
	}

	r, err := c.do(ctx, q)
	if err != nil && strings.Contains(err.Error(), "block in storage has different hash") { // Kubo with Datastore.HashOnRead
		err = pinset.ErrDamaged
	}
	if err != nil {
		return nil, onCID("get block", k, err)
	}
	defer r.close()

	b, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err == nil && len(b) > limit {
		err = pinset.Invalid("%w", pinset.ErrBigBlock)
	}
	if err == nil {
		err = verifyBlock(k, b)
	}
	if err != nil {
		return nil, onCID("get block", k, err)
	}
	return b, nil
}

const (
	initialBlockTimeout = 5 * time.Second        // timeout of the first request; each retry doubles it
	maxBlockTimeout     = 10 * time.Minute       // once the timeout reaches this value, a final request uses SlowIdleTimeout
	retryDelay          = 100 * time.Millisecond // pause before a retry, so that Kubo can drop the cancelled request
)

// awaitBlock makes Kubo fetch a block, and retries on timeout. Kubo chooses which nodes to
// ask when a request starts. If Connect adds a node to the peering list later, Kubo asks that
// node only in a new request. Pin does not use awaitBlock, because the tracker retries pins.
func (c *Client) awaitBlock(ctx context.Context, k cid.Cid) ([]byte, error) {
	for timeout := initialBlockTimeout; timeout < maxBlockTimeout && !c.isCluster(); timeout *= 2 {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		data, err := c.block(attempt, k, false)
		expired := attempt.Err() != nil && ctx.Err() == nil
		cancel()
		if err == nil || !expired {
			return data, err
		}
		time.Sleep(retryDelay)
	}
	return c.block(ctx, k, false)
}

// verifyBlock returns an error if the data does not match the CID. It accepts all data if
// pinfold does not know the CID's hash function.
func verifyBlock(k cid.Cid, data []byte) error {
	if got, err := k.Prefix().Sum(data); err == nil && !got.Equals(k) {
		return fmt.Errorf("%w: %w", ErrTruncated, pinset.ErrDamaged)
	}
	return nil
}

// isEmpty reports whether a CID belongs to the empty raw block, which is the content of an
// empty file. Nodes never send this block, so the client stores it in Kubo itself.
func isEmpty(k cid.Cid) bool {
	if k.Type() != cid.Raw {
		return false
	}
	empty, err := k.Prefix().Sum(nil)
	return err == nil && empty.Equals(k)
}

func (c *Client) putEmptyBlock(ctx context.Context, p cid.Prefix) error {
	q := args("cid-codec", "raw", "mhtype", multihash.Codes[p.MhType], "mhlen", strconv.Itoa(p.MhLength), "pin", "false")
	if err := c.callWithFile(ctx, request{command: "block/put", args: q, idle: c.cfg.IdleTimeout}, nil, &struct{ Key string }{}); err != nil {
		return fmt.Errorf("store the empty block: %w", err)
	}
	return nil
}
