package outside

import (
	"context"
	"net/url"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/trustless"
	"github.com/pinfold/pinfold/pinset"
)

var errNoGateway = pinset.NotFound("the item names no gateway that may be asked")

// GatewayBlock asks the gateways of p, and of the other pins of its CID, for one block, and checks it.
// The request is brief unless patient is true. It waits for a slot at each gateway's host, so many
// calls can run at once. It fails at once if there is no gateway.
func (o *Outside) GatewayBlock(ctx context.Context, p pinset.Pin, c cid.Cid, patient bool) ([]byte, error) {
	how := trustless.Brief
	if patient {
		how = trustless.Patient
	}
	return o.block(ctx, o.gatewaysOf(ctx, p.CID, p), c, how)
}

// block asks one gateway after the other for a block.
func (o *Outside) block(ctx context.Context, urls []*url.URL, k cid.Cid, how trustless.Manner) (_ []byte, err error) {
	err = errNoGateway
	for _, u := range urls {
		to := &oneBlock{cid: k}
		if err = o.client.Fetch(ctx, u, k, how, to); err == nil {
			return to.data, nil
		}
	}
	return nil, err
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
	b.data = data
	b.arrived = true
	return nil
}
