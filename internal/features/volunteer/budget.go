package volunteer

import (
	"context"
	"sync/atomic"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// readBudget limits the bytes that a volunteer reads of one list. Kubo stores these
// blocks before they have a pin, so the disk quota does not stop them.
type readBudget struct {
	reader      func(ctx context.Context, root cid.Cid) ipld.DAGService
	limit, used atomic.Uint64
}

// renew begins a new list.
func (b *readBudget) renew(limit uint64) {
	b.limit.Store(limit)
	b.used.Store(0)
}

// check returns an error if the budget is exceeded.
func (b *readBudget) check() error {
	if limit := b.limit.Load(); b.used.Load() > limit {
		return pinset.Invalid("the published list alone is larger than the %s that you lend", pinset.FormatSize(limit)).
			WithHint("lend more space, or tell the people of the archive")
	}
	return nil
}

// open returns a reader whose Get uses up the budget.
func (b *readBudget) open(ctx context.Context, root cid.Cid) ipld.DAGService {
	return budgetedDAG{b.reader(ctx, root), b}
}

type budgetedDAG struct {
	ipld.DAGService
	budget *readBudget
}

func (d budgetedDAG) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	if err := d.budget.check(); err != nil {
		return nil, err
	}

	const smallestFile = 4 << 10 // on the disk
	nd, err := d.DAGService.Get(ctx, k)
	if err == nil {
		d.budget.used.Add(max(uint64(len(nd.RawData())), smallestFile))
	}
	return nd, err
}
