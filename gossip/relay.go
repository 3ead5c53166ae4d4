package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// Members act as relays: they connect members that cannot reach
// each other directly. Each member makes a relay reservation on all connected relays. To
// dial another member, it tries these same relays. So members do not have to announce
// their relays. For members that are not public, see lastresort.go.

const (
	reserveInterval = 2 * time.Second  // time between two searches for members that act as relays
	renewInterval   = 30 * time.Minute // time after which a reservation is renewed; libp2p keeps it for an hour
	refusedInterval = time.Minute      // longest time after which this peer asks again if it got no reservation; a relay refuses peers that are still joining
)

func (n *Network) reserveAtMembers(ctx context.Context) {
	type attempt struct {
		at    time.Time
		pause time.Duration // time since the last refusal; it doubles with each one
	}
	due := map[string]attempt{} // maps the ID of each connection to the time of the next request for a relay reservation
	for n.cfg.Relay && wait.Sleep(ctx, reserveInterval) == nil {
		open := map[string]attempt{}
		for _, c := range n.relayingMembers() {
			next := due[c.ID()]
			if time.Now().After(next.at) {
				pause := wait.Backoff{First: reserveInterval / 2, Max: refusedInterval}.Following(next.pause)
				next = attempt{at: time.Now().Add(renewInterval)}
				if _, err := client.Reserve(ctx, n.host, peer.AddrInfo{ID: c.RemotePeer()}); err != nil {
					n.log.Debug("cannot use a member as a relay", "peer", c.RemotePeer(), "err", err)
					next = attempt{time.Now().Add(pause), pause}
				}
			}
			open[c.ID()] = next
		}
		due = open
	}
}

// relayingMembers returns the direct connections to members that act as relays.
func (n *Network) relayingMembers() []network.Conn {
	return slices.DeleteFunc(n.host.Network().Conns(), func(c network.Conn) bool {
		offers, _ := n.host.Peerstore().SupportsProtocols(c.RemotePeer(), proto.ProtoIDv2Hop, lastResortProtocol)
		return len(offers) == 0 || isRelayed(c.RemoteMultiaddr()) || n.gater.Status(c.RemotePeer()) != memberPeer
	})
}

// publicMembers is like relayingMembers, without those that are only a last resort.
func (n *Network) publicMembers() []network.Conn {
	return slices.DeleteFunc(n.relayingMembers(), n.isLastResort)
}

// throughMembers returns the addresses at which p can be reached through a public member, or
// through a relay in the configuration.
func (n *Network) throughMembers(p peer.ID) (out []ma.Multiaddr) {
	for _, c := range n.publicMembers() {
		if c.RemotePeer() != p {
			out = append(out, c.RemoteMultiaddr().Encapsulate(circuitThrough(c.RemotePeer())))
		}
	}

	for _, r := range n.cfg.Relays {
		addrs, _ := peer.AddrInfoToP2pAddrs(&r) // cannot fail, because the ID comes from such an address
		for _, a := range addrs {
			out = append(out, a.Encapsulate(ma.StringCast("/p2p-circuit")))
		}
	}
	return out
}

// preferMembers makes libp2p try public relays last if a member can relay, because public
// relays carry only a small amount of data.
func preferMembers(gater *gater) network.DialRanker {
	isMember := func(a ma.Multiaddr) bool { return gater.Status(relayOf(a)) == memberPeer }
	return func(addrs []ma.Multiaddr) []network.AddrDelay {
		ranked := publicaddr.PreferLocalTCP(preferQUIC(addrs))
		if slices.ContainsFunc(addrs, isMember) {
			for i, a := range ranked {
				if isRelayed(a.Addr) && !isMember(a.Addr) {
					ranked[i].Delay += 3 * time.Second
				}
			}
		}
		return ranked
	}
}

// preferQUIC gives QUIC a longer lead on the Internet than go-libp2p v0.55.0 does. A peer learns its public
// address only for the transports that it uses, and hole punching needs the same one in both homes.
// With few public nodes left, one slow handshake would decide that.
func preferQUIC(addrs []ma.Multiaddr) []network.AddrDelay {
	ranked := swarm.DefaultDialRanker(addrs)
	if slices.ContainsFunc(addrs, isQUIC) {
		for i, a := range ranked {
			if isPublicAndDirect(a.Addr) && !isQUIC(a.Addr) {
				ranked[i].Delay += time.Second
			}
		}
	}
	return ranked
}

func isPublicAndDirect(a ma.Multiaddr) bool { return publicaddr.Is(a) && !isRelayed(a) }

// isQUIC reports whether an address leads to a peer on the Internet over QUIC, without a relay.
func isQUIC(a ma.Multiaddr) bool {
	_, err := a.ValueForProtocol(ma.P_QUIC_V1)
	return err == nil && isPublicAndDirect(a)
}

// relayLimit applies this peer's traffic limits to the connections that it relays for
// other members. It implements the ACL and the MetricsTracer of libp2p's relay.
type relayLimit struct {
	*gater
	relayTracer
	relayed func(bytes uint64) bool // counts relayed data, and reports whether the limits allow more; see Config.Relayed
}

// relayPause is the pause after each 64 KiB that exceed the traffic limits. It makes the
// relayed connection very slow, because go-libp2p v0.55.0 offers no way to close it.
const relayPause = 10 * time.Second

// AllowConnect reports whether src may connect to dest through this peer.
func (l relayLimit) AllowConnect(src peer.ID, _ ma.Multiaddr, dest peer.ID) bool {
	link, isLink := l.authority().Link(src)
	isWelcome := l.Status(src) != unknownPeer || isLink && !link.Removed
	return l.relayed(0) && isWelcome && l.Status(dest) != unknownPeer // relayed(0) counts nothing, and only asks whether the limits allow more
}

// BytesTransferred slows relayed connections down when the traffic limits are exceeded.
func (l relayLimit) BytesTransferred(n int) {
	if !l.relayed(uint64(n)) {
		time.Sleep(relayPause)
	}
}

// RunRelay relays connections to the peers that know the secret, until ctx ends. It cannot
// read their data. Once it runs, it passes its addresses to onStart.
func RunRelay(ctx context.Context, key identity.Key, secret string, listen []ma.Multiaddr, log *slog.Logger, onStart func([]ma.Multiaddr)) (err error) {
	h, err := newLimitedHost(true, append(transportOptions(), libp2p.Identity(key.Private()), libp2p.ListenAddrs(listen...),
		libp2p.UserAgent("pinfold"), p2pmetrics.Off)...)
	if err != nil {
		return fmt.Errorf("start the relay: %w", err)
	}
	defer func() { err = errors.Join(err, h.Close()) }()

	r, err := relay.New(h, relay.WithACL(relayACL{h, secret}), relay.WithResources(relayResources()), relay.WithInfiniteLimits(), relay.WithMetricsTracer(newRelayTracer(log)))
	if err != nil {
		return fmt.Errorf("start the relay: %w", err)
	}
	defer r.Close()

	addrs, err := peer.AddrInfoToP2pAddrs(&peer.AddrInfo{ID: h.ID(), Addrs: h.Addrs()})
	if err != nil {
		return err
	}

	onStart(addrs)
	<-ctx.Done()
	return nil
}
