// Package nodes knows the IPFS nodes of the members, and connects this peer's node to those that may have some data.
package nodes

import (
	"context"
	"log/slog"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	// Origin returns the author and the sequence number of the change that has set the
	// current value of a key.
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
}

// Node is this peer's IPFS node; see package ipfsclient.
type Node interface {
	Identity(ctx context.Context) (pinset.NodeID, error)
	Connect(ctx context.Context, addrs ...string) error
}

// Network connects this peer to the other members.
type Network interface {
	Connected() []peer.ID
	// NodeTunnel returns a local address that leads to the IPFS node of a member.
	NodeTunnel(peer.ID) (ma.Multiaddr, error)
}

// Config contains what Nodes uses.
type Config struct {
	Self    peer.ID
	Clock   wait.Clock
	Log     *slog.Logger
	Tasks   *wait.Tasks
	Members *members.Members
	State   State
	Node    Node
	Network Network
}

// Nodes is safe for concurrent use.
type Nodes struct {
	cfg        Config
	known      knownNodes
	origins    cache.LRU[string, time.Time] // when the IPFS node has last connected to an address
	identities wait.Requests[pinset.NodeID] // to this peer's IPFS node
}

// New returns Nodes that answer the members at once.
func New(cfg Config) *Nodes {
	ns := &Nodes{cfg: cfg, known: knownNodes{nodes: map[peer.ID]knownNode{}}}
	ns.origins, _ = lru.New[string, time.Time](maxOrigins) // fails only if the size is not positive
	ns.identities = wait.Requests[pinset.NodeID]{Tasks: cfg.Tasks, Wait: identityWait, Timeout: members.NodeTimeout}
	cfg.Members.Mux().Handle(nodeRequest, func(ctx context.Context, _ peer.ID, _ ask.None) (Info, error) { return ns.OwnNode(ctx), nil })
	return ns
}
