package fetch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const (
	hasTimeout = 5 * time.Second        // how long the members have to say that they have a block; see answerTimeout in the tracker's package attempt
	hasSpread  = 100 * time.Millisecond // how long the others have after the first one has said so

	smallItem = 512 << 10 // size in bytes up to which the IPFS node needs fewer round trips than a copy
)

// HasRequest reports whether the member has a block.
const HasRequest ask.Kind[ask.Item, bool] = "has"

// wholeRequest reports whether the member has all of a DAG. One that is still fetching it only has its root.
const wholeRequest ask.Kind[ask.Item, bool] = "whole"

// Route decides how a DAG of the given size comes to this peer. It returns the members from which to
// copy it, or none if the IPFS node should fetch it. why is for the log. The answer changes as members
// come and go.
//
// An IPFS node gets all from whoever answers first, and knows nothing of that member's uplink. But in a local
// network, a copy would only cost processor time.
func (ft *Fetcher) Route(ctx context.Context, k cid.Cid, size uint64, holders []peer.ID) (from []peer.ID, why string) {
	if size <= smallItem {
		return nil, "it is small, or its size is not known"
	}
	if own, err := ft.nodeOf(ctx, ft.self); err != nil || isLink(own) {
		return nil, "the node is another cluster, or does not answer"
	}

	asked := ft.sources(ctx, k, holders)
	near := ft.which(ctx, asked, pingTimeout, func(ctx context.Context, id peer.ID) (bool, error) { return ft.blocks.lines.isNearby(ctx, id), nil })
	if !slices.ContainsFunc(ft.network.Connected(), func(id peer.ID) bool { return slices.Contains(asked, id) && !slices.Contains(near, id) }) {
		return nil, "no member in another home is connected"
	}

	from = ft.whoHasWhole(ctx, k, asked)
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
	_, isShard := ft.shardPin(ctx, k) // this peer can rebuild it
	hasGateway := !opts.SkipGateways && len(ft.gatewaysOf(ctx, k)) > 0
	if _, ok := ft.blocks.spooled(k); ok || isShard || hasGateway {
		from = append(from, ft.self)
	}

	withRoot := ft.whoHas(ctx, k, ft.sources(ctx, k, holders))
	if len(withRoot) > 1 {
		if whole := ft.whoHasWhole(ctx, k, withRoot); len(whole) > 0 {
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

// whoHas returns those of the given members that are connected, and quickly say that they have a block.
func (ft *Fetcher) whoHas(ctx context.Context, k cid.Cid, ids []peer.ID) []peer.ID {
	return ft.which(ctx, ids, hasSpread, ft.asks(HasRequest, k))
}

// whoHasWhole is like whoHas, for a DAG. Older builds can only say whether they have its root.
func (ft *Fetcher) whoHasWhole(ctx context.Context, k cid.Cid, ids []peer.ID) []peer.ID {
	return ft.which(ctx, ids, hasSpread, func(ctx context.Context, id peer.ID) (bool, error) {
		if has, err := ft.asks(wholeRequest, k)(ctx, id); err == nil || ctx.Err() != nil {
			return has, err
		}
		return ft.asks(HasRequest, k)(ctx, id)
	})
}

func (ft *Fetcher) asks(question ask.Kind[ask.Item, bool], k cid.Cid) func(context.Context, peer.ID) (bool, error) {
	return func(ctx context.Context, id peer.ID) (bool, error) {
		return members.AskSlow(ctx, ft.members, id, question, ask.Item{CID: k})
	}
}

// which asks those of the given members that are connected, and returns those that say yes. After the first
// yes, the others have the time spread. It also returns a member that does not answer in time while this peer
// copies from it, because its answer can be stuck behind that data.
func (ft *Fetcher) which(ctx context.Context, ids []peer.ID, spread time.Duration, says func(context.Context, peer.ID) (bool, error)) (from []peer.ID) {
	ctx, cancel := context.WithTimeout(ctx, hasTimeout)
	defer cancel()
	var asking sync.WaitGroup
	connected := ft.network.Connected()
	found := make(chan peer.ID, len(ids))
	for _, id := range ids {
		if !slices.Contains(connected, id) {
			continue
		}
		asking.Go(func() {
			yes, err := says(ctx, id)
			isBehindData := err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && ft.isCopyingFrom(id)
			if yes && err == nil || isBehindData {
				found <- id
				time.AfterFunc(spread, cancel)
			}
		})
	}

	asking.Wait()
	for len(found) > 0 {
		from = append(from, <-found)
	}
	return from
}

func (ft *Fetcher) isCopyingFrom(id peer.ID) bool {
	slots, ok := ft.copying.Load(id)
	return ok && len(slots.(chan struct{})) > 0
}

func (b *Blocks) answerHas(ctx context.Context, _ peer.ID, r ask.Item) (bool, error) {
	_, err := b.stored(ctx, cid.Undef, r.CID)
	return err == nil, nil
}

func (b *Blocks) answerWhole(ctx context.Context, _ peer.ID, r ask.Item) (bool, error) {
	_, isSpooled := b.spooled(r.CID)
	return isSpooled || b.holds != nil && b.holds(ctx, r.CID), nil
}
