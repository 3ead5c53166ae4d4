package nodes

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	ReconnectInterval = reconnectInterval
	MaxSources        = maxSources
)

func (ns *Nodes) ConnectOnce(ctx context.Context, k cid.Cid, holders []peer.ID) {
	ns.connectOnce(ctx, k, holders)
}

func (ns *Nodes) ConnectedAt(id peer.ID) time.Time { return ns.known.get(id).connected }
