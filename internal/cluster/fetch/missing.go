package fetch

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// The holder of a whole copy notices a loss as soon as it is asked for the block. With a split pin,
// each member lacks many blocks, and only a search of its parts shows which ones it should have. So
// a reader asks for that search if no member has a block, although all parts should be within reach.

// missingRequest tells a member that nobody has sent a block of a split pin.
const missingRequest ask.Kind[ask.Item, ask.None] = "missing"

// missingPause is the minimum time between two reports about the same split pin. A member that finds
// one loss checks all its copies.
const missingPause = time.Minute

// noteMissing is called when no member has sent a block of a DAG. It does not wait for the members.
func (ft *Fetcher) noteMissing(ctx context.Context, root, block cid.Cid) {
	pins, _ := ft.state.PinsOf(ctx, root) // after an error, the next failed read reports the block
	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Split && p.Manifest != "" })
	if i < 0 || ft.stripes.splitPins == nil || !ft.mayReport(root) {
		return
	}
	ft.tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) {
		if ft.reachesAllParts(ctx, pins[i]) {
			ft.blocks.searchFor(block)
			members.AskConnected(ctx, ft.members, missingRequest, ask.Item{CID: block})
		}
	})
}

// mayReport reports whether missingPause is over for a root. If so, it begins the next one.
func (ft *Fetcher) mayReport(root cid.Cid) bool {
	now := time.Now()
	last, known := ft.reported.LoadOrStore(root, now)
	if !known {
		return true
	}
	return now.Sub(last.(time.Time)) >= missingPause && ft.reported.CompareAndSwap(root, last, now)
}

// reachesAllParts reports whether each part of a split pin has a connected holder that reports it.
func (ft *Fetcher) reachesAllParts(ctx context.Context, parent pinset.Pin) bool {
	cids, err := ft.stripes.splitPins.PartsOf(ctx, parent)
	if err != nil || len(cids) < int(parent.Parts) {
		return false
	}
	for _, k := range cids {
		pins, err := ft.state.PinsOf(ctx, k)
		if err != nil || !slices.ContainsFunc(pins, func(p pinset.Pin) bool { return !ft.isAway(ctx, p) }) {
			return false
		}
	}
	return true
}

func (b *Blocks) answerMissing(_ context.Context, _ peer.ID, r ask.Item) (ask.None, error) {
	b.searchFor(r.CID)
	return ask.None{}, nil
}

func (b *Blocks) searchFor(block cid.Cid) {
	if b.repairs != nil && block.Defined() {
		b.repairs.SearchFor(block)
	}
}
