package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	nodeInterval  = time.Second       // time between two looks at the policy and the members
	offerInterval = 30 * time.Second  // time after which a member repeats its offer
	offerTime     = 3 * offerInterval // how long an offer is valid
	offerAddrs    = 16                // maximum number of addresses in an offer
)

// offerRequest tells a member at which addresses the sender offers the cluster's IPFS node.
const offerRequest ask.Kind[offer, ask.None] = "node-offer"

type offer struct {
	Addrs []string `cbor:"a"` // empty if the sender has stopped
}

type knownOffer struct {
	addrs []ma.Multiaddr
	at    time.Time
}

// PublicBlocks reads the blocks that strangers may have; see fetch.Blocks.
type PublicBlocks interface {
	// GetPublic returns the data of a block, or an error of KindNotFound.
	GetPublic(ctx context.Context, k cid.Cid) ([]byte, error)
	// WaitToSend waits until this peer may send so many bytes to strangers.
	WaitToSend(ctx context.Context, bytes int) error
	// Refusing returns the members that give strangers nothing.
	Refusing() []peer.ID
}

// NodeConfig contains the settings of a Node.
type NodeConfig struct {
	Key      crypto.PrivKey // the same for all members
	Listen   []ma.Multiaddr // empty if this peer does not offer the node
	Announce []ma.Multiaddr // further addresses, such as a DNS name
	Agent    string
	Blocks   PublicBlocks
}

// Node offers the cluster as one IPFS node, while the cluster is public. Other IPFS nodes connect
// to it, and fetch with bitswap what any member has. It is safe for concurrent use.
type Node struct {
	members *members.Members
	cfg     NodeConfig
	id      peer.ID

	mu      sync.Mutex
	server  *bitswapServer // nil while the node is off
	failure error          // why the node could not listen
	offers  map[peer.ID]knownOffer
}

// NewNode returns a Node. It listens only while Run is running.
func NewNode(ms *members.Members, cfg NodeConfig) (*Node, error) {
	id, err := peer.IDFromPrivateKey(cfg.Key)
	if err != nil {
		return nil, fmt.Errorf("derive the ID of the cluster's IPFS node: %w", err)
	}
	n := &Node{members: ms, cfg: cfg, id: id, offers: map[peer.ID]knownOffer{}}
	ms.Mux().Handle(offerRequest, n.noteOffer)
	return n, nil
}

func (n *Node) isPublic() bool {
	p := n.members.Authority().Policy()
	return p.Public && !p.Isolated
}

// Run starts and stops the node as the cluster's policy says, until ctx ends.
func (n *Node) Run(ctx context.Context) error {
	if len(n.cfg.Listen) == 0 {
		<-ctx.Done()
		return nil
	}
	var telling sync.WaitGroup // a member that hangs must not delay the stop
	telling.Go(func() { n.tellMembers(ctx) })
	defer telling.Wait()
	defer n.switchTo(false)
	wait.Every(ctx, nodeInterval, func() { n.switchTo(n.isPublic()) })
	return nil
}

// switchTo starts or stops the server. Only Run calls it.
func (n *Node) switchTo(on bool) {
	s, _ := n.state()
	var err error
	switch {
	case on && s == nil:
		store := &Blockstore{read: n.read, limit: n.cfg.Blocks.WaitToSend, reading: make(chan struct{}, parallelReads)}
		s, err = newBitswapServer(n.cfg, store, n.othersAddrs)
	case !on && s != nil:
		s.close()
		s = nil
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.server = s
	n.failure = err
}

func (n *Node) state() (*bitswapServer, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.server, n.failure
}

// read checks the policy for each block, because Run notices a change only a moment later.
func (n *Node) read(ctx context.Context, k cid.Cid) ([]byte, error) {
	if !n.isPublic() {
		return nil, pinset.NotFound("the cluster is not public")
	}
	return n.cfg.Blocks.GetPublic(ctx, k)
}

func (n *Node) ownAddrs() (out []string) {
	if s, _ := n.state(); s != nil {
		for _, a := range s.addrs() {
			out = append(out, a.String())
		}
	}
	return out
}

// tellMembers sends this peer's offer when it or the connected members change, and repeats it.
func (n *Node) tellMembers(ctx context.Context) {
	var told string
	var at time.Time
	for wait.Sleep(ctx, nodeInterval) == nil {
		addrs := n.ownAddrs()
		now := fmt.Sprint(addrs, n.members.Connected()) // fmt sorts maps
		if now != told || time.Since(at) > offerInterval {
			n.members.AskConnected(ctx, offerRequest, offer{addrs})
			told = now
			at = time.Now()
		}
	}
}

func (n *Node) noteOffer(_ context.Context, from peer.ID, o offer) (ask.None, error) {
	known := knownOffer{at: time.Now()}
	for _, text := range o.Addrs[:min(len(o.Addrs), offerAddrs)] {
		if a, err := ma.NewMultiaddr(text); err == nil && len(text) < 300 {
			known.addrs = append(known.addrs, a)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.offers[from] = known
	return ask.None{}, nil
}

// othersAddrs returns the addresses at which other members offer the node. Each server announces
// them as its own, so that a client can go on when one member stops.
func (n *Node) othersAddrs() (out []ma.Multiaddr) {
	connected := n.members.Connected()
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, o := range n.offers {
		if connected[id] && time.Since(o.at) < offerTime {
			out = append(out, o.addrs...)
		}
	}
	slices.SortFunc(out, ma.Multiaddr.Compare)
	return out
}

// NodeInfo describes the cluster as one IPFS node.
type NodeInfo struct {
	ID        peer.ID  `json:"id"`
	Public    bool     `json:"public"`    // whether the cluster's policy allows the node
	Here      bool     `json:"here"`      // whether this peer offers the node now
	Addresses []string `json:"addresses"` // addresses of all connected members that offer the node, each with the ID; those of this peer are first
}

// GetNode is the endpoint of Node.
var GetNode = api.Endpoint[api.None, NodeInfo]{Method: "GET", Path: "/node", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
	Doc: "Show the addresses at which IPFS nodes can connect to the cluster as one IPFS node."}

// NodeRoutes returns GetNode with its handler.
func NodeRoutes(info func() NodeInfo) []api.Route {
	return []api.Route{api.Answer(GetNode, func(context.Context) (NodeInfo, error) { return info(), nil })}
}

// Info returns the node's ID and addresses.
func (n *Node) Info() NodeInfo {
	addrs := n.ownAddrs()
	info := NodeInfo{ID: n.id, Public: n.isPublic(), Here: len(addrs) > 0, Addresses: []string{}}
	if !info.Public {
		return info
	}

	for _, a := range n.othersAddrs() {
		addrs = append(addrs, a.String())
	}
	for _, a := range addrs {
		a += "/p2p/" + n.id.String()
		if !slices.Contains(info.Addresses, a) {
			info.Addresses = append(info.Addresses, a)
		}
	}
	return info
}

// Health reports why the node does not run although node.listen is set, or lacks data.
func (n *Node) Health() []health.Finding {
	switch _, err := n.state(); {
	case len(n.cfg.Listen) == 0:
		return nil
	case n.members.Authority().Policy().Isolated:
		return []health.Finding{kindNodeIsolated.Found(nil)}
	case !n.isPublic():
		return []health.Finding{kindNodeNotPublic.Found(nil)}
	case err != nil:
		return []health.Finding{kindNodePort.Found(nil).Because(err.Error())}
	}

	var names []string
	for _, id := range n.cfg.Blocks.Refusing() {
		names = append(names, n.members.NameOf(id))
	}

	if len(names) == 0 {
		return nil
	}
	return []health.Finding{kindNodeIncomplete.Found(health.Args{"members": strings.Join(names, ", ")})}
}
