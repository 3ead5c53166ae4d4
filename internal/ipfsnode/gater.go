package ipfsnode

import (
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/conngater"
)

func (c Config) mayConnect(id peer.ID) bool { return !c.Isolated || c.Allowed(id) }

// gater keeps an isolated node away from strangers. It is not enough to refuse them blocks,
// because bitswap tells every connected peer which CIDs the node wants.
type gater struct {
	*conngater.BasicConnectionGater
	cfg Config
}

func (g gater) InterceptPeerDial(id peer.ID) bool {
	return g.cfg.mayConnect(id) && g.BasicConnectionGater.InterceptPeerDial(id)
}

func (g gater) InterceptSecured(dir network.Direction, id peer.ID, addrs network.ConnMultiaddrs) bool {
	return g.cfg.mayConnect(id) && g.BasicConnectionGater.InterceptSecured(dir, id, addrs)
}
