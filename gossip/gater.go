package gossip

import (
	"errors"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/conngater"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
)

// peerStatus is the relation of a peer to the cluster. It determines what the peer may do.
type peerStatus uint8

const (
	unknownPeer peerStatus = iota // the peer may only ask to join
	joiningPeer                   // the peer has shown a valid member record, or is an absent member; it may fetch the state and announce changes
	memberPeer
)

const (
	visitTime  = 10 * time.Second // time for which an unknown peer may stay connected if it has dialed this peer; enough to ask to join
	dialedTime = time.Minute      // time for which an unknown peer may stay connected if this peer has dialed it, for example to use it as a relay
)

// gater decides which peers may connect. Unknown peers may stay only for a short time, so
// that they can ask to join. It is safe for concurrent use.
type gater struct {
	*conngater.BasicConnectionGater // blocks the peers that were passed to Network.Cut

	authority  func() *identity.Authority
	clock      func() time.Time
	configured map[peer.ID]bool // peers named in the invite or the configuration
	joining    sync.Map         // the keys are the IDs of connected peers that are joining or returning

	avoidsStrangers bool     // true if this peer stays out of the public network
	relays          sync.Map // the keys are the IDs of further peers through which it may then dial
}

func newGater(authority func() *identity.Authority, configured []peer.AddrInfo) *gater {
	g := &gater{authority: authority, clock: time.Now, configured: make(map[peer.ID]bool, len(configured))}
	g.BasicConnectionGater, _ = conngater.NewBasicConnectionGater(nil) // cannot fail, because there is no saved list of blocked peers to read
	for _, p := range configured {
		g.configured[p.ID] = true
	}
	return g
}

func (g *gater) Status(p peer.ID) peerStatus {
	a := g.authority()
	switch {
	case a.IsMember(p) || g.configured[p] && !a.EverMember(p):
		return memberPeer
	case a.IsEvicted(p):
		return unknownPeer
	}
	if _, ok := g.joining.Load(p); ok && a.IsAdmitted(p, g.clock()) { // the admission can end while the peer stays connected
		return joiningPeer
	}
	return unknownPeer
}

// HasLink reports whether a peer of another cluster uses this cluster as its IPFS node.
// The result stays true after an admin has removed the link, so that the peer gets a
// clear error.
func (g *gater) HasLink(p peer.ID) bool {
	_, ok := g.authority().Link(p)
	return ok
}

// limitRelays makes a peer that stays out of the public network dial only through members and its
// own relays, whatever the addresses of others name.
func (g *gater) limitRelays(cfg Config) {
	g.avoidsStrangers = cfg.Public == nil
	for _, p := range cfg.Relays {
		g.allowRelay(p.ID)
	}
}

func (g *gater) allowRelay(p peer.ID) { g.relays.Store(p, true) }

// InterceptAddrDial enforces limitRelays.
func (g *gater) InterceptAddrDial(p peer.ID, a ma.Multiaddr) bool {
	if g.avoidsStrangers && isRelayed(a) {
		if _, allowed := g.relays.Load(relayOf(a)); !allowed && g.Status(relayOf(a)) != memberPeer {
			return false
		}
	}
	return g.BasicConnectionGater.InterceptAddrDial(p, a)
}

// InterceptSecured rejects connections from and to blocked peers.
func (g *gater) InterceptSecured(_ network.Direction, p peer.ID, _ network.ConnMultiaddrs) bool {
	return g.InterceptPeerDial(p)
}

// AllowReserve reports whether a peer may use this peer as a relay.
func (g *gater) AllowReserve(p peer.ID, _ ma.Multiaddr) bool { return g.Status(p) == memberPeer }

// errNotMember means that a peer has made a request that only members may make.
var errNotMember = errors.New("the computer is not a member")
