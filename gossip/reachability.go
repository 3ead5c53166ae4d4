package gossip

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	"github.com/libp2p/go-libp2p/p2p/protocol/ping"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/pinset"
)

// Connectivity describes how this peer is connected to the Internet. It does not set the
// field Members.
func (n *Network) Connectivity() pinset.Connectivity {
	c := pinset.Connectivity{Online: n.hasInternet(), PublicNetwork: n.public != nil, Port: n.port(), HolePunching: n.nat.holePunching()}
	c.RelayedBytes = n.relayed.Load()
	c.NoRoute = !c.Online && !hasRoute()
	if h, ok := n.host.(interface{ Reachability() network.Reachability }); ok {
		c.Reachable = h.Reachability() == network.ReachabilityPublic
	}
	if n.nat.ports != nil {
		for _, a := range n.Listening() {
			if public := n.nat.ports.GetMapping(a); public != nil {
				c.PortMapping = true
				c.Reachable = c.Reachable || publicaddr.Is(public) // the AutoNAT of go-libp2p v0.55.0 notices a new port only after several minutes
			}
		}
	}

	for _, a := range n.Addrs() {
		if relay := relayOf(a); relay != "" && !slices.Contains(c.Relays, relay) {
			c.Relays = append(c.Relays, relay)
		}
	}
	return c
}

// natInfo describes the router between this peer and the Internet.
type natInfo struct {
	ports basichost.NATManager // nil if this peer does not ask the router to open ports; set when the host is created

	mu      sync.Mutex
	punched string // "works" if hole punching has succeeded, "fails" if all attempts have failed

	observed  observation // latest public address of this peer that another peer has reported
	symmetric bool        // whether the router uses a different public port for each connection (symmetric NAT)
}

// observation is this peer's public address and UDP port, as another peer has seen it.
type observation struct{ ip, port, observer string }

// observe records this peer's public address and port, as reported by another peer, and
// detects a symmetric NAT.
func (r *natInfo) observe(c network.Conn, addr ma.Multiaddr) {
	if addr == nil || c.Stat().Direction != network.DirOutbound || isRelayed(c.RemoteMultiaddr()) || !publicaddr.Is(addr) {
		return
	}
	var o observation
	o.ip, _ = addr.ValueForProtocol(ma.P_IP4)
	o.port, _ = addr.ValueForProtocol(ma.P_UDP)
	o.observer, _ = c.RemoteMultiaddr().ValueForProtocol(ma.P_IP4)
	if o.ip == "" || o.port == "" || o.observer == "" {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if o.ip == r.observed.ip && o.observer != r.observed.observer {
		r.symmetric = o.port != r.observed.port
	}
	r.observed = o
}

// Trace implements holepunch.EventTracer.
func (r *natInfo) Trace(e *holepunch.Event) {
	end, ok := e.Evt.(*holepunch.EndHolePunchEvt)
	if !ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if end.Success {
		r.punched = "works"
	} else if r.punched == "" {
		r.punched = "fails"
	}
}

// holePunching returns "works", "fails", "limited" if it works only with some members
// because of a symmetric NAT, or "" if this peer has not tried it.
func (r *natInfo) holePunching() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.symmetric && r.punched != "fails" {
		return "limited"
	}
	return r.punched
}

func (n *Network) port() int {
	for _, a := range n.Listening() {
		for _, protocol := range []int{ma.P_TCP, ma.P_UDP} {
			if text, err := a.ValueForProtocol(protocol); err == nil {
				port, _ := strconv.Atoi(text)
				return port
			}
		}
	}
	return 0
}

// hasRoute reports whether this computer has a route to the Internet. It sends nothing.
func hasRoute() bool {
	for _, addr := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} {
		if c, err := net.Dial("udp", addr); err == nil {
			_ = c.Close()
			return true
		}
	}
	return false
}

const (
	offlineTTL = 10 * time.Second // time after which hasInternet asks again if no public node has answered
	onlineTTL  = time.Minute      // the same if one has answered
)

// hasInternet reports whether a member, a relay or a public IPFS node answers over the Internet.
// The result is true if pinfold may not ask public nodes.
func (n *Network) hasInternet() bool {
	if n.public == nil || slices.ContainsFunc(n.Peers(), func(s pinset.PeerState) bool { return s.Connection == pinset.ConnectionDirect }) {
		return true
	}
	if slices.ContainsFunc(n.Addrs(), isRelayed) { // libp2p drops such an address when it loses the relay
		return true
	}

	n.internet.Lock()
	defer n.internet.Unlock()
	if time.Now().After(n.internet.until) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		n.internet.online = n.public.answers(ctx)
		n.internet.until = time.Now().Add(offlineTTL)
		if n.internet.online {
			n.internet.until = time.Now().Add(onlineTTL)
		}
	}
	return n.internet.online
}

// connectionTo returns the best connection to a member: local, else direct, else relayed.
// If it is relayed, connectionTo also returns the relay.
func (n *Network) connectionTo(p peer.ID) (kind pinset.Connection, relay peer.ID) {
	for _, c := range n.host.Network().ConnsToPeer(p) {
		a := c.RemoteMultiaddr()
		switch {
		case isRelayed(a) && kind == pinset.NotConnected:
			kind = pinset.ConnectionRelayed
			relay = relayOf(a)
		case isRelayed(a):
		case publicaddr.Is(a):
			kind = pinset.ConnectionDirect
			relay = ""
		default:
			return pinset.ConnectionLocal, ""
		}
	}
	return kind, relay
}

// relayOf returns the relay through which an address leads, or "" if there is none.
func relayOf(a ma.Multiaddr) peer.ID {
	if !isRelayed(a) {
		return ""
	}
	text, _ := a.ValueForProtocol(ma.P_P2P) // the relay's ID, which comes before the ID of the peer behind the relay
	id, _ := peer.Decode(text)
	return id
}

// Ping returns how long a connected member takes to answer.
func (n *Network) Ping(ctx context.Context, p peer.ID) (time.Duration, error) {
	ctx, cancel := context.WithCancel(network.WithNoDial(ctx, noDial))
	defer cancel()
	r, answered := <-ping.Ping(ctx, n.host, p)
	if !answered {
		return 0, ctx.Err()
	}
	return r.RTT, r.Error
}
