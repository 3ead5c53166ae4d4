package outside

import (
	"context"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/downlink"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/network/trustless"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A gateway that a pin names is the last source of a copy. Only one member at a time asks it for a
// DAG, and the others copy from that member.

// claimRequest reports whether the member asks a gateway for a DAG, or is about to.
const claimRequest ask.Kind[ask.Item, bool] = "gateway-claim"

const (
	claimTries = 3
	claimPause = 300 * time.Millisecond // maximum pause between two tries
)

// gatewaysOf returns the gateways that the given pins and those of the root name, and that may be asked.
func (o *Outside) gatewaysOf(ctx context.Context, root cid.Cid, more ...pinset.Pin) (urls []*url.URL) {
	var pins []pinset.Pin
	if root.Defined() {
		pins, _ = o.State.PinsOf(ctx, root) // after an error, the next attempt finds the gateway
	}

	for _, p := range slices.Concat(more, pins) {
		if p.Gateway == "" || p.Shard > 0 || o.Members.Authority().Policy().Isolated {
			continue
		}
		u, err := trustless.ParseURL(p.Gateway)
		if err == nil && !slices.ContainsFunc(urls, func(known *url.URL) bool { return *known == *u }) {
			urls = append(urls, u)
		}
	}
	return urls
}

// claim reports whether this peer may ask a gateway for a DAG. If so, the caller must delete the
// claim afterwards. A member claims first and then asks the others, so two cannot both succeed. Both
// can fail, and then try again at random times.
func (o *Outside) claim(ctx context.Context, root cid.Cid) bool {
	for range claimTries {
		if _, taken := o.claims.LoadOrStore(pinset.V1(root), true); taken {
			return false
		}
		if !o.isClaimedElsewhere(ctx, root) {
			return true
		}
		o.claims.Delete(pinset.V1(root))
		if wait.Sleep(ctx, rand.N(claimPause)) != nil {
			break
		}
	}
	return false
}

func (o *Outside) isClaimedElsewhere(ctx context.Context, root cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, downlink.HasTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var claimed atomic.Bool
	for _, id := range o.Nodes.OtherHolders(ctx, root) {
		asking.Go(func() {
			if yes, err := o.Members.AskSlow(ctx, id, claimRequest, ask.Item{CID: root}); yes && err == nil {
				claimed.Store(true)
			}
		})
	}
	asking.Wait()
	return claimed.Load()
}

func (o *Outside) answerClaim(_ context.Context, _ peer.ID, r ask.Item) (bool, error) {
	_, claimed := o.claims.Load(pinset.V1(r.CID))
	return claimed, nil
}

// HasGateway reports whether a pin of the root names a gateway that may be asked.
func (o *Outside) HasGateway(ctx context.Context, root cid.Cid) bool {
	return len(o.gatewaysOf(ctx, root)) > 0
}

// Claim returns the gateways for a DAG if it is this peer's turn to ask them. The caller must call release then.
func (o *Outside) Claim(ctx context.Context, root cid.Cid) (urls []*url.URL, release func()) {
	if urls = o.gatewaysOf(ctx, root); len(urls) == 0 || !o.claim(ctx, root) {
		return nil, nil
	}
	return urls, func() { o.claims.Delete(pinset.V1(root)) }
}

// subtree receives one answer of a gateway. It wants the block that was asked for, and those to which
// a received block links.
type subtree struct {
	*search
	ctx     context.Context
	below   bool
	awaited map[string]dagwalk.Ref // by hash; the copier counts them as open
	err     error                  // why a block was not stored
}

func (c *search) newSubtree(ctx context.Context, l dagwalk.Ref) *subtree {
	// A CAR file would also contain the blocks that the node has from an earlier version.
	below := c.Opts.Mode != pinset.Direct && !c.Opts.OnlyNew && !c.Opts.Base.CID.Defined()
	return &subtree{search: c, ctx: ctx, below: below, awaited: map[string]dagwalk.Ref{string(l.CID.Hash()): l}}
}

// queueRest gives the blocks that have not arrived back to the copier.
func (s *subtree) queueRest() {
	s.Unclaim(slices.Collect(maps.Values(s.awaited)))
}

func (s *subtree) Wants(k cid.Cid) bool {
	_, ok := s.awaited[string(k.Hash())]
	return ok
}

func (s *subtree) Take(k cid.Cid, data []byte) error {
	l := s.awaited[string(k.Hash())]
	delete(s.awaited, string(k.Hash()))
	if s.below {
		s.awaitLinks(l.CID, data)
	}

	s.Keep(l.CID)
	s.err = s.outside.Downlink.Limits.Wait(s.ctx, len(data), false)
	if s.err == nil {
		s.err = s.Store(s.ctx, l, data)
	}
	return s.err
}

// awaitLinks takes the new links of a block, so that the copier does not queue them.
func (s *subtree) awaitLinks(k cid.Cid, data []byte) {
	links, _ := dagwalk.Links(k, data) // store returns the same error
	below := slices.DeleteFunc(dagwalk.Refs(links), func(l dagwalk.Ref) bool { return s.Wants(l.CID) })
	for _, l := range s.Claim(below) {
		if s.Wants(l.CID) { // the same hash under another codec
			s.Unclaim([]dagwalk.Ref{l})
		} else {
			s.awaited[string(l.CID.Hash())] = l
		}
	}
}
