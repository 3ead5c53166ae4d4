package outside

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/fetch/copier"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/network/trustless"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// A copy asks the gateways briefly for each block. A block that does not come is a hole, whatever the reason. The
// copy then asks patiently for each hole, once, while the node searches for it too. If the node gets such a block,
// or a member has it, the copy ends. The next attempt can then try that source for the rest, which takes none of
// the few requests that a gateway gets at a time.

const (
	maxSilences = 32              // number of silent brief requests in a row after which the gateway may just be slow
	memberPause = 5 * time.Second // time between two questions to the members during a patient request
)

// gatewayCopy gets the missing blocks of a copy from gateways. Update and Await guard its fields.
type gatewayCopy struct {
	*search
	urls []*url.URL

	unasked   []dagwalk.Ref    // holes whose patient request has not begun
	unsettled int              // number of holes whose patient request has not ended
	settled   map[cid.Cid]bool // for the other holes, whether a gateway has sent them
	silences  int              // number of brief requests in a row that have got no answer
	inVain    int              // number of patient requests in a row that have failed
	cause     error            // why the latest request has failed
}

// FromGateways returns a source that asks the gateways that Claim has returned.
func (o *Outside) FromGateways(c *copier.Copy, urls []*url.URL) copier.Source {
	g := &gatewayCopy{search: o.newSearch(c), urls: urls, settled: map[cid.Cid]bool{}}
	g.gateway = g
	return g.fetchAll
}

func (g *gatewayCopy) fetchAll(ctx context.Context) {
	var searching, asking sync.WaitGroup
	defer searching.Wait()
	search, endSearch := context.WithCancel(ctx)
	defer endSearch()
	searching.Go(func() { g.run(search) })

	for range trustless.Requests {
		asking.Go(func() { g.work(ctx, g.forBrief, g.askBriefly) })
	}
	for range trustless.PatientRequests {
		asking.Go(func() { g.work(ctx, g.forPatient, g.askPatiently) })
	}
	asking.Wait()
}

// maySearch reports whether the patient requests and the node may search for the holes. They wait until only holes
// are left, or until so many brief requests have got no answer that the gateway may just be slow.
func (g *gatewayCopy) maySearch(b copier.Backlog) bool {
	return b.Open == g.unsettled || g.silences >= maxSilences
}

func (g *gatewayCopy) forPatient(b *copier.Backlog) (list *[]dagwalk.Ref, hasTurn bool) {
	return &g.unasked, g.maySearch(*b)
}

// forBrief gives the holes a turn, too. Without a break, the requests for new blocks would keep a slow gateway
// from sending anything for hours.
func (g *gatewayCopy) forBrief(b *copier.Backlog) (list *[]dagwalk.Ref, hasTurn bool) {
	return &b.Missing, g.silences < maxSilences || len(g.unasked) == 0
}

// work takes links from a list whenever it is their turn, until the copy ends.
func (g *gatewayCopy) work(ctx context.Context, choose func(*copier.Backlog) (*[]dagwalk.Ref, bool), ask func(context.Context, dagwalk.Ref) error) {
	var l dagwalk.Ref
	take := func(b *copier.Backlog) bool {
		list, hasTurn := choose(b)
		if !hasTurn || len(*list) == 0 {
			return false
		}
		l = takeLink(list, g.unsettled > 0)
		return true
	}

	for g.Await(ctx, take) {
		g.Update(func() {})   // an empty list can give others their turn
		end := g.KeepActive() // each request has its own time limit
		if err := ask(ctx, l); err != nil {
			g.Stop(err)
		}
		end()
	}
}

// askBriefly gets a block, and usually many below it, or makes it a hole.
func (g *gatewayCopy) askBriefly(ctx context.Context, l dagwalk.Ref) error {
	to := g.newSubtree(ctx, l)
	err := g.fill(ctx, l.CID, to)
	if to.err != nil || ctx.Err() != nil {
		return err
	}
	if err == nil {
		g.Update(func() { g.silences = 0 })
		to.queueRest()
		return nil
	}

	g.report(err)
	g.Update(func() {
		if errors.Is(err, trustless.ErrStalls) {
			g.silences++
		}
		g.holes = append(g.holes, hole{Ref: l})
		g.unasked = append(g.unasked, l)
		g.unsettled++
	})
	return nil
}

// fill asks one gateway after the other briefly, until one sends something of the subtree at k.
func (g *gatewayCopy) fill(ctx context.Context, k cid.Cid, to *subtree) (err error) {
	how := trustless.Brief
	if to.below && k.Type() != cid.Raw {
		how = trustless.BriefTree
	}
	for _, u := range g.urls {
		err = g.outside.client.Fetch(ctx, u, g.AsLinked(k), how, to)
		if err == nil || to.err != nil {
			break
		}
	}
	return err
}

// askPatiently lets the gateways search for a hole. If it does not come, the copy goes on without it.
func (g *gatewayCopy) askPatiently(ctx context.Context, l dagwalk.Ref) error {
	data, err := g.awaitHole(ctx, l.CID)
	if ctx.Err() != nil {
		return err
	}
	g.settle(l.CID, err == nil)
	if err != nil {
		g.report(err)
		g.Skip(ctx, l)
		return nil
	}

	// A gateway that has found a block usually finds those below it quickly.
	to := g.newSubtree(ctx, l)
	if to.Take(l.CID, data) == nil && len(to.awaited) > 0 {
		_ = g.fill(ctx, l.CID, to) // each block that has not come gets a request of its own
	}
	to.queueRest()
	return to.err
}

// awaitHole makes the patient request for a block.
func (g *gatewayCopy) awaitHole(ctx context.Context, k cid.Cid) ([]byte, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	watching.Go(func() { g.standBy(ctx, k) })
	return g.outside.block(ctx, g.urls, g.AsLinked(k), trustless.Patient)
}

// standBy runs beside a long request for the block k, until ctx ends. While the copy has nothing else
// to do, it reports why it waits, finishes the running import, and stops the copy if a member has got
// the block.
func (g *gatewayCopy) standBy(ctx context.Context, k cid.Cid) {
	for pause := time.Second; wait.Sleep(ctx, pause) == nil; pause = memberPause {
		var isIdle bool
		var cause error
		g.View(func(b copier.Backlog) { isIdle, cause = g.maySearch(b), g.cause })
		if !isIdle {
			continue
		}

		g.report(cause)
		if err := g.FinishImport(); err != nil {
			g.Stop(err)
		}

		nodes, down := g.outside.Nodes, g.outside.Downlink
		others := nodes.Sources(ctx, g.Root, nodes.OtherHolders(ctx, g.Root))
		if _, spooled := down.Local.Spooled(k); spooled || len(down.WhoHas(ctx, k, others)) > 0 {
			g.Stop(copier.ErrNoSource)
		}
	}
}

// report tells the caller of Copy why the copy waits.
func (g *gatewayCopy) report(cause error) {
	g.Update(func() { g.cause = cause })
	if g.Opts.Missing != nil {
		g.Opts.Missing(cause.Error())
	}
}

// settle records the result of the patient request for a hole.
func (g *gatewayCopy) settle(k cid.Cid, sent bool) {
	g.Update(func() {
		g.settled[k] = sent
		g.unsettled--
		if sent {
			g.inVain = 0
			return
		}

		g.silences = 0 // they were holes, and no sign of a slow gateway
		g.inVain++
		if g.inVain >= maxMisses {
			g.Stop(copier.ErrNoSource)
		}
	})
}

// resultFor returns the result of the patient request for a hole. g can be nil.
func (g *gatewayCopy) resultFor(k cid.Cid) (sent, settled bool) {
	if g == nil {
		return false, false
	}
	g.View(func(copier.Backlog) { sent, settled = g.settled[k] })
	return sent, settled
}

// tryNode lets the node search for a hole. It returns copier.ErrNoSource if the node has found it. A search that
// fails or finds no room does not end the requests to the gateways.
func (g *gatewayCopy) tryNode(ctx context.Context, network ipld.NodeGetter, h hole) error {
	most := h.toReserve()
	if _, settled := g.resultFor(h.CID); settled || g.Meter.Reserve(most) != nil {
		return nil
	}

	data, err := g.awaitBlock(ctx, network, h)
	if sent, _ := g.resultFor(h.CID); err == nil && !sent {
		return cmp.Or[error](g.Meter.CountFetched(uint64(len(data)), most), copier.ErrNoSource)
	}

	g.Meter.Release(most)
	if errors.Is(err, errHole) {
		g.postpone(h)
	}
	return nil
}
