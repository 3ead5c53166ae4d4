package fetch

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/trustless"
	"github.com/pinfold/pinfold/pinset"
)

// ErrNoBlock means that a search for a block has ended without a result.
var ErrNoBlock = errors.New("nobody has sent a folder on its path")

var errNoGateway = pinset.NotFound("the pin names no gateway that may be asked")

// GatewayBlock asks the gateways of p, and of the other pins of its CID, for one block, and checks it.
// The request is brief unless patient is true. It waits for a slot at each gateway's host, so many
// calls can run at once. It fails at once if there is no gateway.
func (ft *Fetcher) GatewayBlock(ctx context.Context, p pinset.Pin, c cid.Cid, patient bool) ([]byte, error) {
	how := trustless.Brief
	if patient {
		how = trustless.Patient
	}
	return ft.gateways.block(ctx, ft.gatewaysOf(ctx, p.CID, p), c, how)
}

// block asks one gateway after the other for a block.
func (g *gateways) block(ctx context.Context, urls []*url.URL, k cid.Cid, how trustless.Manner) (_ []byte, err error) {
	err = errNoGateway
	for _, u := range urls {
		to := &oneBlock{cid: k}
		if err = g.client.Fetch(ctx, u, k, how, to); err == nil {
			return to.data, nil
		}
	}
	return nil, err
}

// SearchBlock searches for a block on the way of a pin's Address. If no member has it, the IPFS node and
// the pin's gateway are asked at the same time. The timeout does not apply to the gateway, which is asked
// briefly, and then patiently if patient is true. The error wraps ErrNoBlock, and names the gateway's answer.
func (ft *Fetcher) SearchBlock(ctx context.Context, p pinset.Pin, k cid.Cid, timeout time.Duration, patient bool) ([]byte, error) {
	ctx, found := context.WithCancel(ctx)
	defer found()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if data, err := ft.blocks.Get(limited, cid.Undef, k); err == nil {
		return data, nil
	}

	var asking sync.WaitGroup
	var fromGateway []byte
	var fault error
	asking.Go(func() {
		fromGateway, fault = ft.GatewayBlock(ctx, p, k, false)
		if fault != nil && patient {
			fromGateway, fault = ft.GatewayBlock(ctx, p, k, true)
		}
		if fault == nil {
			found()
		}
	})
	if len(p.Origins) > 0 {
		asking.Go(func() { _ = ft.node.Connect(limited, p.Origins...) }) // the node can also find the block elsewhere
	}

	nd, err := ft.CountingReader(limited, p.At().Root, nil).Get(limited, k)
	if err == nil {
		found()
	}
	asking.Wait()

	switch {
	case err == nil:
		return nd.RawData(), nil
	case fault == nil:
		return fromGateway, nil
	case errors.Is(fault, errNoGateway):
		return nil, ErrNoBlock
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
