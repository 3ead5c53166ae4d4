package tracker

import (
	"context"
	"time"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// watchOutages withdraws the copies of a node that has been offline for restartTime. It never
// calls the node, which may hang.
func (t *Tracker) watchOutages(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	for wait.Sleep(ctx, probeInterval) == nil {
		_ = t.node.StoreOutage(ctx) // the next round tries again

		t.mu.Lock()
		swept := t.swept
		t.mu.Unlock()
		p := t.node.Status()
		resumes := p.Offline.Present() && p.Outage.Present() && !swept
		if !p.OutageIsDue() && !resumes {
			continue
		}
		if err := t.withdrawCopies(ctx, p.Offline.Since); err != nil && ctx.Err() == nil {
			t.cfg.Log.Warn("cannot report that the IPFS node does not work, will retry", "err", err)
		}
	}
	return ctx.Err()
}

// withdrawCopies reports all copies as missing, because the node has been offline since the given time.
func (t *Tracker) withdrawCopies(ctx context.Context, since time.Time) error {
	for it, err := range t.account.All(ctx) {
		if err != nil {
			return err
		}
		if e := it.Entry; e.Held() > ledger.Nothing && !e.InTrash() && !e.IsUnlisted() {
			t.scheduleCheck(it.CID)
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.node.BeginOutage(since) {
		t.swept = true // otherwise the report from before the start would go on counting
		t.version++
	}
	return nil
}
