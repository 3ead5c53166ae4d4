package ipfsnode

import (
	"context"
	"slices"
	"sync"

	"github.com/ipfs/boxo/bitswap"
	"github.com/ipfs/boxo/bitswap/message"
	bitswapnet "github.com/ipfs/boxo/bitswap/network"
	"github.com/ipfs/boxo/bitswap/server"
	"github.com/ipfs/boxo/blockstore"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/time/rate"
)

// strangerServer answers the strangers of a public node. The bitswap server of boxo v0.43.0 has a few
// workers, and cannot tell for whom it reads a block. So with one server, strangers could keep all
// workers waiting, and use the whole upload limit.
type strangerServer struct {
	cfg   Config
	net   bitswapnet.BitSwapNetwork
	store blockstore.Blockstore
	limit *rate.Limiter // half of Config.SendRate

	mu     sync.Mutex
	server *server.Server // nil until a stranger asks, because an idle server wakes up often
	closed bool
}

func newStrangerServer(cfg Config, net bitswapnet.BitSwapNetwork, store blockstore.Blockstore) *strangerServer {
	return &strangerServer{cfg: cfg, net: net, store: store, limit: newLimiter(cfg.SendRate / 2)}
}

// network returns the network for the node's bitswap, whose server then gets no requests that
// s answers.
func (s *strangerServer) network() bitswapnet.BitSwapNetwork { return splitNetwork{s.net, s} }

// running returns the server, or nil.
func (s *strangerServer) running() *server.Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.server
}

// start returns the server, or nil after close.
func (s *strangerServer) start() *server.Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server == nil && !s.closed {
		s.server = server.New(context.Background(), s.net, strangerStore{s.store, s.limit},
			server.WithPeerBlockRequestFilter(func(_ peer.ID, c cid.Cid) bool { return s.cfg.isOffered(s.store, c) }),
			server.EngineBlockstoreWorkerCount(8), server.EngineTaskWorkerCount(4), server.TaskWorkerCount(4))
	}
	return s.server
}

func (s *strangerServer) close() {
	s.mu.Lock()
	srv := s.server
	s.server = nil
	s.closed = true
	s.mu.Unlock()
	if srv != nil {
		srv.Close()
	}
}

// strangerStore waits for the strangers' limit before it reads a block. So strangers who wait
// have not yet taken anything from the limit that they share with the members.
type strangerStore limitedStore

func (s strangerStore) Get(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	size, err := s.GetSize(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := waitBytes(ctx, s.limiter, size); err != nil {
		return nil, err
	}
	return s.Blockstore.Get(ctx, c)
}

type splitNetwork struct {
	bitswapnet.BitSwapNetwork
	strangers *strangerServer
}

// Start is called by bitswap.New, which passes its result.
func (n splitNetwork) Start(receivers ...bitswapnet.Receiver) {
	n.BitSwapNetwork.Start(splitReceiver{receivers[0].(*bitswap.Bitswap), n.strangers})
}

// splitReceiver passes each message to the bitswap client, and to one of the two servers.
type splitReceiver struct {
	*bitswap.Bitswap
	strangers *strangerServer
}

func (r splitReceiver) ReceiveMessage(ctx context.Context, from peer.ID, m message.BitSwapMessage) {
	if r.strangers.cfg.Allowed(from) || !r.strangers.cfg.Public() {
		r.Bitswap.ReceiveMessage(ctx, from, m)
		return
	}
	r.Client.ReceiveMessage(ctx, from, m)
	if srv := r.strangers.start(); srv != nil {
		srv.ReceiveMessage(ctx, from, m)
	}
}

func (r splitReceiver) PeerDisconnected(id peer.ID) {
	r.Bitswap.PeerDisconnected(id)
	if srv := r.strangers.running(); srv != nil {
		srv.PeerDisconnected(id)
	}
}

// BitswapStat returns the statistics of the node's bitswap.
func (n *Node) BitswapStat() (*bitswap.Stat, error) {
	stat, err := n.swarm.bitswap.Stat()
	srv := n.swarm.strangers.running()
	if err != nil || srv == nil {
		return stat, err
	}
	more, err := srv.Stat()
	stat.Peers = slices.Compact(slices.Sorted(slices.Values(append(stat.Peers, more.Peers...))))
	stat.BlocksSent += more.BlocksSent
	stat.DataSent += more.DataSent
	return stat, err
}

// Wantlist returns the blocks that a peer, which can be this node, is waiting for.
func (n *Node) Wantlist(id peer.ID) []cid.Cid {
	wants := n.swarm.bitswap.WantlistForPeer(id)
	if srv := n.swarm.strangers.running(); srv != nil {
		wants = append(wants, srv.WantlistForPeer(id)...)
	}
	return wants
}

// Ledger returns what the node has exchanged with a peer.
func (n *Node) Ledger(id peer.ID) *server.Receipt {
	sum := n.swarm.bitswap.LedgerForPeer(id)
	if srv := n.swarm.strangers.running(); srv != nil {
		more := srv.LedgerForPeer(id)
		sum.Sent += more.Sent
		sum.Exchanged += more.Exchanged
		sum.Value = float64(sum.Sent) / float64(sum.Recv+1) // as bitswap computes it
	}
	return sum
}
