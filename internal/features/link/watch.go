package link

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const watchEvery = 30 * time.Second

// Watch repeats what the clusters below this peer say about their copies. A lower cluster confirms a pin
// once, and goes on listing it however many copies it loses.
type Watch struct {
	linker *Linker
	below  atomic.Pointer[[]pinset.TreeCluster] // the last answer
}

// NewWatch returns a Watch, which knows nothing until it runs.
func NewWatch(lk *Linker) *Watch { return &Watch{linker: lk} }

// Run asks until ctx ends. It returns at once if this peer has an IPFS node of its own.
func (w *Watch) Run(ctx context.Context) error {
	for {
		below := w.linker.belowSelf(ctx, nil)
		if len(below) == 0 {
			return nil
		}
		if below[0].Error == "" { // silence ends no problem, and the tracker reports it
			w.below.Store(&below)
		}
		if wait.Sleep(ctx, watchEvery) != nil {
			return nil
		}
	}
}

// Health has a finding for each cluster below, at any depth, whose items are at risk.
func (w *Watch) Health() (out []health.Finding) {
	below := w.below.Load()
	if below == nil {
		return nil
	}
	for _, c := range *below {
		if c.Risk != "" {
			out = append(out, kindAtRisk.Found(health.Args{"cluster": c.Name, "risk": c.Risk}).About(c.Name))
		}
	}
	return out
}
