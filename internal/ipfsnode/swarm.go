package ipfsnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/boxo/bitswap"
	"github.com/ipfs/boxo/bitswap/client"
	"github.com/ipfs/boxo/blockservice"
	"github.com/ipfs/boxo/blockstore"
	"github.com/ipfs/boxo/peering"
	"github.com/ipfs/boxo/verifcid"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/metrics"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/routing"
	"github.com/libp2p/go-libp2p/p2p/net/conngater"
	p2pswarm "github.com/libp2p/go-libp2p/p2p/net/swarm"
	noisesec "github.com/libp2p/go-libp2p/p2p/security/noise"
	quic "github.com/libp2p/go-libp2p/p2p/transport/quic"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	"github.com/libp2p/go-libp2p/p2p/transport/websocket"
	ma "github.com/multiformats/go-multiaddr"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/network/portmap"
	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/pinset"
)

// swarm is the node's libp2p host with bitswap.
type swarm struct {
	cfg       Config
	key       crypto.PrivKey
	host      host.Host
	gater     *conngater.BasicConnectionGater // blocks the connections that Cut lists
	bitswap   *bitswap.Bitswap
	send      *rate.Limiter
	strangers *strangerServer
	searches  *searches
	fetcher   *fetcher
	peering   *peering.PeeringService // keeps the node connected to the IPFS nodes of members
	dag       blockDAG
	bandwidth *metrics.BandwidthCounter
	dht       *dht.IpfsDHT       // nil if the node does not use the public network
	routers   []*delegatedClient // nil if dht is nil
	http      *httpProviders     // nil if dht is nil
	stopDials context.CancelFunc // ends the dials of the DHT; nil if dht is nil
	started   chan struct{}      // closed when host is set
}

func newSwarm(cfg Config, key crypto.PrivKey, st *store.Store) (*swarm, error) {
	cut, err := conngater.NewBasicConnectionGater(nil)
	if err != nil {
		return nil, err
	}

	s := &swarm{cfg: cfg, key: key, gater: cut, searches: newSearches(cfg), send: newLimiter(cfg.SendRate), bandwidth: metrics.NewBandwidthCounter(), started: make(chan struct{})}
	if s.host, err = s.newHost(); err != nil {
		return nil, err
	}

	close(s.started)
	var providers routing.ContentDiscovery // stays nil without the public network; an interface that contains a nil pointer would not be nil
	if cfg.usesPublicNetwork() {
		var dials context.Context
		dials, s.stopDials = context.WithCancel(context.Background())
		if s.dht, err = newDHT(dials, s.host, cfg); err != nil {
			s.stopDials()
			return nil, errors.Join(err, s.host.Close())
		}
		s.routers = delegatedClients(cfg)
		providers = filteredRouter{withDelegated(s.dht, s.routers), s.searches}
	}

	exchange, err := s.newNetwork()
	if err != nil { // only with the public network
		s.stopDials()
		return nil, errors.Join(err, s.dht.Close(), s.host.Close())
	}

	s.strangers = newStrangerServer(cfg, filteredNetwork{exchange, s.searches}, limitedStore{st, s.send})
	s.bitswap = bitswap.New(context.Background(), s.strangers.network(), providers, limitedStore{st, s.send},
		bitswap.WithPeerBlockRequestFilter(func(p peer.ID, c cid.Cid) bool { return cfg.Allowed(p) || cfg.isOffered(st, c) }),
		bitswap.EngineBlockstoreWorkerCount(8), bitswap.EngineTaskWorkerCount(4), bitswap.TaskWorkerCount(4),
		bitswap.ProviderSearchDelay(time.Second),
		bitswap.WithClientOption(client.WithDontHaveTimeoutConfig(dontHaveTimeout())), bitswap.WithClientOption(client.BroadcastControlEnable(cfg.usesPublicNetwork())),
	)

	s.fetcher = newFetcher(s.bitswap, s.searches, cfg.FetchRate)
	s.dag = newBlockDAG(cfg, blockservice.New(st, s.fetcher))
	s.peering = peering.NewPeeringService(s.host)
	if err := s.peering.Start(); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// isOffered reports whether strangers may have a block.
func (cfg Config) isOffered(st blockstore.Blockstore, c cid.Cid) bool {
	if !cfg.Public() {
		return false
	}
	if cfg.Offers == nil {
		return true
	}
	ctx := context.Background() // bitswap gives its filter no context
	has, _ := st.Has(ctx, c)    // false after an error
	return has && cfg.Offers(ctx, c)
}

// dontHaveTimeout says how long bitswap waits for an answer before it assumes that a node
// does not have a block. The default of boxo v0.43.0 is too short for slow machines.
func dontHaveTimeout() *client.DontHaveTimeoutConfig {
	cfg := client.DefaultDontHaveTimeoutConfig()
	cfg.DontHaveTimeout = 30 * time.Second
	cfg.MinTimeout = 30 * time.Second
	cfg.MaxTimeout = 2 * time.Minute
	return cfg
}

func (s *swarm) newHost() (host.Host, error) {
	conns, err := newConnManager(s.cfg)
	if err != nil {
		return nil, err
	}

	opts := []libp2p.Option{
		libp2p.Identity(s.key), libp2p.UserAgent(s.cfg.Agent), libp2p.ListenAddrs(s.cfg.Listen...),
		libp2p.Transport(tcp.NewTCPTransport), libp2p.Security(noisesec.ID, noisesec.New),
		libp2p.Transport(quic.NewTransport), libp2p.Transport(websocket.New),
		libp2p.ConnectionManager(askedConns{conns, s.isAlwaysAsked}), libp2p.ConnectionGater(gater{s.gater, s.cfg}), libp2p.BandwidthReporter(s.bandwidth),
		p2pmetrics.Off, libp2p.SwarmOpts(p2pswarm.WithDialRanker(rankAddresses)),
	}
	if s.cfg.usesPublicNetwork() {
		opts = append(opts, s.publicOptions()...)
	} else {
		opts = append(opts, libp2p.DisableRelay(), libp2p.ForceReachabilityPublic()) // a private network needs no relays and no AutoNAT, which ForceReachabilityPublic turns off
	}
	if len(s.cfg.Listen) == 0 {
		opts = append(opts, libp2p.NoListenAddrs)
	}
	if s.cfg.PortMap {
		opts = append(opts, libp2p.NATManager(portmap.New))
	}
	return libp2p.New(opts...)
}

func rankAddresses(addrs []ma.Multiaddr) []network.AddrDelay {
	return publicaddr.PreferLocalTCP(p2pswarm.DefaultDialRanker(addrs))
}

func (s *swarm) close() error {
	s.peering.Stop()
	errs := []error{s.bitswap.Close()}
	s.strangers.close()
	if s.dht != nil {
		s.stopDials()
		errs = append(errs, s.dht.Close())
	}
	return errors.Join(append(errs, s.host.Close())...)
}

func (s *swarm) notifyNewBlock(ctx context.Context, b blocks.Block) {
	_ = s.bitswap.NotifyNewBlocks(ctx, b) // fails only while the node is closing
	if srv := s.strangers.running(); srv != nil {
		_ = srv.NotifyNewBlocks(ctx, b) // never fails
	}
}

// dropFormerMembers stops reconnecting to peers that Config.Allowed no longer accepts.
func (s *swarm) dropFormerMembers() {
	for _, info := range s.peering.ListPeers() {
		if !s.cfg.Allowed(info.ID) {
			s.peering.RemovePeer(info.ID)
		}
	}
	for _, id := range s.host.Network().Peers() {
		if !s.cfg.mayConnect(id) {
			_ = s.host.Network().ClosePeer(id) // the connections are closed even after an error
		}
	}
}

// checkHash returns an error if IPFS does not allow the hash function of the CID.
func checkHash(c cid.Cid) error {
	if err := verifcid.ValidateCid(verifcid.DefaultAllowlist, c); err != nil {
		return pinset.Invalid("cid %s: %w", c, err)
	}
	return nil
}

func (n *Node) Identity(context.Context) (pinset.NodeID, error) {
	h := n.swarm.host
	addrs, err := peer.AddrInfoToP2pAddrs(&peer.AddrInfo{ID: h.ID(), Addrs: h.Addrs()})
	if err != nil {
		return pinset.NodeID{}, fmt.Errorf("list addresses: %w", err)
	}
	id := pinset.NodeID{Peer: h.ID(), Agent: n.cfg.Agent}
	for _, a := range addrs {
		id.Addresses = append(id.Addresses, a.String())
	}
	return id, nil
}

func (n *Node) Sign(_ context.Context, data []byte) ([]byte, error) {
	sig, err := n.swarm.key.Sign(append([]byte("libp2p-key signed message:"), data...))
	if err != nil {
		return nil, fmt.Errorf("sign with the key of the IPFS node: %w", err)
	}
	return sig, nil
}

// Connect connects to the nodes with the given addresses. If Config.Allowed returns true
// for a node, this node also reconnects to it whenever the connection breaks. The error
// lists the nodes that could not be reached.
func (n *Node) Connect(ctx context.Context, addrs ...string) error {
	var parsed []ma.Multiaddr
	for _, a := range addrs {
		m, err := ma.NewMultiaddr(a)
		if err != nil {
			return pinset.Invalid("address %q: %w", a, err)
		}
		parsed = append(parsed, m)
	}

	infos, err := peer.AddrInfosFromP2pAddrs(parsed...)
	if err != nil {
		return pinset.Invalid("addresses %q: %w", addrs, err)
	}

	infos = slices.DeleteFunc(infos, func(i peer.AddrInfo) bool { return i.ID == n.swarm.host.ID() })
	errs := make([]error, len(infos))
	var wg sync.WaitGroup
	for i, info := range infos {
		ctx := ctx
		if n.cfg.Allowed(info.ID) {
			n.swarm.peering.AddPeer(info)
			ctx = network.WithForceDirectDial(ctx, "public relays do not forward blocks")
		}
		wg.Go(func() {
			if err := n.swarm.host.Connect(ctx, info); err != nil {
				errs[i] = pinset.Wrap(pinset.KindUnavailable, err, "connect to %s", info.ID)
				return
			}
			n.swarm.host.ConnManager().TagPeer(info.ID, namedTag, 1)
		})
	}

	wg.Wait()
	return errors.Join(errs...)
}

// Cut simulates a network partition. It blocks the connections to the given peers until
// Heal is called.
func (n *Node) Cut(peers ...peer.ID) {
	for _, p := range peers {
		_ = n.swarm.gater.BlockPeer(p) // cannot fail, because the gater has no datastore
		_ = n.swarm.host.Network().ClosePeer(p)
	}
}

// Heal ends the simulated network partition, and reconnects to the members at once.
func (n *Node) Heal() {
	blocked := n.swarm.gater.ListBlockedPeers()
	for _, p := range blocked {
		_ = n.swarm.gater.UnblockPeer(p)
	}
	for _, info := range n.swarm.peering.ListPeers() {
		if slices.Contains(blocked, info.ID) { // remove the peer and add it again, because it is then dialed at once
			n.swarm.peering.RemovePeer(info.ID)
			n.swarm.peering.AddPeer(info)
		}
	}
}

// Bandwidth returns the counters of the node's traffic. The caller must not change them.
func (n *Node) Bandwidth() metrics.Reporter { return n.swarm.bandwidth }

// SendLimits returns the limit of Config.SendRate, and the half of it that strangers can use, in
// bytes. Others that send data can wait for them, too, so that the limits hold for the sum.
func (n *Node) SendLimits() (all, strangers *rate.Limiter) {
	return n.swarm.send, n.swarm.strangers.limit
}

// Connections returns the node's libp2p connections. There can be several to the same
// peer.
func (n *Node) Connections() []network.Conn { return n.swarm.host.Network().Conns() }

// Peerstore returns the known addresses of other peers. The caller must not change it.
func (n *Node) Peerstore() peerstore.Peerstore { return n.swarm.host.Peerstore() }

// Exchanged returns the traffic with the peers that Config.Allowed accepts, and with
// others.
func (n *Node) Exchanged() (sum pinset.Exchange) {
	for id, traffic := range n.swarm.bandwidth.GetBandwidthByPeer() {
		in, out := uint64(traffic.TotalIn), uint64(traffic.TotalOut)
		if n.cfg.Allowed(id) {
			sum.FromMembers += in
			sum.ToMembers += out
		} else {
			sum.FromOthers += in
			sum.ToOthers += out
		}
	}
	if overHTTP := n.swarm.http; overHTTP != nil {
		sum.FromOthers += overHTTP.received.Load()
		sum.ToOthers += overHTTP.sent.Load()
	}
	return sum
}

// newLimiter returns a limit in bytes per second, where 0 means no limit. It allows bursts
// of at least 4 MiB.
func newLimiter(perSecond uint64) *rate.Limiter {
	if perSecond == 0 {
		return rate.NewLimiter(rate.Inf, 1<<30)
	}
	return rate.NewLimiter(rate.Limit(perSecond), int(max(4<<20, min(perSecond/4, 1<<30))))
}

func waitBytes(ctx context.Context, l *rate.Limiter, n int) error {
	for n > 0 {
		part := min(n, l.Burst())
		if err := l.WaitN(ctx, part); err != nil {
			return err
		}
		n -= part
	}
	return nil
}

// limitedStore limits the rate at which bitswap reads the blocks that it sends.
type limitedStore struct {
	blockstore.Blockstore
	limiter *rate.Limiter
}

func (s limitedStore) Get(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	b, err := s.Blockstore.Get(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := waitBytes(ctx, s.limiter, len(b.RawData())); err != nil {
		return nil, err
	}
	return b, nil
}
