package tracker

import (
	"context"
	"errors"
	"fmt"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// A copy counts only while this peer can serve it. It cannot while its IPFS node does not work,
// while the node's disk is away, and while another node runs in its place. The status report then
// says so, and lists all copies as missing. Each counts again once the node has confirmed its pin.

// restartTime is how long the IPFS node may be offline, counted from its last answer, before its
// copies stop counting.
const restartTime = time.Minute

// outageKey exists while the copies do not count because the IPFS node is offline.
var outageKey = ds.NewKey("/tracker/outage")

// resumeOutage continues an outage from before the start, so that a restart of this peer does not
// give the node another restartTime.
func (t *Tracker) resumeOutage(ctx context.Context) error {
	found, err := t.deps.Ledger.Has(ctx, outageKey)
	if found {
		t.problems.Outage.Set(errors.New("the IPFS node does not work: it has not answered since this peer started"))
	}
	return err
}

// recordOutage stores for the next start whether there is an outage.
func (t *Tracker) recordOutage(ctx context.Context, present bool) error {
	if present {
		return t.deps.Ledger.Put(ctx, outageKey, []byte{1})
	}
	return t.deps.Ledger.Delete(ctx, outageKey)
}

// cannotServe returns why none of this peer's copies counts, or no problem.
func (p *problems) cannotServe() problem {
	if p.Outage.Present() {
		return p.Outage
	}
	return p.Identity
}

// watchOutages withdraws the copies of a node that has been offline for restartTime. It never
// calls the node, which may hang.
func (t *Tracker) watchOutages(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	recorded, _ := t.deps.Ledger.Has(ctx, outageKey) // resumeOutage has reported an error
	for wait.Sleep(ctx, probeInterval) == nil {
		t.mu.Lock()
		p, swept := t.problems, t.swept
		t.mu.Unlock()
		if present := p.Outage.Present(); present != recorded && t.recordOutage(ctx, present) == nil {
			recorded = present
		}

		begins := !p.Outage.Present() && time.Since(p.Node.Since) >= restartTime
		resumes := p.Outage.Present() && !swept
		if !p.Node.Present() || !begins && !resumes {
			continue
		}
		if err := t.withdrawCopies(ctx, p.Node.Since); err != nil && ctx.Err() == nil {
			t.cfg.Log.Warn("cannot report that the IPFS node does not work, will retry", "err", err)
		}
	}
	return ctx.Err()
}

// withdrawCopies reports all copies as missing, because the node has been offline since the given time.
func (t *Tracker) withdrawCopies(ctx context.Context, since time.Time) error {
	for it, err := range t.ledger.All(ctx) {
		if err != nil {
			return err
		}
		if e := it.Entry; e.Held() > ledger.Nothing && !e.InTrash() && !e.IsUnlisted() {
			t.scheduleCheck(it.CID)
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if node := t.problems.Node; node.Present() && node.Since.Equal(since) {
		t.cfg.Log.Error("the copies on this peer do not count until the IPFS node works again", "err", node.Err)
		t.problems.Outage = problem{since, fmt.Errorf("the IPFS node does not work: %w", node.Err)}
		t.swept = true // otherwise the report from before the start would go on counting
		t.version++
	}
	return nil
}
