package tracker

import (
	"context"
	"errors"
	"time"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/attempt"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

// rounds is how many times a worker inspects an item before it gives up.
const rounds = 4

// cause is the reason for a reconciliation. The zero value is a routine one.
type cause struct {
	freshTrash bool       // the copy is fresh trash whose space is needed
	excess     *spareCopy // set if the holders have confirmed that this peer may give up its copy
}

// work is the function of the scheduler's workers.
func (t *Tracker) work(ctx context.Context, l *scheduler.Lease) (scheduler.Outcome, error) {
	return t.reconcile(ctx, l, cause{})
}

// reconcile makes the node and the ledger agree with what this peer should hold of a CID. It fetches
// only if the lease allows that. The caller releases the lease.
func (t *Tracker) reconcile(ctx context.Context, l *scheduler.Lease, why cause) (scheduler.Outcome, error) {
	g := &inspection{lease: l, cause: why}
	err := t.inspect(ctx, g)
	for range rounds {
		if err != nil {
			return scheduler.Outcome{}, err
		}

		a := decide(g.now, g.facts)
		fetched := false
		switch a.verb {
		case actUnpin:
			err = t.unpin(ctx, g, &a)
		case actFetch:
			fetched, err = t.fetch(ctx, g, &a)
		default:
			err = l.Write(ctx, a.entry)
		}

		switch {
		case err != nil:
			return scheduler.Outcome{}, err
		case a.done():
			return scheduler.Outcome{Entry: l.Entry(), Assigned: g.assigned, At: a.at}, nil
		case fetched:
			g.setFetched(a)
			err = t.measure(ctx, g)
		default:
			err = t.inspect(ctx, g)
		}
	}
	return scheduler.Outcome{}, pinset.Errorf(pinset.KindInternal, "another program seems to keep changing the pin of %s on the IPFS node", l.CID()).
		WithHint("stop other programs that add or remove pins on your IPFS node")
}

func (a *action) done() bool {
	switch a.verb {
	case actFetch, actUnpin:
		return a.ended
	}
	return true
}

// fetch makes an attempt, if that is possible now. fetched is true if the node has confirmed a new pin.
func (t *Tracker) fetch(ctx context.Context, g *inspection, a *action) (fetched bool, err error) {
	a.ended = true
	switch {
	case g.fetched: // an attempt has just succeeded, but the node still lacks blocks
		a.entry.MaxPartial = 0
		a.entry = scheduler.BackOff(time.Now(), g.cid, a.entry, pinset.StatusPinError, errIncomplete)
	case !g.lease.MayFetch():
		if g.lease.IsSuspect() { // a user or a resync has requested this check, so the next attempt does not wait
			a.entry.Retry = 0
		}
	case !g.lease.ClaimFamily(a.entry.Family(g.cid)):
		a.entry, a.at = scheduler.WaitForFamily(time.Now(), a.entry)
	default:
		a.ended = false
	}
	if err := g.lease.Write(ctx, a.entry); err != nil || a.ended {
		return false, err
	}

	if t.cfg.KeepCopies != nil {
		defer t.cfg.KeepCopies(g.cid)() // until the blocks have a pin or a remnant
	}
	request := attempt.Request{
		Mode: a.mode, Pins: g.pins, View: g.view, Assigned: g.assigned,
		Incomplete: g.incomplete.extent > ledger.Nothing, Broken: g.broken,
	}
	request.MayKeep = t.mayHaveRemnant(a.entry) && a.mode == pinset.Recursive && !request.Incomplete && !t.node.IsCluster()
	cfg := attempt.Config{Self: t.cfg.Self, Node: t.node, Account: t.account, Connector: t.deps.Connector, Log: t.cfg.Log}
	result := attempt.New(cfg, g.lease, request).Run(ctx)
	a.entry, g.progress = result.Entry, result.Progress

	switch {
	case result.End == attempt.Fetched:
		t.fetched.Add(1)
		return true, nil
	case result.End == attempt.Interrupted:
		return false, errors.Join(result.Err, g.lease.Write(context.WithoutCancel(ctx), a.entry))
	case result.End.IsFailure():
		t.failed.Add(1)
		a.ended = true
	case result.End == attempt.NotBegun:
		a.ended = true
	}

	if result.End == attempt.OverQuota && t.node.IsCluster() && !request.Incomplete {
		t.unpinOversized(ctx, g, a)
	}
	if err := g.lease.Write(ctx, a.entry); err != nil {
		return false, err
	}
	if result.NeedsRemnant {
		t.keepWhatExists(ctx, g)
	}
	return false, nil
}

// unpinOversized unpins an item that does not fit, so that the node stops fetching it.
func (t *Tracker) unpinOversized(ctx context.Context, g *inspection, a *action) {
	call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	if err := t.node.Unpin(call, g.cid, a.entry, a.mode, garbage()); err != nil {
		t.cfg.Log.Warn("the cluster that you use as your IPFS node keeps fetching data that exceeds the disk space you lend; unpin the data there", "cluster", g.space.Cluster, "cid", g.cid, "err", err)
		return
	}
	a.entry.Partial = 0
}

var errIncomplete = errors.New("the IPFS node reports the pin, but lacks some of its blocks")

// unpin removes pinfold's pin from the IPFS node. If the facts about the item are out of
// date, the pin stays until the next inspection.
func (t *Tracker) unpin(ctx context.Context, g *inspection, a *action) error {
	if err := g.lease.Write(ctx, a.entry); err != nil {
		return err
	}
	if time.Since(g.now) > answerTime { // the node or the disk was slow, so the facts can be out of date
		return nil
	}
	if g.fetched { // the node's owner can have fetched and pinned the same data at the same time
		if err := t.askNode(ctx, g); err != nil || !g.isOurs(g.node) {
			return err
		}
	}
	if held := ledger.ExtentOf(a.mode); ledger.PinnedExtent(g.pins) < held {
		if pins, err := t.holders.Pins(ctx, g.cid); err != nil || ledger.PinnedExtent(pins) >= held {
			return err // the removal was undone during the write
		}
	}

	g.lease.ShowUnpinning()
	call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	err := t.node.Unpin(call, g.cid, a.entry, a.mode, a.why)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !t.node.NoteWrite(err) && pinset.KindOf(err) == pinset.KindUnavailable {
		return t.node.Failed(err)
	}

	a.entry = scheduler.BackOff(time.Now(), g.cid, a.entry, pinset.StatusUnpinError, err)
	a.ended = true
	return g.lease.Write(ctx, a.entry)
}
