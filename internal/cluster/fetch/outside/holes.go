package outside

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/fetch/copier"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// A hole is a block that nobody sends. A copy goes past holes, so that it gets all the rest of a DAG.

const (
	nodeWorkers  = 32 // number of blocks that the IPFS node fetches at the same time
	tightWorkers = 8  // replaces nodeWorkers if space is short, because each worker borrows room for a block of the maximum size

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

// search is the part of a copy in which the IPFS node fetches blocks. Update and Await guard the fields that change.
type search struct {
	*copier.Copy
	outside  *Outside
	gateway  *gatewayCopy  // if set, the node gets only the holes
	lastRoom chan struct{} // held while the node fetches a block into the last free space

	holes       []hole    // blocks that have not come in time, the oldest first
	misses      int       // number of requests that have timed out since the latest block came
	lastBlock   time.Time // when the latest block came
	lastSilence time.Time // when a request last found that no block had come for holeTime
}

func (o *Outside) newSearch(c *copier.Copy) *search {
	return &search{Copy: c, outside: o, lastRoom: make(chan struct{}, 1)}
}

// ByNode returns a source that lets the IPFS node fetch the blocks. It searches for holes until the copy is stopped.
func (o *Outside) ByNode(c *copier.Copy) copier.Source { return o.newSearch(c).run }

// run lets the node fetch blocks, until the copy ends.
func (c *search) run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	network := c.outside.Node.Reader(ctx)
	count := nodeWorkers
	if c.Opts.Reserve != nil && !c.Opts.OnlyNew {
		count = tightWorkers
	}
	for range count {
		workers.Go(func() { c.searchByNode(ctx, network) })
	}
}

func (c *search) searchByNode(ctx context.Context, network ipld.NodeGetter) {
	fetch := c.fetchByNode
	if c.gateway != nil {
		fetch = c.gateway.tryNode
	}

	for c.Await(ctx, c.hasWork) {
		// The room comes first, so that it goes to the most promising block.
		borrowed, end, err := c.awaitRoom(ctx)
		if err != nil {
			return
		}
		if h, ok := c.take(ctx); ok {
			h.borrowed = borrowed
			err = fetch(ctx, network, h)
		}
		if err != nil {
			c.Stop(err)
		}
		end()
	}
}

// hasWork reports whether the node may fetch a block.
func (c *search) hasWork(b *copier.Backlog) bool {
	if c.gateway != nil {
		return len(c.holes) > 0 && c.gateway.maySearch(*b)
	}
	return len(b.Missing)+len(c.holes) > 0
}

// take returns the next block to fetch, or false if other workers have taken all. Holes come last.
func (c *search) take(ctx context.Context) (h hole, ok bool) {
	c.Await(ctx, func(b *copier.Backlog) bool {
		switch ok = c.hasWork(b); {
		case !ok:
		case len(b.Missing) == 0 || c.gateway != nil:
			h, c.holes = c.holes[0], c.holes[1:]
		default:
			h.Ref = takeLink(&b.Missing, len(c.holes) > 0)
		}
		return true
	})
	return h, ok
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
func (c *search) postpone(h hole) {
	h.misses++
	c.Update(func() {
		c.holes = append(c.holes, h)
		c.misses++
	})
}

// awaitBlock lets the node fetch a block. It returns errHole if no block at all has come for a
// while, so a slow line makes no holes. The root has no time limit, because nothing else can be done.
func (c *search) awaitBlock(ctx context.Context, network ipld.NodeGetter, h hole) ([]byte, error) {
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
	var hasHoles bool
	c.View(func(copier.Backlog) { hasHoles = !c.lastSilence.IsZero() })
	if hasHoles {
		network = c.outside.Node.Reader(request)
	}

	b, err := network.Get(request, c.AsLinked(h.CID))
	if err == nil {
		c.Update(func() { c.lastBlock, c.misses = time.Now(), 0 })
		return b.RawData(), nil
	}

	// The block takes space if it came at the last moment, or if it lacks the format that its link claims.
	if data, err := c.outside.Node.LocalBlock(ctx, h.CID); err == nil {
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
func (c *search) awaitSilence(ctx context.Context, h hole) bool {
	began := time.Now()
	timeout := wait.Backoff{First: holeTime, Max: maxHoleTime}.After(h.misses)
	for wait.Sleep(ctx, roomPause) == nil {
		if h.borrowed && c.outside.isOverdrawn() {
			return true
		}
		if _, settled := c.gateway.resultFor(h.CID); settled {
			return true
		}
		if h.CID.Equals(c.Root) {
			continue
		}

		var wasSilent, promising bool
		c.View(func(copier.Backlog) {
			if time.Since(c.lastBlock) >= holeTime && time.Since(began) >= holeTime {
				c.lastSilence = time.Now() // the other requests are holes too, even if this worker's next one succeeds
			}
			wasSilent = c.lastSilence.After(began)
			promising = h.misses == 0 && c.misses < maxMisses
		})

		if wasSilent && time.Since(began) >= timeout {
			return true
		}
		if promising {
			c.Active()
		}
	}
	return false
}

// fetchByNode lets the IPFS node fetch a block.
func (c *search) fetchByNode(ctx context.Context, network ipld.NodeGetter, h hole) error {
	l := h.Ref
	most := h.toReserve()
	if err := c.Meter.Reserve(most); err != nil {
		return err
	}

	data, err := c.awaitBlock(ctx, network, h)
	if errors.Is(err, errHole) {
		c.Meter.Release(most)
		c.postpone(h)
		return nil
	}
	if err != nil {
		return err
	}

	links, err := dagwalk.Links(l.CID, data)
	if err != nil {
		return err
	}

	size := uint64(len(data))
	c.Active()
	if err := cmp.Or(c.Meter.CountFetched(size, most), c.Meter.Announce(l.CID, size, links), context.Cause(ctx)); err != nil {
		return err
	}

	c.Stored(ctx, l, dagwalk.Refs(links))
	return nil
}
