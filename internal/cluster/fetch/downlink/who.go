package downlink

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
)

const (
	// HasTimeout is how long the members have to say that they have a block; see answerTimeout in the tracker's package attempt.
	HasTimeout = 5 * time.Second
	hasSpread  = 100 * time.Millisecond // how long the others have after the first one has said so
)

// WhoHas returns those of the given members that are connected, and quickly say that they have a block.
func (d *Downlink) WhoHas(ctx context.Context, k cid.Cid, ids []peer.ID) []peer.ID {
	return d.Which(ctx, ids, hasSpread, d.asks(uplink.HasRequest, k))
}

// WhoHasWhole is like WhoHas, for a DAG.
func (d *Downlink) WhoHasWhole(ctx context.Context, k cid.Cid, ids []peer.ID) []peer.ID {
	return d.Which(ctx, ids, hasSpread, d.asks(uplink.WholeRequest, k))
}

func (d *Downlink) asks(question ask.Kind[ask.Item, bool], k cid.Cid) func(context.Context, peer.ID) (bool, error) {
	return func(ctx context.Context, id peer.ID) (bool, error) {
		return d.Members.AskSlow(ctx, id, question, ask.Item{CID: k})
	}
}

// Which asks those of the given members that are connected, and returns those that say yes. After the first
// yes, the others have the time spread. It also returns a member that sends blocks in place of an answer, which
// can be stuck behind them.
func (d *Downlink) Which(ctx context.Context, ids []peer.ID, spread time.Duration, says func(context.Context, peer.ID) (bool, error)) (from []peer.ID) {
	ctx, cancel := context.WithTimeout(ctx, HasTimeout)
	defer cancel()
	var asking sync.WaitGroup
	connected := d.Network.Connected()
	found := make(chan peer.ID, len(ids))
	for _, id := range ids {
		if !slices.Contains(connected, id) {
			continue
		}
		asking.Go(func() {
			yes, err := says(ctx, id)
			heard, _ := d.Heard(id)
			isBehindData := err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(heard) < HasTimeout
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
