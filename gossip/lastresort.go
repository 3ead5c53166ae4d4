package gossip

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	ma "github.com/multiformats/go-multiaddr"
)

// Every member runs a relay, because in a private network, such as a VPN, it can be the only member
// that all others reach. But peers outside that network cannot use such a relay. So it must not
// replace a public relay, or appear in a published address. A peer that does not know this rule
// makes both mistakes with every member that announces libp2p's hop protocol.

// lastResortProtocol is what a member that is not public announces instead. It still answers the hop protocol.
const lastResortProtocol protocol.ID = "/pinfold/hop/1"

// relayHost intercepts the stream handler that the relay of go-libp2p v0.55.0 registers, so that announce
// can choose the protocol under which other peers see it.
type relayHost struct {
	host.Host
	handle network.StreamHandler
}

func (h *relayHost) SetStreamHandler(_ protocol.ID, handle network.StreamHandler) { h.handle = handle }

func (h *relayHost) announce(r network.Reachability) {
	if r == network.ReachabilityPublic {
		h.Host.SetStreamHandler(proto.ProtoIDv2Hop, h.handle)
		h.RemoveStreamHandler(lastResortProtocol)
		return
	}
	h.SetStreamHandlerMatch(lastResortProtocol, func(p protocol.ID) bool { return p == proto.ProtoIDv2Hop }, h.handle)
	h.RemoveStreamHandler(proto.ProtoIDv2Hop)
}

// relayForMembers relays connections to members until ctx ends.
func (n *Network) relayForMembers(ctx context.Context) {
	if !n.cfg.Relay || n.cfg.RefusesToRelay {
		return
	}
	if err := n.serveRelay(ctx); err != nil {
		n.log.Warn("cannot relay connections for other members", "err", err)
	}
}

func (n *Network) serveRelay(ctx context.Context) error {
	changes, err := n.host.EventBus().Subscribe(new(event.EvtLocalReachabilityChanged))
	if err != nil {
		return fmt.Errorf("subscribe to changes of reachability: %w", err)
	}
	defer changes.Close()

	h := &relayHost{Host: n.host}
	limit := relayLimit{n.gater, newRelayTracer(n.log), func(bytes uint64) bool {
		n.relayed.Add(bytes)
		return n.cfg.Relayed(ctx, bytes)
	}}
	r, err := relay.New(h, relay.WithResources(relayResources()), relay.WithInfiniteLimits(), relay.WithACL(limit), relay.WithMetricsTracer(limit))
	if err != nil {
		return err
	}
	defer r.Close()

	h.announce(network.ReachabilityUnknown)
	for {
		select {
		case e := <-changes.Out(): // the first one is the present state
			h.announce(e.(event.EvtLocalReachabilityChanged).Reachability)
		case <-ctx.Done():
			return nil
		}
	}
}

// isLastResort reports whether a connection leads to a member that relays, but is not public. The hop
// protocol does not tell, because go-libp2p v0.55.0 notes it for each peer that has answered it.
func (n *Network) isLastResort(c network.Conn) bool {
	offers, _ := n.host.Peerstore().SupportsProtocols(c.RemotePeer(), lastResortProtocol)
	return len(offers) > 0
}

// circuitThrough returns an address that works only while this peer is connected to the relay.
func circuitThrough(relay peer.ID) ma.Multiaddr {
	return ma.StringCast("/p2p/" + relay.String() + "/p2p-circuit")
}

func isBareCircuit(a ma.Multiaddr) bool { return len(a) > 0 && a[0].Code() == ma.P_P2P }

// maxLastResorts is how many members one dial asks to relay. The next dial chooses anew.
const maxLastResorts = 8

// dialLastResort reports whether it has connected to a peer through a member that is not public.
func (n *Network) dialLastResort(ctx context.Context, p peer.ID) bool {
	var addrs []ma.Multiaddr
	for _, c := range n.relayingMembers() {
		if n.isLastResort(c) && c.RemotePeer() != p {
			addrs = append(addrs, circuitThrough(c.RemotePeer()))
		}
	}
	if len(addrs) == 0 || !n.cfg.Relay {
		return false
	}

	most := maxLastResorts
	if time.Since(n.state(p).LastSeen) > 3*n.scaled(n.cfg.Heartbeat) { // after three missed heartbeats, p is probably switched off
		most = 1
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	addrs = addrs[:min(len(addrs), most)]

	ctx, cancel := context.WithTimeout(ctx, waitTime)
	defer cancel()
	defer n.host.Peerstore().SetAddrs(p, addrs, 0) // the next dial tries the better ways first
	err := n.host.Connect(ctx, peer.AddrInfo{ID: p, Addrs: addrs})
	if err == nil && n.host.Network().Connectedness(p) == network.Limited { // a public relay has answered instead
		_ = n.host.Network().ClosePeer(p)
		return false
	}
	return err == nil
}
