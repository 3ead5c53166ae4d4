package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ipfs/boxo/bitswap/message"
	bitswapnet "github.com/ipfs/boxo/bitswap/network"
	"github.com/ipfs/boxo/bitswap/network/bsnet"
	"github.com/ipfs/boxo/bitswap/server"
	blocks "github.com/ipfs/go-block-format"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/control"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/p2p/net/connmgr"
	quic "github.com/libp2p/go-libp2p/p2p/transport/quic"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	"github.com/libp2p/go-msgio"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// These limits bound the memory that strangers can use.
const (
	maxClients      = 128       // connections
	maxStreams      = 256       // incoming streams of all clients
	maxWantsSize    = 256 << 10 // bytes of an incoming message, which is enough for 5,000 wanted blocks
	parallelWants   = 8         // incoming messages that are decoded and looked up at the same time
	hostMemoryBytes = 128 << 20 // buffers of libp2p
)

// How the server looks again for blocks that it did not find.
const (
	retryInterval = 5 * time.Second
	retryMisses   = 8 // misses after which a round goes on to the next client
)

// bitswapServer is a libp2p host that only answers bitswap requests. It is not in the DHT, and
// uses no relay.
type bitswapServer struct {
	host     host.Host
	network  bitswapnet.BitSwapNetwork
	server   *server.Server
	store    *Blockstore
	announce []ma.Multiaddr
	tasks    *wait.Tasks
	decoding chan struct{}
}

// newBitswapServer listens until close is called. It tells clients its own addresses, and those
// that others returns.
func newBitswapServer(cfg NodeConfig, store *Blockstore, others func() []ma.Multiaddr) (*bitswapServer, error) {
	h, err := newNodeHost(cfg, others)
	if err != nil {
		return nil, err
	}

	s := &bitswapServer{host: h, store: store, announce: cfg.Announce, tasks: wait.NewTasks(), decoding: make(chan struct{}, parallelWants)}
	protocols := []protocol.ID{bsnet.ProtocolBitswap, bsnet.ProtocolBitswapOneOne}
	s.network = bsnet.NewFromIpfsHost(h, bsnet.SupportedProtocols(slices.Clone(protocols)))
	s.server = server.New(s.tasks.Context(), s.network, store,
		server.EngineBlockstoreWorkerCount(parallelReads), server.EngineTaskWorkerCount(8), server.TaskWorkerCount(8))
	s.network.Start(s.server)
	for _, p := range protocols {
		h.SetStreamHandler(p, s.receive)
	}

	for _, a := range cfg.Listen { // go-libp2p v0.55.0 would be content with one of the addresses
		if err := h.Network().Listen(a); err != nil {
			s.close()
			return nil, fmt.Errorf("listen on %s: %w", a, err)
		}
	}

	s.tasks.Go(context.Background(), s.retryWants)
	return s, nil
}

func newNodeHost(cfg NodeConfig, others func() []ma.Multiaddr) (host.Host, error) {
	limits := rcmgr.PartialLimitConfig{
		System:      rcmgr.ResourceLimits{Conns: maxClients, ConnsInbound: maxClients, StreamsInbound: maxStreams, Memory: hostMemoryBytes},
		PeerDefault: rcmgr.ResourceLimits{StreamsInbound: 16},
	}.Build(rcmgr.DefaultLimits.Scale(1<<30, 2*maxClients))
	resources, err := rcmgr.NewResourceManager(rcmgr.NewFixedLimiter(limits), rcmgr.WithMetricsDisabled())
	if err != nil {
		return nil, err
	}

	conns, err := connmgr.NewConnManager(maxClients/2, maxClients*3/4)
	if err != nil {
		return nil, errors.Join(err, resources.Close())
	}

	return libp2p.New(
		libp2p.Identity(cfg.Key), libp2p.UserAgent(cfg.Agent), libp2p.NoListenAddrs,
		libp2p.Transport(tcp.NewTCPTransport, tcp.DisableReuseport()), libp2p.Transport(quic.NewTransport),
		libp2p.ResourceManager(resources), libp2p.ConnectionManager(conns), libp2p.ConnectionGater(neverDial{}),
		libp2p.AddrsFactory(func(found []ma.Multiaddr) []ma.Multiaddr { return slices.Concat(cfg.Announce, found, others()) }),
		libp2p.DisableRelay(), libp2p.ForceReachabilityPublic(), libp2p.Ping(false), p2pmetrics.Off,
	)
}

// addrs returns this server's own addresses, the most useful first. Loopback addresses are left
// out if there are others.
func (s *bitswapServer) addrs() []ma.Multiaddr {
	found, _ := s.host.Network().InterfaceListenAddresses() // after an error, the announced ones remain
	all := slices.Concat(s.announce, found)
	if remote := slices.DeleteFunc(slices.Clone(all), manet.IsIPLoopback); len(remote) > 0 {
		return remote
	}
	return all
}

func (s *bitswapServer) close() {
	_ = s.host.Close() // the connections are closed even after an error
	s.tasks.Stop()
	s.network.Stop()
	s.server.Close()
}

// receive replaces the stream handler of boxo v0.43.0, which decodes any number of 4 MiB messages at the
// same time. A server receives no blocks, so small messages are enough.
func (s *bitswapServer) receive(stream network.Stream) {
	messages := msgio.NewVarintReaderSize(stream, maxWantsSize)
	for {
		raw, err := messages.ReadMsg()
		if err == nil {
			err = s.handle(stream.Conn().RemotePeer(), raw)
		}
		if errors.Is(err, io.EOF) {
			_ = stream.Close() // the client has sent everything
			return
		}
		if err != nil {
			_ = stream.Reset()
			return
		}
	}
}

func (s *bitswapServer) handle(from peer.ID, raw []byte) error {
	ctx := s.tasks.Context()
	select {
	case s.decoding <- struct{}{}:
		defer func() { <-s.decoding }()
	case <-ctx.Done():
		return ctx.Err()
	}

	m, _, err := message.FromMsgReader(oneMessage{raw: raw})
	if err != nil {
		return err
	}

	s.server.ReceiveMessage(ctx, from, m)
	if s.host.Network().Connectedness(from) != network.Connected { // its wants would stay in memory for ever
		s.server.PeerDisconnected(from)
	}
	return nil
}

// oneMessage gives message.FromMsgReader a message that has been read already.
type oneMessage struct {
	msgio.Reader
	raw []byte
}

func (m oneMessage) ReadMsg() ([]byte, error) { return m.raw, nil }
func (oneMessage) ReleaseMsg([]byte)          {}

// retryWants looks again for the blocks that clients still want. A client asks only once, but a
// member can come back, or rebuild a lost shard.
func (s *bitswapServer) retryWants(ctx context.Context) {
	for wait.Sleep(ctx, retryInterval) == nil {
		for _, client := range s.host.Network().Peers() {
			wants := s.server.WantlistForPeer(client)
			misses := 0
			rand.Shuffle(len(wants), func(i, j int) { wants[i], wants[j] = wants[j], wants[i] })
			for _, k := range wants {
				if data, err := s.store.get(ctx, k, nil); err == nil {
					b, _ := blocks.NewBlockWithCid(data, k) // fails only for a wrong hash
					_ = s.server.NotifyNewBlocks(ctx, b)    // never fails
					continue
				}
				misses++
				if misses == retryMisses {
					break
				}
			}
		}
	}
}

// neverDial keeps a host from connecting to the addresses that a stranger has named as its own.
type neverDial struct{}

func (neverDial) InterceptPeerDial(peer.ID) bool               { return false }
func (neverDial) InterceptAddrDial(peer.ID, ma.Multiaddr) bool { return false }
func (neverDial) InterceptAccept(network.ConnMultiaddrs) bool  { return true }
func (neverDial) InterceptSecured(network.Direction, peer.ID, network.ConnMultiaddrs) bool {
	return true
}
func (neverDial) InterceptUpgraded(network.Conn) (bool, control.DisconnectReason) { return true, 0 }
