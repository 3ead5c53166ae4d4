package reconciler

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/pinset"
)

// What an attempt leaves of a DAG with holes is unpinned, so a garbage collection would delete it. The
// worker therefore pins a remnant of these blocks before it ends. In the same write to the ledger, the
// remnant takes over the Partial of the DAG's entry. If the bytes counted twice, the remnant might not fit.
// Later attempts count only new blocks, because the remnant is the DAG's base.
//
// Package internal/cluster/remnants puts remnants into the pinset. They have pins like other DAGs from then on.

// mayHaveRemnant reports whether a DAG is of a kind for which this peer makes remnants.
func (rc *Reconciler) mayHaveRemnant(e ledger.Entry) bool {
	return rc.cfg.Remnants != nil && e.Parent == "" && e.Actual == ledger.Nothing
}

// judgeRemnant decides whether this peer keeps a remnant for the sake of its parent.
func (g *inspection) judgeRemnant(ctx context.Context) error {
	e := &g.entry
	if err := g.rc.trash.NoteItem(ctx, e); err != nil {
		return err
	}
	if e.Parent == "" || g.assigned.Depth > ledger.Nothing || g.cause.excess != nil {
		return nil
	}

	parent := e.Family(g.cid)
	isLarger := func(o account.Remnant) bool { return o.Size > e.Size }
	isBest := g.isOurs(g.node) && !slices.ContainsFunc(g.rc.account.Remnants(parent), isLarger)

	// While this peer tries to fetch the parent, it would only fetch the same blocks again.
	of, err := g.rc.account.Get(ctx, parent)
	if err != nil {
		return err
	}
	isFetched := max(of.Desired, of.Handoff) == ledger.WholeDAG && of.Held() < ledger.WholeDAG && of.State != pinset.StatusRefused
	wasRemoved := e.Retention.WasSeen() && len(g.pins) == 0
	g.neededByParent = isBest && isFetched && e.Retention.IsItemPinned() && !wasRemoved

	if len(g.pins) > 0 || g.importing || g.neededByParent {
		return nil
	}
	if e.Held() > ledger.Nothing {
		e.Apply(retention.Orphaned{At: g.periods.At(g.now)})
	}
	g.awaited = isBest && g.rc.cfg.Remnants != nil && g.rc.cfg.Remnants.Awaits(ctx, parent)
	return nil
}

// keepWhatExists pins the remnant of an attempt that has ended without the whole DAG. If that fails, the
// entry's Partial still counts, and the next attempt tries again.
func (g *inspection) keepWhatExists(ctx context.Context) {
	e := g.lease.Entry()
	hasBlocks := e.UsedBytes() > 0 || g.rc.account.RemnantSize(g.cid) > 0
	hasPin := max(g.node.depth, g.incomplete.depth) == ledger.WholeDAG
	if !hasBlocks || hasPin || e.Parent != "" {
		return
	}

	g.rc.account.Release(&g.lease.Space)
	_, err := g.rc.makeRemnant(ctx, g.lease)
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound && ctx.Err() == nil {
		g.rc.cfg.Log.Debug("cannot pin what exists of incomplete data, will retry", "cid", g.cid, "err", err)
	}
}

// KeepFetched pins what has arrived of the DAGs that no member has, so that a garbage collection
// can follow.
// See the tracker's method of this name.
func (rc *Reconciler) KeepFetched(ctx context.Context) error {
	if rc.cfg.Remnants == nil {
		return nil
	}

	defer rc.scheduler.Hold()()
	replaceable, err := rc.scheduler.PauseRareFetches(ctx)
	if err != nil {
		return err
	}

	for _, k := range rc.scheduler.Unfetched() {
		if replaceable[k] {
			continue
		}
		if err := rc.keepUnpinned(ctx, k); err != nil && !isBeyondHelp(err) {
			return pinset.Wrap(pinset.KindOf(err), err, "pin what has arrived of %s", k)
		}
	}
	return nil
}

// keepUnpinned makes the remnant of a CID that has unpinned blocks, whoever has its lease.
func (rc *Reconciler) keepUnpinned(ctx context.Context, k cid.Cid) error {
	needsRemnant := func(e ledger.Entry) bool { return e.UsedBytes() > 0 && rc.mayHaveRemnant(e) }
	if e, err := rc.account.Get(ctx, k); err != nil || !needsRemnant(e) {
		return err
	}

	l, err := rc.scheduler.Preempt(ctx, k)
	if err != nil {
		return err
	}
	defer l.ReleaseToWait()

	if needsRemnant(l.Entry()) {
		_, err = rc.makeRemnant(ctx, l)
	}
	return err
}

// isBeyondHelp reports whether a retry of makeRemnant would fail in the same way, so that a garbage
// collection need not wait for it.
func isBeyondHelp(err error) bool {
	switch pinset.KindOf(err) {
	case pinset.KindNotFound, pinset.KindConflict, pinset.KindRefused, pinset.KindInvalid:
		return true
	}
	return errors.Is(err, pinset.ErrDiskFull)
}

// MakeRemnant pins the remnant of all that the node has of a DAG.
// See the tracker's method of this name.
func (rc *Reconciler) MakeRemnant(ctx context.Context, c cid.Cid) (remnant.Found, error) {
	l, err := rc.scheduler.TryAcquireFamily(ctx, pinset.V1(c))
	if err != nil {
		return remnant.Found{}, err
	}
	if l == nil {
		return remnant.Found{}, pinset.Errorf(pinset.KindConflict, "%s is being fetched", c)
	}

	defer l.ReleaseToWait()
	return rc.makeRemnant(ctx, l)
}

// makeRemnant pins the remnant of a DAG, and updates the DAG's entry. The caller must have claimed
// its family.
func (rc *Reconciler) makeRemnant(ctx context.Context, parent *scheduler.Lease) (remnant.Found, error) {
	k := parent.CID()
	isCluster := rc.node.IsCluster() // that one makes its own remnants
	if rc.cfg.Remnants == nil || isCluster {
		return remnant.Found{}, pinset.NotFound("this computer makes no remnants")
	}

	began := time.Now()
	found, err := rc.cfg.Remnants.Prepare(ctx, k)
	if err != nil {
		return found, err
	}

	// If a garbage collection has just taken a block, the node would wait for it.
	ctx, cancel := context.WithTimeout(ctx, time.Minute+20*time.Since(began))
	defer cancel()
	handover := scheduler.Update{Lease: parent, Entry: parent.Entry()}
	handover.Entry.Partial = 0
	handover.Entry.MaxPartial = 0
	handover.Entry.Growth = 0
	if handover.Entry.State == pinset.StatusWaiting { // otherwise each later attempt would reserve the declared size of the holes
		handover.Entry.Expected = 0
	}
	err = rc.pinLocalData(ctx, found.Root, func(g *inspection) error { return g.pinRemnant(ctx, found.Bytes, handover) })
	if err != nil {
		return found, err
	}

	// The planner cannot have seen this remnant if the item was removed before it was made.
	if pins, err := rc.holders.Pins(ctx, k); err == nil && len(pins) == 0 {
		rc.scheduler.CheckUnassigned(found.Root)
	}
	return found, rc.rebaseRemnants(ctx, k, found.Root)
}

// pinRemnant pins a remnant whose blocks are all on the node, and makes the given change of its parent.
func (g *inspection) pinRemnant(ctx context.Context, size uint64, handover scheduler.Update) error {
	if err := errors.Join(g.readPins(ctx), g.inspectNode(ctx)); err != nil {
		return err
	}
	e := &g.entry
	if e.Held() == ledger.WholeDAG && g.node.depth == ledger.WholeDAG {
		return g.rc.scheduler.Write(ctx, account.Synced, handover, scheduler.Update{Lease: g.lease, Entry: *e})
	}
	if g.node.depth > ledger.Nothing && !g.isOurs(g.node) {
		return pinset.Errorf(pinset.KindConflict, "the remnant has a pin that pinfold does not manage")
	}

	e.Parent = pinset.CIDText(handover.Lease.CID())
	e.Seen = true
	if err := g.rc.trash.NoteItem(ctx, e); err != nil {
		return err
	}
	e.PlacementKey = handover.Entry.PlacementKey
	if e.Name == "" {
		e.Name = g.rc.prefix.PinName(g.rc.prefix.ClusterName(handover.Entry.Name))
	}

	if !g.reserveRemnant(ctx, size, handover) {
		return pinset.Errorf(pinset.KindRefused, "%w", account.ErrOverQuota)
	}

	// Write the pin's name to the ledger first. After a crash, the tracker then knows that the pin is its own.
	e.SetState(pinset.StatusQueued, time.Now())
	if err := g.lease.Write(ctx, *e); err != nil {
		return err
	}
	if err := g.rc.node.Pin(ctx, g.cid, *e, pinset.PinOptions{Name: e.Name}); err != nil {
		return err
	}

	e.Actual = ledger.WholeDAG
	e.Size = size
	clearFailure(e)
	e.SetState(pinset.StatusPinned, time.Now())
	g.rc.account.NoteStored(&g.lease.Space, size)
	return g.rc.scheduler.Write(ctx, account.Synced, handover, scheduler.Update{Lease: g.lease, Entry: *e})
}

// reserveRemnant reserves the space of a new remnant. It needs none for the blocks that count already,
// for its parent, for another remnant, or for an earlier version.
func (g *inspection) reserveRemnant(ctx context.Context, size uint64, handover scheduler.Update) bool {
	g.rc.account.NoteOverlap(&g.lease.Space, g.rc.account.MeasureOverlap(ctx, g.cid, &g.entry, size))
	_, ok := g.rc.account.ReserveAhead(&g.lease.Space, g.lease.Entry().UsedBytes(), size, g.rc.account.CountedFor(handover.Lease.CID(), handover.Lease.Entry(), g.entry))
	return ok
}

// rebaseRemnants makes the largest remnant of a DAG the base of the others. The largest can contain the blocks
// of several smaller ones, but an entry has only one base. If the largest named a smaller one as its base, the
// blocks that it shares with the rest would count twice.
func (rc *Reconciler) rebaseRemnants(ctx context.Context, parent, largest cid.Cid) error {
	all := rc.account.Remnants(parent)
	if len(all) <= 2 { // one is the base of the other
		return nil
	}

	top, err := rc.account.Get(ctx, largest)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(r account.Remnant) bool { return r.CID.String() == top.Base }) {
		found := top.WithBaseOf(ledger.Entry{})
		base, baseSize := rc.account.FindBase(largest, pinset.PlacementKey(top.PlacementKey))
		rc.account.MeasureShared(ctx, largest, &found, top.Size, base, baseSize)
		if err := rc.storeBase(ctx, largest, found); err != nil {
			return err
		}
	}

	for _, r := range all {
		e, err := rc.account.Get(ctx, r.CID)
		if err == nil && r.CID != largest && e.Base != largest.String() {
			rc.account.MeasureShared(ctx, r.CID, &e, e.Size, largest, top.Size)
			err = rc.storeBase(ctx, r.CID, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
