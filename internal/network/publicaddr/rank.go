package publicaddr

import (
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// tcpLead is far more than a handshake takes in a local network.
const tcpLead = 300 * time.Millisecond

// PreferLocalTCP changes a ranking of addresses, so that TCP wins in a local network. There, the processor
// limits a copy, and QUIC needs much more of it.
func PreferLocalTCP(ranked []network.AddrDelay) []network.AddrDelay {
	isLocal := func(a ma.Multiaddr, transport int) bool {
		return len(a) > 0 && a[len(a)-1].Code() == transport && manet.IsPrivateAddr(a)
	}
	if !slices.ContainsFunc(ranked, func(a network.AddrDelay) bool { return isLocal(a.Addr, ma.P_TCP) }) {
		return ranked
	}

	for i, a := range ranked {
		if isLocal(a.Addr, ma.P_QUIC_V1) {
			ranked[i].Delay += tcpLead
		}
	}
	return ranked
}
