package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/takeover"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// CodeOwnPins is the code of the finding that offers to follow the pins of the user's Kubo.
const CodeOwnPins = "own-pins"

// ownPins counts the pins that the user has made on Kubo, for as long as the cluster has none.
type ownPins struct {
	node  *ipfsNode
	state *crdtstate.State
	count atomic.Int64
}

func (o *ownPins) run(ctx context.Context) error {
	if _, isKubo := o.node.kubo(); !isKubo {
		return nil
	}

	for {
		began := time.Now()
		o.update(ctx)
		if wait.Sleep(ctx, max(time.Minute, 100*time.Since(began))) != nil {
			return nil
		}
	}
}

// update keeps the last count if Kubo does not answer. The tracker reports that.
func (o *ownPins) update(ctx context.Context) {
	kubo, isKubo := o.node.kubo()
	if !isKubo || o.state.Summary().Count > 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var n int64
	for p, err := range kubo.Pins(ctx) {
		if err != nil {
			return
		}
		if follow.IsOwnersPin(p) {
			n++
		}
	}
	o.count.Store(n)
}

func (o *ownPins) health() []health.Finding {
	n := o.count.Load()
	if n == 0 || o.state.Summary().Count > 0 {
		return nil
	}

	return []health.Finding{ownPinsFinding(int(n))}
}

// ownPinsFinding advises an import if ipfs-cluster may have made the pins. Following the node would
// lose their names and options.
func ownPinsFinding(pins int) health.Finding {
	f := kindOwnPins.Found(health.Args{"pins": english.Plural(pins, "pin", "")})
	if takeover.HasOldPeer() {
		f.Todo = pinset.Advise("to move from ipfs-cluster, see docs/guide/move-from-ipfs-cluster.md. Once all members have joined: %s", pinset.DoStateImport.With("FILE"))
	}
	return f
}
