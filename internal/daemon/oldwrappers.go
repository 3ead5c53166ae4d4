package daemon

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// oldWrappers counts the pins that this peer has made on Kubo with an earlier key. No ledger has them, so they stay.
type oldWrappers struct {
	node   *ipfsNode
	former []peer.ID
	found  atomic.Pointer[[]health.Finding]
}

func (o *oldWrappers) run(ctx context.Context) error {
	if _, isKubo := o.node.kubo(); isKubo && len(o.former) > 0 {
		o.update(ctx)
		wait.Every(ctx, time.Hour, func() { o.update(ctx) })
	}
	return nil
}

// update keeps the last count if Kubo does not answer. The tracker reports that.
func (o *oldWrappers) update(ctx context.Context) {
	kubo, _ := o.node.kubo()
	counts := map[string]int{}
	for p, err := range kubo.Pins(ctx) {
		if err != nil {
			return
		}
		counts[wrapper.MarkIn(p.Name)]++
	}

	var found []health.Finding
	for mark, n := range counts {
		for _, id := range o.former {
			if mark != "" && strings.Contains(id.String(), mark) {
				found = append(found, kindOldWrappers.Found(health.Args{"pins": english.Plural(n, "pin", ""), "mark": mark}).About(mark))
			}
		}
	}
	o.found.Store(&found)
}

func (o *oldWrappers) health() []health.Finding {
	if found := o.found.Load(); found != nil {
		return *found
	}
	return nil
}
