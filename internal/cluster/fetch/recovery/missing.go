package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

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

// NoteMissing is called when no member has sent a block of a DAG. It does not wait for the members.
func (rc *Recovery) NoteMissing(ctx context.Context, root, block cid.Cid) {
	pins, _ := rc.State.PinsOf(ctx, root) // after an error, the next failed read reports the block
	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Split && p.Manifest != "" })
	if i < 0 || rc.SplitPins == nil || !rc.mayReport(root) {
		return
	}
	rc.Tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) {
		if rc.reachesAllParts(ctx, pins[i]) {
			rc.searchFor(block)
			rc.Members.AskConnected(ctx, missingRequest, ask.Item{CID: block})
		}
	})
}

// mayReport reports whether missingPause is over for a root. If so, it begins the next one.
func (rc *Recovery) mayReport(root cid.Cid) bool {
	now := time.Now()
	last, known := rc.reported.LoadOrStore(root, now)
	if !known {
		return true
	}
	return now.Sub(last.(time.Time)) >= missingPause && rc.reported.CompareAndSwap(root, last, now)
}

// reachesAllParts reports whether each part of a split pin has a connected holder that reports it.
func (rc *Recovery) reachesAllParts(ctx context.Context, parent pinset.Pin) bool {
	cids, err := rc.SplitPins.PartsOf(ctx, parent)
	if err != nil || len(cids) < int(parent.Parts) {
		return false
	}
	for _, k := range cids {
		pins, err := rc.State.PinsOf(ctx, k)
		if err != nil || !slices.ContainsFunc(pins, func(p pinset.Pin) bool { return !rc.isAway(ctx, p) }) {
			return false
		}
	}
	return true
}

func (rc *Recovery) searchFor(block cid.Cid) {
	if rc.Repairs != nil && block.Defined() {
		rc.Repairs.SearchFor(block)
	}
}
