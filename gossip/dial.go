package gossip

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/discovery/mdns"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	"github.com/libp2p/go-libp2p/p2p/protocol/ping"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multistream"

	"github.com/pinfold/pinfold/gossip/internal/wire"

	"github.com/pinfold/pinfold/pinset"
)

const (
	dialTimeout = 30 * time.Second
	maxDials    = 8 // maximum number of dials that one call of dialMembers starts

	stewardDialInterval = time.Hour
)

func (n *Network) dialMembers(ctx context.Context) {
	for _, p := range n.peers.startDials(time.Now(), n.peersToDial(), n.missingConnections()) {
		n.spawn(func() {
			limited, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			err := n.dial(limited, p)
			if err != nil && n.gater.Status(p) == memberPeer && n.dialLastResort(ctx, p) {
				err = nil
			}
			if err == nil && n.gater.Status(p) != memberPeer {
				if err = n.showRecord(limited, p); err == nil {
					err = errors.New("the dialed member was evicted from the cluster")
				}
			}
			n.peers.dialed(p, err)
		})
	}
}

func (n *Network) missingConnections() int {
	if len(n.deps.Authority().Members()) <= fullMeshMembers {
		return fullMeshMembers
	}
	return meshConnections - len(n.connected())
}

// peersToDial returns members and configured peers that are not connected, in random
// order. An evicted peer dials only the steward, who can undo the eviction, and does so rarely.
func (n *Network) peersToDial() (ids []peer.ID) {
	authority := n.deps.Authority()
	wasRemoved := authority.EverMember(n.ID()) && !authority.IsMember(n.ID()) && !n.canRejoin(authority)
	switch {
	case wasRemoved && authority.IsEvicted(n.ID()) && time.Now().After(n.nextStewardDial):
		n.nextStewardDial = time.Now().Add(stewardDialInterval)
		ids = []peer.ID{authority.Steward()}
	case wasRemoved || n.missingConnections() <= 0:
		return nil
	default:
		ids = n.others()
	}

	ids = slices.DeleteFunc(ids, func(p peer.ID) bool {
		return n.host.Network().Connectedness(p) == network.Connected || !n.gater.InterceptPeerDial(p)
	})
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}

// dial connects to a peer. It returns an error if the peer can only be reached through a
// public relay.
func (n *Network) dial(ctx context.Context, p peer.ID) error {
	clearBackoff(n.host, p) // peerTable decides when to dial again, not libp2p
	addrs := n.addrsOf(p)
	if len(addrs) > 0 && !slices.ContainsFunc(addrs, func(a ma.Multiaddr) bool { return !isRelayed(a) }) {
		// go-libp2p v0.55.0 offers hole punching only after it has found out this peer's public address.
		waitFor(ctx, waitTime, func() bool { return slices.Contains(n.host.Mux().Protocols(), holepunch.Protocol) })
	}
	n.noteRelayAddrs(addrs)
	if err := n.host.Connect(ctx, peer.AddrInfo{ID: p, Addrs: append(addrs, n.throughMembers(p)...)}); err != nil {
		return err
	}
	if !waitFor(ctx, waitTime, func() bool { return n.host.Network().Connectedness(p) != network.Limited }) {
		_ = n.host.Network().ClosePeer(p)
		n.learnPublicAddress(ctx)
		return errors.New("reached through a public relay, but the routers do not allow a direct connection")
	}
	return nil
}

// noteRelayAddrs tells libp2p all addresses of the relays in a member's addresses. go-libp2p v0.55.0 would
// otherwise dial a relay at the address of the first circuit alone; see preferQUIC.
func (n *Network) noteRelayAddrs(addrs []ma.Multiaddr) {
	for _, a := range addrs {
		at, _ := ma.SplitFunc(a, func(c ma.Component) bool { return c.Code() == ma.P_P2P })
		if relay := relayOf(a); relay != "" && len(at) > 0 {
			n.host.Peerstore().AddAddr(relay, at, peerstore.TempAddrTTL)
		}
	}
}

// connectNow connects to a peer, also right after a failure. go-libp2p v0.55.0 would learn the addresses of
// the peer's relays one by one, and wait five seconds for each that does not work from here, such as
// those for IPv6. So it gets them all at once.
func connectNow(ctx context.Context, h host.Host, p peer.AddrInfo) error {
	for _, a := range relayAddrs([]peer.AddrInfo{p}) {
		if addr, relay := peer.SplitAddr(a); relay != "" && len(addr) > 0 {
			h.Peerstore().AddAddr(relay, addr, peerstore.TempAddrTTL)
		}
	}

	clearBackoff(h, p.ID)
	return h.Connect(ctx, p)
}

// clearBackoff makes libp2p dial p at once, even if it has just failed to reach p.
func clearBackoff(h host.Host, p peer.ID) {
	if s, ok := h.Network().(interface{ Backoff() *swarm.DialBackoff }); ok {
		s.Backoff().Clear(p)
	}
}

// learnPublicAddress connects to a public IPFS node, which tells this peer its current public address.
// go-libp2p v0.55.0 notices a changed address only through new connections.
func (n *Network) learnPublicAddress(ctx context.Context) {
	if n.public == nil {
		return
	}
	nodes, _ := n.public.relays(ctx)
	for _, p := range nodes {
		// Leave the connection to a relay open, because others reach this peer through it. The
		// exception is one that could use QUIC and does not. The relay may be the only public node
		// left, and hole punching needs this peer's QUIC address; see preferQUIC.
		hasQUIC := func(c network.Conn) bool { return isQUIC(c.RemoteMultiaddr()) }
		lacksQUIC := slices.ContainsFunc(p.Addrs, isQUIC) && !slices.ContainsFunc(n.host.Network().ConnsToPeer(p.ID), hasQUIC)
		if n.isRelay(p.ID) && !lacksQUIC {
			continue
		}
		_ = n.host.Network().ClosePeer(p.ID)
		if n.host.Connect(ctx, p) == nil {
			return
		}
	}
}

// isRelay reports whether other peers can reach this peer through p.
func (n *Network) isRelay(p peer.ID) bool { return n.host.ConnManager().IsProtected(p, "autorelay") }

// waitTime is how long this peer waits until libp2p has found out how others can reach it.
const waitTime = 10 * time.Second

// waitFor waits until condition returns true. It returns false if the timeout is over or ctx
// ends first.
func waitFor(ctx context.Context, timeout time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !condition() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func isRelayed(a ma.Multiaddr) bool {
	_, err := a.ValueForProtocol(ma.P_CIRCUIT)
	return err == nil
}

const directInterval = 10 * time.Minute // time between two attempts to replace relayed connections by direct ones

// closeRelayed closes idle relayed connections to members, so that libp2p tries again to
// open direct ones. go-libp2p v0.55.0 tries that only for a new relayed connection.
func (n *Network) closeRelayed() {
	for _, s := range n.Peers() {
		if s.Relay == "" {
			continue
		}
		busy := slices.ContainsFunc(n.host.Network().ConnsToPeer(s.ID), func(c network.Conn) bool {
			return slices.ContainsFunc(c.GetStreams(), func(s network.Stream) bool {
				return strings.HasPrefix(string(s.Protocol()), "/pinfold/")
			})
		})
		if !busy {
			n.host.Peerstore().AddAddr(s.ID, circuitThrough(s.Relay), dialTimeout) // if no direct connection succeeds, the next dial can use the same relay at once
			_ = n.host.Network().ClosePeer(s.ID)
		}
	}
}

// probeTimeout is the time that a connection has to answer when another one is known to work.
const probeTimeout = 3 * time.Second

// closeDead closes the connections that do not answer, after a connection to the same peer
// has proved to work. It returns at once.
//
// A connection can die without notice: when a laptop moves to another network, or when
// `pinfold join` has dialed several addresses and exits. go-libp2p v0.55.0 needs 30 seconds to find that
// out. Until then, it prefers the connection with the most streams, which is often the dead one.
func (n *Network) closeDead(ctx context.Context, working network.Conn) {
	p := working.RemotePeer()
	if working.Stat().Limited || n.gater.Status(p) == unknownPeer && !n.deps.Authority().IsAdmitted(p, n.cfg.Clock()) {
		return
	}

	for _, c := range n.host.Network().ConnsToPeer(p) {
		if c.ID() == working.ID() {
			continue
		}
		n.spawn(func() {
			if isSilent(ctx, c) && !working.IsClosed() {
				n.log.Debug("closed a connection that does not answer", "peer", p, "addr", c.RemoteMultiaddr())
				_ = c.Close()
				n.queueExchange(p) // an exchange may have got lost on the connection
			}
		})
	}
}

// isSilent reports whether nothing comes back over a connection. A refusal counts as an answer.
func isSilent(ctx context.Context, c network.Conn) bool {
	return errors.Is(probe(ctx, c, ping.ID), context.DeadlineExceeded)
}

// probe returns nil if the peer at the end of a connection offers a protocol, and
// context.DeadlineExceeded if it does not answer in time.
func probe(ctx context.Context, c network.Conn, offered protocol.ID) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	s, err := c.NewStream(ctx)
	if err == nil {
		defer func() { _ = s.Reset() }()
		defer context.AfterFunc(ctx, func() { _ = s.Reset() })()
		err = multistream.SelectProtoOrFail(offered, s)
	}
	return cmp.Or(ctx.Err(), err)
}

// disconnectStrangers closes connections to unknown peers that have been open for too
// long.
func (n *Network) disconnectStrangers(now time.Time) {
	n.gater.joining.Range(func(key, _ any) bool {
		p := key.(peer.ID)
		if n.deps.Authority().IsMember(p) || n.host.Network().Connectedness(p) == network.NotConnected {
			n.gater.joining.Delete(p) // the peer sends its member record again when it connects
		}
		return true
	})

	conns := n.host.Network().Conns()
	relays := map[peer.ID]bool{}
	for _, c := range conns {
		relays[relayOf(c.RemoteMultiaddr())] = true
	}

	for _, c := range conns {
		p := c.RemotePeer()
		limit := visitTime
		if c.Stat().Direction == network.DirOutbound {
			limit = dialedTime
		}
		isRelay := (relays[p] || n.isRelay(p)) && !n.deps.Authority().EverMember(p)
		if n.gater.Status(p) == unknownPeer && !n.gater.HasLink(p) && !isRelay && now.Sub(c.Stat().Opened) > limit {
			n.log.Debug("disconnected a peer that is not a member", "peer", p)
			_ = n.host.Network().ClosePeer(p)
		}
	}
}

// describeDialError returns the reason for a failed dial in one line.
func describeDialError(err error) string {
	const maxListed = 3 // addresses in the result
	d, isDial := errors.AsType[*swarm.DialError](err)
	if !isDial || len(d.DialErrors) == 0 {
		return strings.Join(strings.Fields(pinset.Message(err)), " ")
	}

	// Members also publish loopback addresses, which lead back to this peer.
	others := slices.DeleteFunc(slices.Clone(d.DialErrors), func(t swarm.TransportError) bool { return errors.Is(t.Cause, swarm.ErrDialToSelf) })
	if len(others) == 0 {
		return "this member has no address that other computers can reach: check its network connection"
	}

	var tried []string
	for _, t := range others[:min(len(others), maxListed)] {
		tried = append(tried, fmt.Sprintf("%s (%s)", plainAddress(t.Address), plainDialCause(t.Cause)))
	}

	if more := len(others) + d.Skipped - len(tried); more > 0 {
		tried = append(tried, fmt.Sprintf("and %d more", more))
	}
	return "not reached at " + strings.Join(tried, ", ")
}

// plainAddress returns an address as people write it, such as "192.0.2.7:9096".
func plainAddress(a ma.Multiaddr) string {
	switch {
	case isRelayed(a):
		return "a relay"
	case len(a) < 2:
		return a.String()
	}
	return net.JoinHostPort(a[0].Value(), a[1].Value())
}

// plainDialCause says why the dial of one address has failed. It looks at the text, because each
// transport and each operating system has its own types of errors.
func plainDialCause(err error) string {
	_, isDNS := errors.AsType[*net.DNSError](err)
	switch text := err.Error(); {
	case errors.Is(err, swarm.ErrGaterDisallowedConnection):
		return "not dialed, because network.bootstrap is empty and network.relays does not name it"
	case isDNS:
		return "its name is not known"
	case strings.Contains(text, "refused"):
		return "nothing listens there"
	case strings.Contains(text, "peer id mismatch"):
		return "another computer answers there"
	case strings.Contains(text, "unreachable"), strings.Contains(text, "no route"):
		return "no route leads there"
	}
	return "no answer"
}

// connected returns the connected peers that are members or are joining, in random order.
func (n *Network) connected() []peer.ID {
	var out []peer.ID
	for _, p := range n.host.Network().Peers() {
		if n.host.Network().Connectedness(p) == network.Connected && n.gater.Status(p) != unknownPeer {
			out = append(out, p)
		}
	}
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out
}

// relays returns at most num relays: connected public members and the relays in the
// configuration. If there are none, it returns public IPFS nodes. A peer that expects strangers
// leaves out the members, because they refuse strangers; reserveAtMembers still uses them.
func (n *Network) relays(ctx context.Context, num int) []peer.AddrInfo {
	if !n.hasHost.Load() {
		return nil // libp2p calls this function for the first time before New has stored the host
	}
	var out []peer.AddrInfo
	for _, c := range n.publicMembers() {
		if n.visited.Load() == 0 || n.public == nil {
			out = append(out, peer.AddrInfo{ID: c.RemotePeer(), Addrs: n.addrsOf(c.RemotePeer())})
		}
	}

	for _, p := range n.cfg.Relays {
		dial, cancel := context.WithTimeout(ctx, wire.Timeout)
		if n.host.Connect(dial, p) == nil {
			out = append(out, p)
		}
		cancel()
	}

	if len(out) == 0 && n.public != nil {
		var err error
		if out, err = n.public.relays(ctx); err != nil { // no retry is needed, because libp2p soon calls relays again
			n.log.Debug("cannot find a relay", "err", err)
		}
	}
	return out[:min(num, len(out))]
}

// Cut simulates a network partition. It closes the connections to the given peers and
// refuses new ones until Heal is called.
func (n *Network) Cut(ids ...peer.ID) {
	for _, p := range ids {
		_ = n.gater.BlockPeer(p) // cannot fail, because the gater does not save the list of blocked peers
		_ = n.host.Network().ClosePeer(p)
	}
}

// Heal ends the simulated network partition and dials the peers at once.
func (n *Network) Heal() {
	for _, p := range n.gater.ListBlockedPeers() {
		_ = n.gater.UnblockPeer(p)
	}
	n.peers.retryWithin(0)
}

// mdnsService returns the name of an mDNS service. It is a hash, so that it does not reveal the subject.
func mdnsService(subject string) string {
	sum := sha256.Sum256([]byte("pinfold/mdns/1\x00" + subject))
	return "_pf-" + hex.EncodeToString(sum[:5]) + "._udp"
}

// runMDNS announces a host on the local network, and reports the others of the same service, until ctx ends.
func runMDNS(ctx context.Context, cfg Config, h host.Host, service string, found func(peer.AddrInfo)) {
	if !cfg.MDNS {
		return
	}

	s := mdns.NewMdnsService(h, service, peerFoundFunc(func(p peer.AddrInfo) {
		if ctx.Err() == nil {
			found(p)
		}
	}))
	if err := s.Start(); err != nil {
		cfg.Log.Warn("cannot look for members on the local network", "err", err)
		return
	}
	defer s.Close()
	<-ctx.Done()
}

// foundAt makes this peer dial a present or absent member soon, also at the given addresses. It ignores strangers.
func (n *Network) foundAt(p peer.AddrInfo) {
	switch {
	case p.ID == n.ID():
	case n.gater.Status(p.ID) == memberPeer:
		n.host.Peerstore().AddAddrs(p.ID, p.Addrs, peerstore.TempAddrTTL)
		n.peers.update(p.ID, func(info *peerInfo) { info.nextDial = time.Time{} })
	case n.deps.Authority().MayReturn(p.ID):
		n.host.Peerstore().AddAddrs(p.ID, p.Addrs, peerstore.TempAddrTTL)
		n.enqueue(&n.absentDials, p.ID)
	}
}

type peerFoundFunc func(peer.AddrInfo)

func (f peerFoundFunc) HandlePeerFound(p peer.AddrInfo) { f(p) }
