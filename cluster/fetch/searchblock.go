package fetch

import (
	"context"
	"errors"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/trustless"
	"github.com/pinfold/pinfold/pinset"
)

// ErrNoBlock means that a search for a block has ended without a result.
var ErrNoBlock = errors.New("nobody has sent a folder on its path")

// SearchBlock searches for a block on the way of a pin's Address, until ctx ends. If no member has it,
// the IPFS node and the pin's gateway are asked at the same time. The error then wraps ErrNoBlock, and
// names the fault of the gateway.
func (ft *Fetcher) SearchBlock(ctx context.Context, p pinset.Pin, k cid.Cid) ([]byte, error) {
	if data, err := ft.blocks.Get(ctx, cid.Undef, k); err == nil {
		return data, nil
	}

	ctx, found := context.WithCancel(ctx)
	defer found()
	var asking sync.WaitGroup
	fromGateway := &oneBlock{cid: k}
	var fault error
	if u, err := trustless.ParseURL(p.Gateway); p.Gateway != "" && err == nil && !ft.members.Authority().Policy().Isolated {
		asking.Go(func() {
			switch err := ft.gateways.client.Fetch(ctx, u, k, false, fromGateway); {
			case err == nil:
				found()
			case ctx.Err() == nil:
				fault = err
			}
		})
	}
	if len(p.Origins) > 0 {
		asking.Go(func() { _ = ft.node.Connect(ctx, p.Origins...) }) // the node can also find the block elsewhere
	}

	nd, err := ft.CountingReader(ctx, p.At().Root, nil).Get(ctx, k)
	if err == nil {
		found()
	}
	asking.Wait()

	switch {
	case err == nil:
		return nd.RawData(), nil
	case fromGateway.arrived:
		return fromGateway.data, nil
	}
	return nil, errors.Join(ErrNoBlock, fault)
}

// oneBlock receives a single block from a gateway.
type oneBlock struct {
	cid     cid.Cid
	data    []byte
	arrived bool
}

func (b *oneBlock) Wants(k cid.Cid) bool {
	return !b.arrived && string(k.Hash()) == string(b.cid.Hash())
}

func (b *oneBlock) Take(_ cid.Cid, data []byte) error {
	b.data, b.arrived = data, true
	return nil
}
