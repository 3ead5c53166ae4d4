package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// Network connects this peer to the other members of a cluster. It is safe for concurrent
// use.
type Network struct {
	refusedSnapshots refusedSnapshots
	outsiders        outsiders

	cfg  Config
	deps Deps
	log  *slog.Logger

	host     host.Host
	hasHost  atomic.Bool
	traffic  trafficCounter
	relayed  atomic.Uint64 // bytes that this peer has relayed for other members
	gater    *gater
	peers    *peerTable
	public   *publicNetwork // nil if this peer does not use the public IPFS network
	outbox   outbox
	inbox    inbox
	arrivals arrivals
	packer   *wire.Packer

	asks sync.Map // maps each member to a channel that limits how many requests this peer sends to it at a time

	exchanges, transfers queue
	absentDials          queue
	failedTransfers      atomic.Int64 // number of transfers that have failed since the last successful one

	visited atomic.Int32 // number of protocols that strangers can use; see ServeVisits

	nextStewardDial time.Time // when an evicted peer dials the steward again; only maintain uses it

	askedAddresses  atomic.Bool // true if a member has sent the addresses of all members
	heartbeatSoon   chan struct{}
	installSnapshot sync.Mutex
	inviteEnded     atomic.Pointer[health.Finding] // set when a member refuses this peer's invite for good
	admitting       sync.Mutex

	mu        sync.Mutex
	runCtx    context.Context
	wanted    map[peer.ID][]cid.Cid          // heads to fetch from each peer
	refusals  map[peer.ID]identity.Exclusion // members that have said that this peer was evicted or dropped, and have not talked to it since
	offenders map[peer.ID]health.Finding     // members that have sent invalid data
	closed    bool
	tunnels   map[peer.ID]net.Listener // local ports that pinfold forwards to the IPFS nodes of members

	nat      natInfo
	internet struct { // cached result of hasInternet, and the time until which it is valid
		sync.Mutex
		online bool
		until  time.Time
	}

	background sync.WaitGroup
}

// New creates the libp2p host and starts to listen. The Network connects to other peers
// only when Run is called.
func New(cfg Config, deps Deps) (*Network, error) {
	cfg = cfg.withDefaults()
	if cfg.Stewards == nil {
		cfg.Stewards = identity.NewStewards(cfg.Founding)
	}

	packer, err := wire.NewPacker()
	if err != nil {
		return nil, err
	}

	n := &Network{
		cfg: cfg, deps: deps, log: cfg.Log.With("component", "gossip"),
		peers: newPeerTable(cfg.Founding), packer: packer,
		outbox: outbox{wake: make(chan struct{}, 1)}, inbox: inbox{wake: make(chan struct{}, 1)},
		heartbeatSoon: make(chan struct{}, 1),
		wanted:        make(map[peer.ID][]cid.Cid), refusals: make(map[peer.ID]identity.Exclusion), offenders: make(map[peer.ID]health.Finding),
		tunnels: make(map[peer.ID]net.Listener),
	}

	n.exchanges, n.transfers = newQueue(maxExchanges, n.exchangeAndJoin), newQueue(1, n.fetchWanted)
	n.absentDials = newQueue(maxDials, n.reachAbsent)
	n.public = newPublicNetwork(cfg.Public)

	n.gater = newGater(deps.Authority, cfg.Bootstrap)
	n.gater.clock = n.cfg.Clock
	n.gater.limitRelays(cfg)
	hintRelays(cfg.Public, cfg.Bootstrap)
	if n.host, err = newHost(cfg, n.gater, &n.traffic, n.relays, &n.nat); err != nil {
		return nil, err
	}

	answerRelays(n.host, n.cfg.RelaySecrets)
	n.hasHost.Store(true)
	for _, p := range cfg.Bootstrap {
		n.host.Peerstore().AddAddrs(p.ID, p.Addrs, peerstore.PermanentAddrTTL)
	}
	return n, nil
}

// ID returns this peer's ID.
func (n *Network) ID() peer.ID { return n.cfg.Key.ID() }

// Addrs returns the addresses at which other peers can probably reach this peer.
func (n *Network) Addrs() []ma.Multiaddr { return n.host.Addrs() }

// InviteAddrs returns this peer's addresses for an invite. If this computer is online, it
// waits up to ten seconds for an address that works from anywhere on the Internet.
func (n *Network) InviteAddrs(ctx context.Context) []ma.Multiaddr {
	if h, ok := n.host.(interface{ Reachability() network.Reachability }); ok && (len(n.cfg.Relays) > 0 || n.public != nil && n.hasInternet()) {
		waitFor(ctx, waitTime, func() bool {
			return h.Reachability() == network.ReachabilityPublic || slices.ContainsFunc(n.Addrs(), isRelayed)
		})
	}
	return n.possibleAddrs()
}

// possibleAddrs returns Addrs, and the public addresses of this computer that nobody has tested.
func (n *Network) possibleAddrs() []ma.Multiaddr {
	addrs := n.Addrs()
	own, err := n.host.Network().InterfaceListenAddresses()
	if err != nil {
		n.log.Warn("cannot list the addresses of this computer", "err", err)
	}

	for _, a := range own { // go-libp2p v0.55.0 leaves out public addresses while it has a relay and assumes that this peer is unreachable
		if publicaddr.Is(a) && !slices.ContainsFunc(addrs, a.Equal) {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// Listening returns the addresses on which this peer listens.
func (n *Network) Listening() []ma.Multiaddr { return n.host.Network().ListenAddresses() }

// Close closes the libp2p host. It is only for a Network whose Run was never called,
// because Run closes the host itself.
func (n *Network) Close() error {
	n.mu.Lock()
	closed := n.closed
	n.closed = true
	for _, l := range n.tunnels {
		_ = l.Close()
	}
	n.mu.Unlock()
	if closed {
		return nil
	}
	return n.host.Close()
}

// Run connects to the other members and exchanges changes with them until ctx ends. It
// then closes the host.
func (n *Network) Run(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		err = errors.Join(err, n.Close())
		n.background.Wait()
	}()

	n.mu.Lock()
	n.runCtx = ctx
	n.mu.Unlock()
	events, err := n.host.EventBus().Subscribe([]any{new(event.EvtPeerIdentificationCompleted), new(event.EvtPeerConnectednessChanged)})
	if err != nil {
		return fmt.Errorf("subscribe to connection events: %w", err)
	}
	defer events.Close()

	n.serve(ctx)
	defer n.serveNode().Close()
	topic, leave, err := n.joinTopic(ctx)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	defer leave()

	var loops sync.WaitGroup
	loops.Go(func() { runMDNS(ctx, n.cfg, n.host, mdnsService(string(n.cfg.Founding.ID())), n.foundAt) })
	if n.cfg.Secret != nil {
		loops.Go(func() { runMDNS(ctx, n.cfg, n.host, secretService(n.cfg.Secret), n.foundAt) })
	}
	loops.Go(func() { n.publish(ctx, topic) })
	loops.Go(func() { n.restoreSubscriptions(ctx, topic) })
	loops.Go(func() { n.awaitSubscriptions(ctx, topic) })
	loops.Go(func() { n.watchConnections(ctx, events) })
	for _, loop := range []func(context.Context){n.processInbox, n.maintain, n.findMembers, n.watchHosts, n.publishForSecret, n.reserveAtMembers, n.relayForMembers} {
		loops.Go(func() { loop(ctx) })
	}

	loops.Wait()
	return nil
}

// spawn runs f in a goroutine. Run waits for it before it returns.
func (n *Network) spawn(f func()) {
	if n.begin() {
		go func() {
			defer n.background.Done()
			f()
		}()
	}
}

// begin adds one to the number of goroutines that Run waits for. It returns false if the
// Network is closed.
func (n *Network) begin() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.background.Add(1)
	}
	return !n.closed
}

func (n *Network) serve(ctx context.Context) {
	for proto, handle := range map[protocol.ID]func(context.Context, wire.TimedStream) error{
		syncProtocol: n.serveSync, joinProtocol: n.serveJoin, askProtocol: n.serveAsk, secretProtocol: n.serveSecret,
	} {
		n.host.SetStreamHandler(proto, func(s network.Stream) {
			if !n.begin() {
				_ = s.Reset()
				return
			}
			defer n.background.Done()

			stop := context.AfterFunc(ctx, func() { _ = s.Reset() })
			defer stop()
			err := handle(ctx, wire.TimedStream{Stream: s})
			if err == nil {
				err = s.Close()
			}
			if err != nil { // only after an error, because a reset discards data that is still on its way
				_ = s.Reset()
				n.blame(s.Conn().RemotePeer(), err)
				n.log.Debug("cannot answer a request", "protocol", proto, "peer", s.Conn().RemotePeer(), "err", err)
			}
		})
	}
}

// watchConnections starts an exchange with each member that connects.
func (n *Network) watchConnections(ctx context.Context, events event.Subscription) {
	for {
		select {
		case <-ctx.Done():
			return
		case e, ok := <-events.Out():
			if !ok {
				return
			}
			switch e := e.(type) {
			case event.EvtPeerIdentificationCompleted:
				n.nat.observe(e.Conn, e.ObservedAddr)
				n.closeDead(ctx, e.Conn)
				if n.gater.Status(e.Peer) == memberPeer {
					n.queueExchange(e.Peer)
				}
			case event.EvtPeerConnectednessChanged:
				switch {
				case n.gater.Status(e.Peer) != memberPeer:
				case e.Connectedness == network.Connected:
					n.arrivals.onConnection()
					n.peers.dialed(e.Peer, nil)
					n.peers.retryWithin(3 * time.Second) // the other members may be reachable again, too
				case e.Connectedness == network.NotConnected:
					n.arrivals.onConnection()
					n.peers.onDisconnect(e.Peer)
				}
			}
		}
	}
}

func (n *Network) maintain(ctx context.Context) {
	now := time.Now()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	lastExchange := now
	interval := jitter(exchangeInterval)
	nextDirect := now.Add(directInterval)
	for {
		n.dialMembers(ctx)
		select {
		case <-ctx.Done():
			return
		case now = <-tick.C:
		}

		n.disconnectStrangers(now)
		pause := interval
		if failed := n.failedTransfers.Load(); failed > 0 { // try another member after 2 seconds, and double this time after each further failure
			pause = wait.Backoff{First: time.Second, Max: interval}.After(int(failed))
		}
		if now.Sub(lastExchange) > pause {
			lastExchange = now
			interval = jitter(n.scaled(exchangeInterval))
			if connected := n.connected(); len(connected) > 0 {
				n.queueExchange(connected[0])
			}
		}
		if now.After(nextDirect) {
			nextDirect = now.Add(directInterval)
			n.closeRelayed()
		}
	}
}
