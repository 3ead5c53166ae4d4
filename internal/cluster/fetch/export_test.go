package fetch

import (
	"context"
	"net/http"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/network/trustless"
)

// This file gives the tests in package fetch_test access to unexported names.

// UseTransport replaces the transport that leads to gateways.
func (ft *Fetcher) UseTransport(t http.RoundTripper) { ft.gateways.client = trustless.New(t) }

const (
	ReconnectInterval = reconnectInterval
	RetryInterval     = retryInterval
	MaxSources        = maxSources
	SizeInterval      = sizeInterval
)

func (ft *Fetcher) StopBackground() { ft.tasks.Stop() }

func (ft *Fetcher) InBackground(ctx context.Context, f func(context.Context)) {
	ft.tasks.Detach(ctx, members.TaskTimeout, f)
}

func (ft *Fetcher) ConnectOnce(ctx context.Context, k cid.Cid, holders []peer.ID) {
	ft.connectOnce(ctx, k, holders)
}

func (ft *Fetcher) ConnectedAt(id peer.ID) time.Time { return ft.nodes.get(id).connected }

func (ft *Fetcher) LimitRates(send, receive uint64) {
	ft.blocks.send = newLimiter(send)
	ft.blocks.receive = newLimiter(receive)
	ft.blocks.strangers.send = newLimiter(send / 2)
	ft.blocks.strangers.receive = newLimiter(receive / 2)
}
