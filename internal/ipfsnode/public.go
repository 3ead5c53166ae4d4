package ipfsnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/boxo/peering"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/namespace"
	"github.com/libp2p/go-libp2p"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p-kad-dht/amino"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/host/autorelay"
	"github.com/libp2p/go-libp2p/p2p/net/connmgr"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
)

func (c Config) usesPublicNetwork() bool { return c.Nodes != nil }

// publicOptions lets strangers reach the node through public relays if a router blocks
// incoming connections.
func (s *swarm) publicOptions() []libp2p.Option {
	return []libp2p.Option{
		libp2p.EnableRelay(), libp2p.EnableHolePunching(), libp2p.EnableNATService(),
		libp2p.EnableAutoRelayWithPeerSource(s.relays, autorelay.WithMinCandidates(1), autorelay.WithNumRelays(2),
			autorelay.WithBootDelay(0), autorelay.WithMinInterval(10*time.Second), autorelay.WithBackoff(2*time.Minute)),
	}
}

// relays returns connected peers that can relay connections from strangers to this node.
// It returns none if the node serves only members, because strangers then have no reason
// to connect.
func (s *swarm) relays(ctx context.Context, num int) <-chan peer.AddrInfo {
	out := make(chan peer.AddrInfo, num)
	defer close(out)
	select {
	case <-s.started:
	default:
		return out // libp2p calls this function for the first time before it has created the host
	}

	if !s.cfg.Public() {
		return out
	}
	for _, p := range s.host.Network().Peers() {
		if offers, _ := s.host.Peerstore().SupportsProtocols(p, proto.ProtoIDv2Hop); len(offers) > 0 && len(out) < num {
			out <- s.host.Peerstore().PeerInfo(p)
		}
	}
	return out
}

// newDHT starts a DHT client with the same options as Kubo. It becomes a DHT server when
// other nodes can reach it. The caller must end ctx before it closes the DHT.
func newDHT(ctx context.Context, h host.Host, cfg Config) (*dht.IpfsDHT, error) {
	// go-libp2p-kad-dht v0.43.1 would dial its bootstrap nodes one after the other. So connect here, and give
	// it none.
	connect := func() []peer.AddrInfo {
		stop, err := cfg.Nodes.Connect(ctx, h, publicnodes.Entries)
		stop()
		if err != nil { // the DHT tries again while its routing table is empty
			cfg.Log.Debug("cannot enter the public IPFS network", "err", err)
		}
		return nil
	}

	concurrency := amino.DefaultConcurrency
	if cfg.FewConnections {
		concurrency = 3
	}

	d, err := dht.New(h, dht.Mode(dht.ModeAuto), dht.BootstrapPeersFunc(connect), dht.Concurrency(concurrency),
		dht.Datastore(namespace.Wrap(cfg.Records, ds.NewKey("dht"))), dht.RoutingTablePersistence(0), // only Config.Nodes decides whom the node calls
		dht.QueryFilter(dht.PublicQueryFilter), dht.RoutingTableFilter(dht.PublicRoutingTableFilter),
		dht.RoutingTablePeerDiversityFilter(dht.NewRTPeerDiversityFilter(h, amino.DefaultMaxPeersPerIPGroupPerCpl, amino.DefaultMaxPeersPerIPGroup)),
		dht.AddressFilter(func(addrs []ma.Multiaddr) []ma.Multiaddr { return ma.FilterAddrs(addrs, publicaddr.Is) }))
	if err != nil {
		return nil, fmt.Errorf("start the client of the public DHT: %w", err)
	}
	return d, d.Bootstrap(context.Background())
}

// newConnManager returns what closes spare connections. A hard limit would stop all searches.
func newConnManager(cfg Config) (*connmgr.BasicConnMgr, error) {
	if cfg.FewConnections {
		return connmgr.NewConnManager(10, 20, connmgr.WithGracePeriod(5*time.Second))
	}
	return connmgr.NewConnManager(32, 96, connmgr.WithGracePeriod(time.Minute))
}

// LacksNetwork reports whether the node is set to use the public IPFS network, but reaches neither a
// delegated router nor a node of the DHT, except members.
func (n *Node) LacksNetwork(_ context.Context, isMember func(peer.ID) bool) bool {
	s := n.swarm
	if s.dht == nil || slices.ContainsFunc(s.routers, (*delegatedClient).isReachable) {
		return false
	}

	return !slices.ContainsFunc(s.dht.RoutingTable().ListPeers(), func(id peer.ID) bool {
		return s.host.Network().Connectedness(id) == network.Connected && !isMember(id)
	})
}

// namedTag marks a node that was passed to Connect, such as the origin of a pin, while it is connected.
const namedTag = "named"

// isAlwaysAsked reports whether bitswap asks a connected node for each block. It asks other strangers
// only if a router names them, or if they have sent blocks before.
func (s *swarm) isAlwaysAsked(id peer.ID) bool {
	if info := s.host.ConnManager().GetTagInfo(id); info != nil && info.Tags[namedTag] > 0 {
		return true
	}
	return s.cfg.Allowed(id) || s.dht != nil && s.dht.RoutingTable().Size() == 0
}

// askedConns is a connection manager that reports some nodes as protected, so that
// bitswap asks them for each block.
type askedConns struct {
	*connmgr.BasicConnMgr
	isAsked func(peer.ID) bool
}

func (m askedConns) IsProtected(p peer.ID, tag string) bool {
	return tag == peering.ConnmgrTag && m.isAsked(p) || m.BasicConnMgr.IsProtected(p, tag)
}
