package fetch

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/network/trustless"
	"github.com/pinfold/pinfold/internal/wait"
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

// gateways is what a Fetcher knows about gateways.
type gateways struct {
	client *trustless.Client
	claims sync.Map // contains the roots for which this peer asks a gateway, as CIDv1
}

// gatewaysOf returns the gateways that the given pins and those of the root name, and that may be asked.
func (ft *Fetcher) gatewaysOf(ctx context.Context, root cid.Cid, more ...pinset.Pin) (urls []*url.URL) {
	var pins []pinset.Pin
	if root.Defined() {
		pins, _ = ft.state.PinsOf(ctx, root) // after an error, the next attempt finds the gateway
	}

	for _, p := range slices.Concat(more, pins) {
		if p.Gateway == "" || p.Shard > 0 || ft.members.Authority().Policy().Isolated {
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
func (ft *Fetcher) claim(ctx context.Context, root cid.Cid) bool {
	for range claimTries {
		if _, taken := ft.gateways.claims.LoadOrStore(pinset.V1(root), true); taken {
			return false
		}
		if !ft.isClaimedElsewhere(ctx, root) {
			return true
		}
		ft.gateways.claims.Delete(pinset.V1(root))
		if wait.Sleep(ctx, rand.N(claimPause)) != nil {
			break
		}
	}
	return false
}

func (ft *Fetcher) isClaimedElsewhere(ctx context.Context, root cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, hasTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var claimed atomic.Bool
	for _, id := range ft.otherHolders(ctx, root) {
		asking.Go(func() {
			if yes, err := members.AskSlow(ctx, ft.members, id, claimRequest, ask.Item{CID: root}); yes && err == nil {
				claimed.Store(true)
			}
		})
	}
	asking.Wait()
	return claimed.Load()
}

// otherHolders returns the connected members to which a pin of the root is assigned.
func (ft *Fetcher) otherHolders(ctx context.Context, root cid.Cid) (out []peer.ID) {
	pins, _ := ft.state.PinsOf(ctx, root) // after an error, two members may ask the gateway
	connected := ft.network.Connected()
	for _, p := range pins {
		for _, id := range ft.reports.View().Allocate(allocation.ItemOf(p, 0)).Holders {
			if id != ft.self && slices.Contains(connected, id) && !slices.Contains(out, id) {
				out = append(out, id)
			}
		}
	}
	return out
}

func (g *gateways) answerClaim(_ context.Context, _ peer.ID, r ask.Item) (bool, error) {
	_, claimed := g.claims.Load(pinset.V1(r.CID))
	return claimed, nil
}

// orFromGateway runs a copy from members, and gets what they lack from a gateway, if a pin names one.
func (c *copier) orFromGateway(ctx context.Context, from []peer.ID) error {
	ft := c.ft
	// This peer's own ID in from permits the use of a gateway; see CopySources.
	if c.opts.SkipGateways || !slices.Contains(from, ft.self) {
		return c.run(ctx, from)
	}
	urls := ft.gatewaysOf(ctx, c.root)
	if len(urls) == 0 || !ft.claim(ctx, c.root) {
		return c.run(ctx, from)
	}
	defer ft.gateways.claims.Delete(pinset.V1(c.root))

	// Another holder can have got the data from the gateway since the caller has looked.
	others := slices.DeleteFunc(ft.otherHolders(ctx, c.root), func(id peer.ID) bool { return slices.Contains(from, id) })
	if err := c.run(ctx, slices.Concat(from, ft.whoHas(ctx, c.root, others))); !errors.Is(err, errNoSource) {
		return err
	}

	rest := c.again()
	rest.gateway = &gatewayCopy{copier: rest, urls: urls, settled: map[cid.Cid]bool{}}
	return rest.run(ctx, nil)
}

// again returns a copier that walks the same DAG once more, and continues the counts of c.
func (c *copier) again() *copier {
	opts := c.opts
	done := pinset.Progress{}
	if opts.OnlyNew { // otherwise the walk counts the stored blocks again
		done = c.meter.Done()
	}
	if opts.Received != nil {
		before := c.meter.Received()
		opts.Received = func(bytes uint64) { c.opts.Received(before + bytes) }
	}
	return c.ft.newCopier(c.root, opts, done)
}

// subtree receives one answer of a gateway. It wants the block that was asked for, and those to which
// a received block links.
type subtree struct {
	*copier
	ctx     context.Context
	below   bool
	awaited map[string]dagwalk.Ref // by hash; the copier counts them as open
	err     error                  // why a block was not stored
}

func (c *copier) newSubtree(ctx context.Context, l dagwalk.Ref) *subtree {
	// A CAR file would also contain the blocks that the node has from an earlier version.
	below := c.opts.Mode != pinset.Direct && !c.opts.OnlyNew && !c.opts.Base.CID.Defined()
	return &subtree{copier: c, ctx: ctx, below: below, awaited: map[string]dagwalk.Ref{string(l.CID.Hash()): l}}
}

// queueRest gives the blocks that have not arrived back to the copier.
func (s *subtree) queueRest() {
	s.update(func() { s.unchecked = slices.AppendSeq(s.unchecked, maps.Values(s.awaited)) })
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

	s.keep(l.CID)
	s.err = s.ft.blocks.receive.WaitN(s.ctx, len(data))
	if s.err == nil {
		s.err = s.store(s.ctx, l, data)
	}
	return s.err
}

// awaitLinks takes the new links of a block, so that the copier does not queue them.
func (s *subtree) awaitLinks(k cid.Cid, data []byte) {
	links, _ := dagwalk.Links(k, data) // store returns the same error
	below := dagwalk.Refs(links)
	s.update(func() {
		taken := below[:0]
		for _, l := range below {
			if !s.Wants(l.CID) && s.seen.Visit(l.CID) {
				s.awaited[string(l.CID.Hash())] = l
				s.open++
				taken = append(taken, l)
			}
		}
		if err := s.limit.Check(taken, s.open); err != nil {
			s.stop(err)
		}
	})
}
