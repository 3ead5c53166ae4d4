package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// No member has an index of all blocks. So a request for an unknown CID starts a search through
// the pins. Strangers can cause one in a public cluster, and these limits bound its cost.
const (
	searchBytes = 32 << 20 // size of the blocks that one search reads
	searchTime  = 5 * time.Second
	searchEvery = time.Minute // minimum time between two searches
)

// inside is the result of the last search through the pins.
type inside struct {
	mu       sync.Mutex // is held during a search, so that other requests wait for its result
	roots    map[cid.Cid]cid.Cid
	searched time.Time
}

// isPublicLeaf reports whether strangers may get a leaf without a search. The allow list ignores codecs,
// so it says nothing about what is below a block.
func (g *Gateway) isPublicLeaf(ctx context.Context, c cid.Cid) bool {
	return g.public() && g.cfg.IsLeaf(c) && g.cfg.IsPublic(ctx, c)
}

// pinAround returns the CID of a recursive pin that contained c at the last search. It searches
// again if c was not found and that search is old enough. The caller must authorise the result.
func (g *Gateway) pinAround(ctx context.Context, c cid.Cid) (root cid.Cid, found bool) {
	in := &g.inside
	in.mu.Lock()
	defer in.mu.Unlock()
	root, found = in.roots[pinset.V1(c)]
	if found {
		pin, pinned, _ := g.pinOf(ctx, root)
		found = pinned && pin.Mode == pinset.Recursive
	}
	if now := g.cfg.Clock.Now(); !found && now.Sub(in.searched).Abs() >= searchEvery {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), searchTime) // others use the result, too
		defer cancel()
		in.roots = g.search(ctx)
		in.searched = now
		root, found = in.roots[pinset.V1(c)]
	}
	return root, found
}

// search maps the CIDs inside the recursive pins to the CID of their pin. It goes breadth first,
// so that a search that ends at a limit has found files and folders rather than their chunks. It opens
// no block that is known to be a leaf.
func (g *Gateway) search(ctx context.Context) map[cid.Cid]cid.Cid {
	roots := map[cid.Cid]cid.Cid{}
	var queue []cid.Cid
	chunks := dagwalk.Set{}
	note := func(c, root cid.Cid) {
		if _, known := roots[pinset.V1(c)]; !known && len(roots) < maxKnownLinks {
			roots[pinset.V1(c)] = root
			if !chunks.Has(c) && !g.cfg.IsLeaf(c) {
				queue = append(queue, c)
			}
		}
	}

	for pin, err := range g.cfg.State.Pins(ctx, "") {
		if err != nil || len(roots) >= maxKnownLinks/2 {
			break
		}
		if pin.Mode == pinset.Recursive && !pin.Expired(g.cfg.Clock.Now()) {
			note(pin.CID, pin.CID)
		}
	}

	for read := 0; len(queue) > 0 && len(roots) < maxKnownLinks && read < searchBytes && ctx.Err() == nil; queue = queue[1:] {
		b, err := g.block(ctx, queue[0], true)
		if err != nil {
			continue // the other pins can still be served
		}
		read += len(b.RawData())

		chunks = dagwalk.Set{}
		for _, chunk := range dagwalk.Leaves(b.Cid(), b.RawData()) {
			chunks.Visit(chunk)
		}
		links, _ := dagblock.Links(b.Cid(), b.RawData()) // a block in an unknown format has no links to follow
		for _, l := range links {
			note(l.CID, roots[pinset.V1(b.Cid())])
		}
	}
	return roots
}
