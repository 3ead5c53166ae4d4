package gossip

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/metrics"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/host/autorelay"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/p2p/net/connmgr"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	tls "github.com/libp2p/go-libp2p/p2p/security/tls"
	quic "github.com/libp2p/go-libp2p/p2p/transport/quic"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	"github.com/libp2p/go-libp2p/p2p/transport/websocket"
	"github.com/libp2p/go-libp2p/x/rate"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/network/portmap"
	"github.com/pinfold/pinfold/internal/network/publicaddr"
)

func newHost(cfg Config, gater *gater, traffic metrics.Reporter, relays relaySource, r *natInfo) (host.Host, error) {
	conns, err := connmgr.NewConnManager(400, 600)
	if err != nil {
		return nil, fmt.Errorf("create connection manager: %w", err)
	}

	opts := []libp2p.Option{
		libp2p.Identity(cfg.Key.Private()),
		libp2p.ListenAddrs(cfg.Listen...),
		libp2p.ConnectionGater(gater),
		libp2p.ConnectionManager(conns),
		libp2p.AddrsFactory(func(found []ma.Multiaddr) []ma.Multiaddr { return slices.Concat(cfg.Announce, dialableAddrs(found)) }),
		libp2p.SwarmOpts(swarm.WithDialRanker(preferMembers(gater))),
		libp2p.BandwidthReporter(traffic),
		libp2p.UserAgent("pinfold"),
		p2pmetrics.Off,
		// Turn off the black hole detector of go-libp2p v0.55.0. After a long network partition, it would refuse
		// to dial.
		libp2p.UDPBlackHoleSuccessCounter(nil),
		libp2p.IPv6BlackHoleSuccessCounter(nil),
	}
	if cfg.PortMap {
		opts = append(opts, libp2p.NATManager(func(w network.Network) basichost.NATManager {
			r.ports = portmap.New(w)
			return r.ports
		}))
	}

	opts = append(opts, transportOptions()...)
	opts = append(opts, relayOptions(cfg, relays, r)...)
	h, err := cfg.NewHost(opts...)
	if err != nil {
		return nil, fmt.Errorf("create host: %w", err)
	}

	// Without public nodes, there may be nobody to test an open port. So believe the user.
	if slices.ContainsFunc(cfg.Announce, publicaddr.Is) {
		if err := assumeReachability(h, network.ReachabilityPublic); err != nil {
			return nil, errors.Join(err, h.Close())
		}
	}
	return h, nil
}

// dialableAddrs removes WebTransport and WebRTC addresses, which pinfold does not use.
func dialableAddrs(addrs []ma.Multiaddr) []ma.Multiaddr {
	return slices.DeleteFunc(slices.Clone(addrs), func(a ma.Multiaddr) bool {
		return slices.ContainsFunc(a, func(c ma.Component) bool {
			return c.Code() == ma.P_WEBTRANSPORT || c.Code() == ma.P_WEBRTC_DIRECT
		})
	})
}

// assumeReachability sets what go-libp2p v0.55.0 believes until other nodes have tested it, which takes at
// least 17 seconds. A private host looks for relays, and a public host announces itself as one.
func assumeReachability(h host.Host, r network.Reachability) error {
	reachability, err := h.EventBus().Emitter(new(event.EvtLocalReachabilityChanged), eventbus.Stateful)
	if err != nil {
		return err
	}
	return errors.Join(reachability.Emit(event.EvtLocalReachabilityChanged{Reachability: r}), reachability.Close())
}

// transportOptions returns the libp2p transports. Connections must also work if the clock
// of a peer is wrong. The TLS of go-libp2p v0.55.0 would refuse a peer whose clock is ahead, so the peers
// use Noise for TCP, and a certificate that is always valid for QUIC.
func transportOptions() []libp2p.Option {
	return []libp2p.Option{
		libp2p.Transport(tcp.NewTCPTransport), libp2p.Transport(websocket.New), libp2p.Security(noise.ID, noise.New),
		libp2p.Transport(quic.NewTransport, quic.WithTLSIdentityOption(tls.WithCertTemplate(alwaysValid()))),
	}
}

func alwaysValid() *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{SerialNumber: "1"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
}

const (
	maxConnsPerIP   = 128 // go-libp2p v0.55.0 allows only 8 connections from one IP address, which a whole school may share
	newConnsPerIP   = 10  // maximum number of new connections per second with the same IP address, after the first maxConnsPerIP
	maxSyncStreams  = 8   // sync requests from one peer at the same time; each answer can need several MiB of memory
	maxProxyStreams = 256 // connections from one peer to the IPFS proxy; a peer that uses this cluster as its IPFS node needs many
)

func newLibp2pHost(opts ...libp2p.Option) (host.Host, error) { return newLimitedHost(false, opts...) }

func newLimitedHost(onlyRelays bool, opts ...libp2p.Option) (host.Host, error) {
	scaled := rcmgr.DefaultLimits
	for _, limit := range []*rcmgr.BaseLimit{&scaled.SystemBaseLimit, &scaled.TransientBaseLimit} {
		limit.ConnsInbound = 3 * maxConnsPerIP
		limit.Conns = 4 * maxConnsPerIP
	}

	libp2p.SetDefaultServiceLimits(&scaled)
	allowCircuits(&scaled, onlyRelays)
	for protocol, streams := range map[protocol.ID]int{syncProtocol: maxSyncStreams, rpcProtocol: maxProxyStreams} {
		limit := rcmgr.BaseLimit{StreamsInbound: streams, StreamsOutbound: streams, Streams: 2 * streams, Memory: 64 << 20}
		scaled.AddProtocolPeerLimit(protocol, limit, rcmgr.BaseLimitIncrease{})
	}

	const ipv4, ipv6 = 32, 48 // length of the prefix that counts as one IP address; in IPv6, a single customer can have a whole /48 network
	perSecond := rate.Limit{RPS: newConnsPerIP, Burst: maxConnsPerIP}
	limits, err := rcmgr.NewResourceManager(rcmgr.NewFixedLimiter(scaled.AutoScale()), rcmgr.WithMetricsDisabled(),
		rcmgr.WithLimitPerSubnet(
			[]rcmgr.ConnLimitPerSubnet{{PrefixLength: ipv4, ConnCount: maxConnsPerIP}},
			[]rcmgr.ConnLimitPerSubnet{{PrefixLength: ipv6, ConnCount: maxConnsPerIP}},
		),
		rcmgr.WithConnRateLimiters(&rate.Limiter{SubnetRateLimiter: rate.SubnetLimiter{
			IPv4SubnetLimits: []rate.SubnetLimit{{PrefixLength: ipv4, Limit: perSecond}},
			IPv6SubnetLimits: []rate.SubnetLimit{{PrefixLength: ipv6, Limit: perSecond}},
			GracePeriod:      time.Minute,
		}}))
	if err != nil {
		return nil, fmt.Errorf("create resource manager: %w", err)
	}

	h, err := libp2p.New(append(opts, libp2p.ResourceManager(limits))...)
	if err != nil {
		return nil, errors.Join(err, limits.Close())
	}
	if err := assumeReachability(h, network.ReachabilityPrivate); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return h, nil
}

// relaySource is a function that returns up to n peers that this peer can use as relays.
type relaySource func(ctx context.Context, n int) []peer.AddrInfo

func relayOptions(cfg Config, relays relaySource, r *natInfo) []libp2p.Option {
	if !cfg.Relay {
		return []libp2p.Option{libp2p.DisableRelay()}
	}
	source := func(ctx context.Context, num int) <-chan peer.AddrInfo {
		found := relays(ctx, num)
		out := make(chan peer.AddrInfo, len(found))
		for _, p := range found {
			out <- p
		}
		close(out)
		return out
	}

	return []libp2p.Option{
		libp2p.EnableRelay(),
		libp2p.EnableAutoRelayWithPeerSource(source, autorelay.WithMinCandidates(1), autorelay.WithNumRelays(2),
			autorelay.WithBootDelay(0), autorelay.WithMinInterval(5*time.Second), autorelay.WithBackoff(2*time.Minute)),
		libp2p.EnableNATService(),
		libp2p.EnableHolePunching(holepunch.WithTracer(r)),
	}
}

// Traffic returns how many bytes this peer has received and sent since it was started.
func (n *Network) Traffic() (in, out uint64) { return n.traffic.in.Load(), n.traffic.out.Load() }

// trafficCounter replaces the counter of go-libp2p v0.55.0, which starts a goroutine that never ends.
type trafficCounter struct {
	metrics.Reporter
	in, out atomic.Uint64

	mu        sync.Mutex
	protocols map[protocol.ID]*protocolTraffic
}

func (t *trafficCounter) LogSentMessage(n int64) { t.out.Add(uint64(n)) }
func (t *trafficCounter) LogRecvMessage(n int64) { t.in.Add(uint64(n)) }
