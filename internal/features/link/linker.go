package link

import (
	"context"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// The requests of this package.
const (
	// usedRequest returns when each peer of another cluster has last used the member, in Unix
	// milliseconds. The keys are peer IDs.
	usedRequest ask.Kind[ask.None, map[string]int64] = "links"

	// belowRequest returns the clusters that the member uses as its IPFS node, directly or
	// through another cluster.
	belowRequest ask.Kind[belowArgs, clusters] = "below"
)

type belowArgs struct {
	Passed []string `cbor:"f,omitempty"` // IDs of the clusters that have forwarded the request, to avoid loops
}

type clusters []pinset.TreeCluster

const maxDepth = 32 // deeper clusters are shown at this depth

// Clean makes the texts safe to print on a terminal, and corrects impossible depths.
func (list clusters) Clean() {
	for i, c := range list {
		list[i].Cluster = ask.Clean(c.Cluster)
		list[i].Name = ask.Clean(c.Name)
		list[i].Risk = ask.Clean(c.Risk)
		list[i].Error = ask.Clean(c.Error)
		list[i].Depth = min(max(c.Depth, 0), i, maxDepth) // all ancestors of a cluster come before it
	}
}

// Config contains the components that a Linker uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock

	State    State
	Network  Network
	Items    Items
	Capacity func() pinset.Capacity

	// Used describes the cluster that this peer uses as its IPFS node, or returns nil.
	Used func(ctx context.Context) *UsedCluster

	// Below describes the clusters that this peer uses as its IPFS node, directly or through
	// another cluster. passed contains the IDs of the clusters that have forwarded the
	// request.
	Below func(ctx context.Context, passed []string) []pinset.TreeCluster
}

// Linker manages the links of this cluster. It is safe for concurrent use.
type Linker struct {
	cfg       Config
	members   *members.Members
	self      peer.ID
	state     State
	network   Network
	linksSeen sync.Map // maps the peer ID of each link to the time of its last request to this peer
}

// New returns a Linker, which answers the requests of other members at once.
func New(ms *members.Members, cfg Config) *Linker {
	lk := &Linker{cfg: cfg, members: ms, self: cfg.Self, state: cfg.State, network: cfg.Network}
	ms.Mux().Handle(usedRequest, func(context.Context, peer.ID, ask.None) (map[string]int64, error) { return lk.ownLinkTimes(), nil })
	ms.Mux().Handle(belowRequest, func(ctx context.Context, _ peer.ID, r belowArgs) (clusters, error) {
		return lk.belowSelf(ctx, r.Passed), nil
	})
	return lk
}

// UsedCluster describes the cluster that this peer uses as its IPFS node, or returns nil.
func (lk *Linker) UsedCluster(ctx context.Context) *UsedCluster { return lk.cfg.Used(ctx) }

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	// Commit returns once the changes are on this peer's disk. After an error, they may still
	// take effect, and it is safe to commit them again.
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	Authority() *identity.Authority // members, roles and policy
}

// Network connects this peer to the other members.
type Network interface {
	Addrs() []ma.Multiaddr
	InviteAddrs(context.Context) []ma.Multiaddr
}

// Items counts pins; see package overview.
type Items interface {
	Owned(ctx context.Context, owner string) (own pinset.Amount, all uint64, err error)
	ShortItems(ctx context.Context) (int, error)
	Risk(ctx context.Context) (string, error)
}
