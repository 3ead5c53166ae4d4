package fetch

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/wait"
)

// A hole is a block that nobody sends. A copy goes past holes, so that it gets all the rest of a DAG.

const (
	holeTime    = 10 * time.Second // time without any block after which the node's requests count as holes
	maxHoleTime = 64 * holeTime    // the time of a request doubles up to this when it is repeated
	maxMisses   = 256              // number of holes in a row after which a copy counts as stalled
	shuffled    = 64 << 10         // number of the latest links among which the node chooses at random
)

var errHole = errors.New("the block has not come in time")

// hole is a block that the node is to fetch, with the number of its requests that have timed out.
type hole struct {
	dagwalk.Ref
	misses   int
	borrowed bool // whether its current request has borrowed space; see awaitRoom
}

// startNode starts the workers that let the node fetch blocks.
func (c *copier) startNode(ctx context.Context, workers *sync.WaitGroup) {
	network := c.ft.node.Reader(ctx)
	count := nodeWorkers
	if c.opts.Reserve != nil && !c.opts.OnlyNew {
		count = tightWorkers
	}
	for range count {
		workers.Go(func() { c.searchByNode(ctx, network) })
	}
}

// searchByNode lets the node fetch missing blocks, until the copy ends.
func (c *copier) searchByNode(ctx context.Context, network ipld.NodeGetter) {
	fetch := c.fetchByNode
	if c.gateway != nil {
		fetch = c.gateway.tryNode
	}

	for c.awaitMissing(ctx) {
		// The room comes first, so that it goes to the most promising block.
		borrowed, end, err := c.awaitRoom(ctx)
		if err != nil {
			return
		}
		if h, ok := c.takeForNode(); ok {
			h.borrowed = borrowed
			err = fetch(ctx, network, h)
		}
		if err != nil {
			c.stop(err)
		}
		end()
	}
}

// awaitMissing waits until there is a block to fetch. It returns false if the copy has ended.
func (c *copier) awaitMissing(ctx context.Context) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.await(ctx, c.hasWorkForNode)
}

// hasWorkForNode reports whether the node may fetch a block. Beside a gateway, it gets only the holes.
// c.mu must be held.
func (c *copier) hasWorkForNode() bool {
	if c.gateway != nil {
		return len(c.holes) > 0 && c.gateway.maySearch()
	}
	return len(c.missing)+len(c.holes) > 0
}

// takeForNode returns the next block to fetch, or false if other workers have taken all. Holes come last.
func (c *copier) takeForNode() (h hole, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.hasWorkForNode() {
		return h, false
	}
	if len(c.missing) == 0 || c.gateway != nil {
		h, c.holes = c.holes[0], c.holes[1:]
		return h, true
	}
	return hole{Ref: takeLink(&c.missing, len(c.holes) > 0)}, true
}

// takeLink removes the latest link from a list, or a random one if the DAG has holes. Holes are often
// neighbours, and in a fixed order each attempt would stall at the same ones.
func takeLink(list *[]dagwalk.Ref, hasHoles bool) dagwalk.Ref {
	links := *list
	last := len(links) - 1
	if hasHoles {
		i := last - rand.IntN(min(len(links), shuffled))
		links[i], links[last] = links[last], links[i]
	}
	*list = links[:last]
	return links[last]
}

// postpone puts a block that has not come behind all others.
func (c *copier) postpone(h hole) {
	h.misses++
	c.update(func() {
		c.holes = append(c.holes, h)
		c.misses++
	})
}

// awaitBlock lets the node fetch a block. It returns errHole if no block at all has come for a
// while, so a slow line makes no holes. The root has no time limit, because nothing else can be done.
func (c *copier) awaitBlock(ctx context.Context, network ipld.NodeGetter, h hole) ([]byte, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	request, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watching.Go(func() {
		if c.awaitSilence(request, h) {
			cancel(errHole)
		}
	})

	// In boxo v0.43.0, a Bitswap session drops a peer that lacks several blocks in a row. So once there are holes,
	// each request gets a session of its own.
	c.mu.Lock()
	hasHoles := !c.lastSilence.IsZero()
	c.mu.Unlock()
	if hasHoles {
		network = c.ft.node.Reader(request)
	}

	b, err := network.Get(request, c.asLinked(h.CID))
	if err == nil {
		c.update(func() { c.lastBlock, c.misses = time.Now(), 0 })
		return b.RawData(), nil
	}

	// The block takes space if it came at the last moment, or if it lacks the format that its link claims.
	if data, err := c.ft.node.LocalBlock(ctx, h.CID); err == nil {
		return data, nil
	}
	if !errors.Is(context.Cause(request), errHole) {
		return nil, err
	}
	return nil, errHole
}

// awaitSilence returns true when the request for a block should be given up. That is so if it has
// timed out and no block at all has come for holeTime, if its borrowed space is needed, or if the
// gateways have finished with the block. It returns false if ctx ends first. During the first request
// for a block, the copy does not count as stalled, unless maxMisses requests in a row have failed.
func (c *copier) awaitSilence(ctx context.Context, h hole) bool {
	began := time.Now()
	timeout := wait.Backoff{First: holeTime, Max: maxHoleTime}.After(h.misses)
	for wait.Sleep(ctx, roomPause) == nil {
		if h.borrowed && c.ft.isOverdrawn() {
			return true
		}
		if _, settled := c.gateway.resultFor(h.CID); settled {
			return true
		}
		if h.CID.Equals(c.root) {
			continue
		}

		c.mu.Lock()
		if time.Since(c.lastBlock) >= holeTime && time.Since(began) >= holeTime {
			c.lastSilence = time.Now() // the other requests are holes too, even if this worker's next one succeeds
		}
		wasSilent := c.lastSilence.After(began)
		promising := h.misses == 0 && c.misses < maxMisses
		c.mu.Unlock()

		if wasSilent && time.Since(began) >= timeout {
			return true
		}
		if promising {
			c.active()
		}
	}
	return false
}
