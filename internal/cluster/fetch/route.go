package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// The IPFS node needs fewer round trips than a copy. So it gets an item while few bytes wait.
const (
	tinyItem    = 32 << 10  // in bytes; the line carries it faster than a copy could ask for it
	maxWaiting  = 512 << 10 // in bytes
	waitingRate = 64 << 10  // in bytes per second; a stream that is slower harms no line
)

// waitingBytes is a leaky bucket of the items that were routed lately.
type waitingBytes struct {
	mu      sync.Mutex
	emptyAt time.Time
}

// add returns the bytes that wait with another item.
func (w *waitingBytes) add(size uint64) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	bytes := uint64(max(0, time.Until(w.emptyAt).Seconds())*waitingRate) + min(size, 2*maxWaiting)
	w.emptyAt = time.Now().Add(time.Duration(min(bytes, 2*maxWaiting)) * time.Second / waitingRate)
	return bytes
}

// Route decides how a DAG of the given size comes to this peer. It returns the members from which to
// copy it, or none if the IPFS node should fetch it. why is for the log. The answer changes as members
// come and go.
//
// An IPFS node gets all from whoever answers first, and knows nothing of that member's uplink. But in a local
// network, a copy would only cost processor time.
func (ft *Fetcher) Route(ctx context.Context, k cid.Cid, size uint64, holders []peer.ID) (from []peer.ID, why string) {
	if size <= tinyItem || ft.waiting.add(size) <= maxWaiting {
		return nil, "few bytes wait, or its size is not known"
	}
	if own, err := ft.NodeOf(ctx, ft.self); err != nil || nodes.IsLink(own) {
		return nil, "the node is another cluster, or does not answer"
	}

	asked := ft.Sources(ctx, k, holders)
	near := ft.down.Which(ctx, asked, lines.MeasureTimeout, func(ctx context.Context, id peer.ID) (bool, error) { return ft.down.Lines.Measure(ctx, id), nil })
	if !slices.ContainsFunc(ft.down.Network.Connected(), func(id peer.ID) bool { return slices.Contains(asked, id) && !slices.Contains(near, id) }) {
		return nil, "no member in another home is connected"
	}

	from = ft.down.WhoHasWhole(ctx, k, asked)
	switch {
	case len(from) == 0:
		return nil, "no member has all of it"
	case slices.ContainsFunc(from, func(id peer.ID) bool { return slices.Contains(near, id) }):
		return nil, "a member nearby has it"
	case pinset.KindOf(ft.findAll(ctx, k, pinset.PinOptions{})) != pinset.KindNotFound:
		return nil, "the node has it, or cannot store a copy"
	}
	return from, "only members in other homes have it"
}

// CopySources returns the connected members that have a DAG, or else those that have its root block. needed is false if this peer's IPFS
// node has the whole DAG, or cannot store copies. Of the options, only Mode, Base and SkipGateways matter. This
// peer is among the members if it has a source of its own: it has the root block in its spool, can rebuild the DAG
// as a shard, or can ask a gateway.
func (ft *Fetcher) CopySources(ctx context.Context, k cid.Cid, opts pinset.PinOptions, holders []peer.ID) (from []peer.ID, needed bool) {
	if err := ft.findAll(ctx, k, opts); err == nil || pinset.KindOf(err) == pinset.KindConflict {
		return nil, false
	}
	_, isShard := ft.recovery.ShardPin(ctx, k) // this peer can rebuild it
	hasGateway := !opts.SkipGateways && ft.outside.HasGateway(ctx, k)
	if _, ok := ft.local.Spooled(k); ok || isShard || hasGateway {
		from = append(from, ft.self)
	}

	withRoot := ft.down.WhoHas(ctx, k, ft.Sources(ctx, k, holders))
	if len(withRoot) > 1 {
		if whole := ft.down.WhoHasWhole(ctx, k, withRoot); len(whole) > 0 {
			return append(from, whole...), true
		}
	}
	return append(from, withRoot...), true
}

// findAll returns KindNotFound if the IPFS node lacks a block of a DAG.
func (ft *Fetcher) findAll(ctx context.Context, k cid.Cid, opts pinset.PinOptions) (err error) {
	if opts.Base.CID.Defined() {
		_, err = dagwalk.Added(ctx, k, opts.Base.CID, ft.node.LocalLinks)
	} else {
		_, err = ft.node.DAGSize(ctx, k, opts.Mode)
	}
	return err
}
