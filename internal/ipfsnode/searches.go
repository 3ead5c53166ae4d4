package ipfsnode

import (
	"context"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/boxo/bitswap/message"
	bitswapnet "github.com/ipfs/boxo/bitswap/network"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/routing"

	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/pinset"
)

// Privacy says which blocks only members may be asked for.
type Privacy interface {
	IsPrivate(ctx context.Context, block cid.Cid) bool
	// MembersHave asks the members that are online for a block, and reports whether one has it.
	MembersHave(ctx context.Context, block cid.Cid) bool
	// AskMembers is like MembersHave for many blocks, and passes those that a member sends to got, from any
	// goroutine. It reports whether all members have answered.
	AskMembers(ctx context.Context, cids []cid.Cid, got func(blocks.Block)) bool
	// NoteRead is called with each block that somebody reads, before its links are followed.
	NoteRead(ctx context.Context, block cid.Cid, data []byte)
}

// maxSearches is far more than the number of blocks that the node waits for at the same time.
const maxSearches = 1 << 14

// searches has the latest CIDs for which strangers may be asked. Bitswap cannot keep a want from some
// of its peers, so all that it sends to strangers and routers passes a filter, which lets only these through.
type searches struct {
	cfg  Config
	cids cache.Ordered[cid.Cid, struct{}]
}

func newSearches(cfg Config) *searches {
	cids, _ := lru.New[cid.Cid, struct{}](maxSearches) // fails only if the size is not positive
	return &searches{cfg, cids}
}

// audience is whom a session asks.
type audience int

const (
	undecided audience = iota
	members
	everybody
)

// decide must be called before bitswap is asked for a block. A session asks only the members if they have
// its first block, until they lack one that is asked for again. session has room for one value, and is its lock.
func (s *searches) decide(ctx context.Context, c cid.Cid, session chan audience, isAgain bool) {
	asked := everybody
	switch privacy := s.cfg.Privacy; {
	case pinset.IsMembersOnly(ctx), privacy != nil && privacy.IsPrivate(ctx, c):
		asked = members
	case privacy != nil:
		asked = <-session
		if asked == undecided || asked == members && isAgain {
			if privacy.MembersHave(ctx, c) {
				asked = members
			} else if ctx.Err() == nil {
				asked = everybody
			}
		}
		session <- asked
	}

	if asked == everybody {
		s.cids.Add(pinset.V1(c), struct{}{})
	} else {
		s.cids.Remove(pinset.V1(c))
	}
}

func (s *searches) has(c cid.Cid) bool {
	_, ok := s.cids.Get(pinset.V1(c))
	return ok
}

// filteredRouter looks up only the providers of searches.
type filteredRouter struct {
	routing.ContentDiscovery
	searches *searches
}

func (r filteredRouter) FindProvidersAsync(ctx context.Context, c cid.Cid, count int) <-chan peer.AddrInfo {
	if r.searches.has(c) {
		return r.ContentDiscovery.FindProvidersAsync(ctx, c, count)
	}
	none := make(chan peer.AddrInfo)
	close(none)
	return none
}

// filteredNetwork tells strangers only of searches. The bitswap of boxo v0.43.0 sends all wants and
// cancellations through a MessageSender.
type filteredNetwork struct {
	bitswapnet.BitSwapNetwork
	searches *searches
}

func (n filteredNetwork) NewMessageSender(ctx context.Context, to peer.ID, opts *bitswapnet.MessageSenderOpts) (bitswapnet.MessageSender, error) {
	sender, err := n.BitSwapNetwork.NewMessageSender(ctx, to, opts)
	if err != nil {
		return nil, err
	}
	return filteredSender{sender, to, n.searches}, nil
}

type filteredSender struct {
	bitswapnet.MessageSender
	to       peer.ID
	searches *searches
}

func (s filteredSender) SendMsg(ctx context.Context, m message.BitSwapMessage) error {
	if !s.searches.cfg.Allowed(s.to) {
		for _, want := range m.Wantlist() {
			if !s.searches.has(want.Cid) {
				m.Remove(want.Cid)
			}
		}
	}
	if m.Empty() {
		return nil
	}
	return s.MessageSender.SendMsg(ctx, m)
}

// HasUpload reports whether the node has all blocks of a DAG, and has not searched for it. That is so
// after commands such as `ipfs dag put` and `ipfs files write`.
func (n *Node) HasUpload(ctx context.Context, root cid.Cid) bool {
	if n.swarm.searches.has(root) {
		return false
	}
	_, err := n.DAGSize(ctx, root, pinset.Recursive)
	return err == nil
}

func (cfg Config) noteRead(ctx context.Context, c cid.Cid, data []byte) {
	if cfg.Privacy != nil {
		cfg.Privacy.NoteRead(ctx, c, data)
	}
}
