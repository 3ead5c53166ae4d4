package fetch

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/network/trustless"
	"github.com/pinfold/pinfold/internal/wait"
)

// A copy asks the gateways briefly for each block. A block that does not come is a hole, whatever the reason. The
// copy then asks patiently for each hole, once, while the node searches for it too. If the node gets such a block,
// or a member has it, the copy ends. The next attempt can then try that source for the rest, which takes none of
// the few requests that a gateway gets at a time.

const (
	maxSilences = 32              // number of silent brief requests in a row after which the gateway may just be slow
	memberPause = 5 * time.Second // time between two questions to the members during a patient request
)

// gatewayCopy gets the missing blocks of a copier from gateways. The copier's mutex guards its fields.
type gatewayCopy struct {
	*copier
	urls []*url.URL

	unasked   []dagwalk.Ref    // holes whose patient request has not begun
	unsettled int              // number of holes whose patient request has not ended
	settled   map[cid.Cid]bool // for the other holes, whether a gateway has sent them
	silences  int              // number of brief requests in a row that have got no answer
	inVain    int              // number of patient requests in a row that have failed
	cause     error            // why the latest request has failed
}

// fetchAll gets missing blocks until the copy ends.
func (g *gatewayCopy) fetchAll(ctx context.Context) {
	var searching, asking sync.WaitGroup
	defer searching.Wait()
	search, endSearch := context.WithCancel(ctx)
	defer endSearch()
	g.startNode(search, &searching)

	for range trustless.Requests {
		asking.Go(func() { g.work(ctx, &g.missing, g.mayAskBriefly, g.askBriefly) })
	}
	for range trustless.PatientRequests {
		asking.Go(func() { g.work(ctx, &g.unasked, g.maySearch, g.askPatiently) })
	}
	asking.Wait()
}

// maySearch reports whether the patient requests and the node may search for the holes. They wait until only holes
// are left, or until so many brief requests have got no answer that the gateway may just be slow. g.mu must be
// held.
func (g *gatewayCopy) maySearch() bool { return g.open == g.unsettled || g.silences >= maxSilences }

// mayAskBriefly reports whether it is the turn of new blocks. Without a break, their requests would keep
// a slow gateway from sending anything for hours. g.mu must be held.
func (g *gatewayCopy) mayAskBriefly() bool { return g.silences < maxSilences || len(g.unasked) == 0 }

// work takes links from a list whenever it is their turn, until the copy ends.
func (g *gatewayCopy) work(ctx context.Context, list *[]dagwalk.Ref, hasTurn func() bool, ask func(context.Context, dagwalk.Ref) error) {
	for {
		g.mu.Lock()
		if !g.await(ctx, func() bool { return len(*list) > 0 && hasTurn() }) {
			g.mu.Unlock()
			return
		}
		l := takeLink(list, g.unsettled > 0)
		g.changed.Broadcast()
		g.mu.Unlock()

		end := g.keepActive() // each request has its own time limit
		if err := ask(ctx, l); err != nil {
			g.stop(err)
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
		g.update(func() { g.silences = 0 })
		to.queueRest()
		return nil
	}

	g.report(err)
	g.update(func() {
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
		err = g.ft.gateways.client.Fetch(ctx, u, g.asLinked(k), how, to)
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
		g.finished(ctx, l, nil)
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
	return g.ft.gateways.block(ctx, g.urls, g.asLinked(k), trustless.Patient)
}

// standBy runs beside a long request for the block k, until ctx ends. While the copy has nothing else
// to do, it reports why it waits, finishes the running import, and stops the copy if a member has got
// the block.
func (g *gatewayCopy) standBy(ctx context.Context, k cid.Cid) {
	for pause := time.Second; wait.Sleep(ctx, pause) == nil; pause = memberPause {
		g.mu.Lock()
		isIdle := g.maySearch()
		cause := g.cause
		g.mu.Unlock()
		if !isIdle {
			continue
		}

		g.report(cause)
		if err := g.finishImport(); err != nil {
			g.stop(err)
		}

		others := g.ft.sources(ctx, g.root, g.ft.otherHolders(ctx, g.root))
		if _, spooled := g.ft.blocks.spooled(k); spooled || len(g.ft.whoHas(ctx, k, others)) > 0 {
			g.stop(errNoSource)
		}
	}
}

// report tells the caller of Copy why the copy waits.
func (g *gatewayCopy) report(cause error) {
	g.update(func() { g.cause = cause })
	if g.opts.Missing != nil {
		g.opts.Missing(cause.Error())
	}
}

// settle records the result of the patient request for a hole.
func (g *gatewayCopy) settle(k cid.Cid, sent bool) {
	g.update(func() {
		g.settled[k] = sent
		g.unsettled--
		if sent {
			g.inVain = 0
			return
		}

		g.incomplete = true
		g.silences = 0 // they were holes, and no sign of a slow gateway
		g.inVain++
		if g.inVain >= maxMisses {
			g.stop(errNoSource)
		}
	})
}

// resultFor returns the result of the patient request for a hole. g can be nil.
func (g *gatewayCopy) resultFor(k cid.Cid) (sent, settled bool) {
	if g == nil {
		return false, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	sent, settled = g.settled[k]
	return sent, settled
}

// tryNode lets the node search for a hole. It returns errNoSource if the node has found it. A search that
// fails or finds no room does not end the requests to the gateways.
func (g *gatewayCopy) tryNode(ctx context.Context, network ipld.NodeGetter, h hole) error {
	most := h.toReserve()
	if _, settled := g.resultFor(h.CID); settled || g.meter.Reserve(most) != nil {
		return nil
	}

	data, err := g.awaitBlock(ctx, network, h)
	if sent, _ := g.resultFor(h.CID); err == nil && !sent {
		return cmp.Or[error](g.meter.CountFetched(uint64(len(data)), most), errNoSource)
	}

	g.meter.Release(most)
	if errors.Is(err, errHole) {
		g.postpone(h)
	}
	return nil
}
