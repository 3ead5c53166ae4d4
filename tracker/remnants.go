package tracker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/remnant"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/account"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/retention"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

// What an attempt leaves of a DAG with holes is unpinned, so a garbage collection would delete it. The
// worker therefore pins a remnant of these blocks before it ends. In the same write to the ledger, the
// remnant takes over the item's Partial. If the bytes counted twice, the remnant might not fit.
// Later attempts count only new blocks, because the remnant is the item's base.
//
// Package cluster/remnants puts remnants into the pinset. They are ordinary items from then on.

// Remnant is a remnant that this peer holds.
type Remnant = account.Remnant

// Remnants returns this peer's remnants of an item, the largest first. They include those in the trash.
func (t *Tracker) Remnants(item cid.Cid) []Remnant { return t.account.Remnants(pinset.V1(item)) }

// ItemsWithRemnants returns the items of which this peer holds remnants. It waits until Run has
// read the ledger.
func (t *Tracker) ItemsWithRemnants(ctx context.Context) ([]cid.Cid, error) {
	if err := t.account.AwaitCount(ctx); err != nil {
		return nil, err
	}
	return t.account.Parents(), nil
}

// judgeRemnant decides whether this peer keeps a remnant for the sake of its parent.
func (t *Tracker) judgeRemnant(ctx context.Context, g *inspection) error {
	e := &g.entry
	if e.Parent == "" || g.assigned.Extent > ledger.Nothing || g.cause.excess != nil {
		return nil
	}
	parent := e.Family(g.cid)
	isLarger := func(o Remnant) bool { return o.Size > e.Size }
	isBest := g.isOurs(g.node) && !slices.ContainsFunc(t.account.Remnants(parent), isLarger)

	// While this peer tries to fetch the parent, it would only fetch the same blocks again.
	of, err := t.account.Get(ctx, parent)
	if err != nil {
		return err
	}
	isFetched := max(of.Assigned, of.Temporary) == ledger.WholeDAG && of.Held() < ledger.WholeDAG && of.State != pinset.StatusRefused
	wasRemoved := e.Retention.WasSeen() && len(g.pins) == 0
	g.neededByParent = isBest && isFetched && !wasRemoved

	if len(g.pins) > 0 || g.importing || g.neededByParent {
		return nil
	}
	g.awaited = isBest && t.cfg.AwaitsRemnant != nil && t.cfg.AwaitsRemnant(ctx, parent)
	return nil
}

// keepWhatExists pins the remnant of an attempt that has ended without the whole DAG. If that fails, the
// entry's Partial still counts, and the next attempt tries again.
func (t *Tracker) keepWhatExists(ctx context.Context, g *inspection) {
	e := g.lease.Entry()
	hasBlocks := e.UsedBytes() > 0 || t.account.RemnantSize(g.cid) > 0
	hasPin := max(g.node.extent, g.incomplete.extent) == ledger.WholeDAG
	if !hasBlocks || hasPin || e.Parent != "" {
		return
	}

	t.account.Release(&g.lease.Space)
	_, err := t.makeRemnant(ctx, g.lease)
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound && ctx.Err() == nil {
		t.cfg.Log.Warn("cannot pin what exists of incomplete data, will retry", "cid", g.cid, "err", err)
	}
}

// MakeRemnant pins the remnant of all that the node has of an item. The error is KindNotFound if the
// item needs none, and KindConflict while the item or one of its remnants is being fetched.
func (t *Tracker) MakeRemnant(ctx context.Context, c cid.Cid) (remnant.Found, error) {
	l, err := t.scheduler.TryAcquireFamily(ctx, pinset.V1(c))
	if err != nil {
		return remnant.Found{}, err
	}
	if l == nil {
		return remnant.Found{}, pinset.Errorf(pinset.KindConflict, "%s is being fetched", c)
	}

	defer l.ReleaseToWait()
	return t.makeRemnant(ctx, l)
}

// makeRemnant pins the remnant of an item, and updates the item's entry. The caller must have claimed
// its family.
func (t *Tracker) makeRemnant(ctx context.Context, parent *scheduler.Lease) (remnant.Found, error) {
	k := parent.CID()
	isCluster := t.node.IsCluster() // that one makes its own remnants
	if t.cfg.PrepareRemnant == nil || isCluster {
		return remnant.Found{}, pinset.NotFound("this peer makes no remnants")
	}

	began := time.Now()
	found, err := t.cfg.PrepareRemnant(ctx, k)
	if err != nil {
		return found, err
	}

	// If a garbage collection has just taken a block, the node would wait for it.
	ctx, cancel := context.WithTimeout(ctx, time.Minute+20*time.Since(began))
	defer cancel()
	handover := scheduler.Update{Lease: parent, Entry: parent.Entry()}
	handover.Entry.Partial, handover.Entry.MaxPartial, handover.Entry.Growth = 0, 0, 0
	if handover.Entry.State == pinset.StatusWaiting { // otherwise each later attempt would reserve the declared size of the holes
		handover.Entry.Expected = 0
	}
	err = t.pinLocalData(ctx, found.Root, func(g *inspection) error { return t.pinRemnant(ctx, g, found.Bytes, handover) })
	if err != nil {
		return found, err
	}
	return found, t.rebaseRemnants(ctx, k, found.Root)
}

// pinRemnant pins a remnant whose blocks are all on the node, and makes the given change of its parent.
func (t *Tracker) pinRemnant(ctx context.Context, g *inspection, size uint64, handover scheduler.Update) error {
	if err := errors.Join(t.askState(ctx, g), t.askNode(ctx, g)); err != nil {
		return err
	}
	e := &g.entry
	if e.Held() == ledger.WholeDAG && g.node.extent == ledger.WholeDAG {
		return t.scheduler.Write(ctx, account.Synced, handover, scheduler.Update{Lease: g.lease, Entry: *e})
	}
	if g.node.extent > ledger.Nothing && !g.isOurs(g.node) {
		return pinset.ErrPinnedByOwner
	}

	e.Parent = pinset.CIDText(handover.Lease.CID())
	e.Seen = true
	e.Apply(retention.Protected{})
	e.Place = handover.Entry.Place
	if e.Name == "" {
		e.Name = t.prefix.PinName(t.prefix.ClusterName(handover.Entry.Name))
	}

	if !t.reserveRemnant(ctx, g, size, handover) {
		return pinset.Errorf(pinset.KindRefused, "%w", account.ErrOverQuota)
	}

	// Write the pin's name to the ledger first. After a crash, the tracker then knows that the pin is its own.
	e.SetState(pinset.StatusQueued, time.Now())
	if err := g.lease.Write(ctx, *e); err != nil {
		return err
	}
	if err := t.node.Pin(ctx, g.cid, *e, pinset.PinOptions{Name: e.Name}); err != nil {
		return err
	}

	e.Placed, e.Size = ledger.WholeDAG, size
	clearFailure(e)
	e.SetState(pinset.StatusPinned, time.Now())
	t.account.NoteStored(&g.lease.Space, size)
	return t.scheduler.Write(ctx, account.Synced, handover, scheduler.Update{Lease: g.lease, Entry: *e})
}

// reserveRemnant reserves the space of a new remnant. It needs none for the blocks that count already,
// for its parent, for another remnant, or for an earlier version.
func (t *Tracker) reserveRemnant(ctx context.Context, g *inspection, size uint64, handover scheduler.Update) bool {
	t.account.NoteOverlap(&g.lease.Space, t.account.MeasureOverlap(ctx, g.cid, &g.entry, size))
	_, ok := t.account.ReserveAhead(&g.lease.Space, g.lease.Entry().UsedBytes(), size, t.account.CountedFor(handover.Lease.CID(), handover.Lease.Entry(), g.entry))
	return ok
}

// rebaseRemnants makes the largest remnant of an item the base of the others. An item has only one
// base, so the largest would otherwise share its bytes with only one of several that it has joined.
func (t *Tracker) rebaseRemnants(ctx context.Context, parent, largest cid.Cid) error {
	all := t.account.Remnants(parent)
	if len(all) <= 2 { // one is the base of the other
		return nil
	}

	top, err := t.account.Get(ctx, largest)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(r Remnant) bool { return r.CID.String() == top.Base }) {
		found := top.WithBaseOf(ledger.Entry{})
		base, baseSize := t.account.FindBase(largest, pinset.Place(top.Place))
		t.account.MeasureShared(ctx, largest, &found, top.Size, base, baseSize)
		if err := t.storeBase(ctx, largest, found); err != nil {
			return err
		}
	}

	for _, r := range all {
		e, err := t.account.Get(ctx, r.CID)
		if err == nil && r.CID != largest && e.Base != largest.String() {
			t.account.MeasureShared(ctx, r.CID, &e, e.Size, largest, top.Size)
			err = t.storeBase(ctx, r.CID, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
