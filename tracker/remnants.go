package tracker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/remnant"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/account"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

// What an attempt leaves of a DAG with holes is unpinned, so a garbage collection would delete it. The
// worker therefore pins a remnant of these blocks before it ends. In the same write to the ledger, the
// remnant takes over the item's Partial. If the bytes counted twice, the remnant might not fit.
// Later attempts count only new blocks, because the remnant is the item's base.
//
// Package cluster/remnants puts remnants into the pinset. They are ordinary items from then on.

const (
	familyPause = 5 * time.Second // how long a fetch waits for that of a related item
	longAttempt = time.Hour       // time after which a fetch past holes stops for a moment to make a remnant
)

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

// noteParent records in a ledger entry what the item is a remnant of.
func noteParent(e *ledger.Entry, pins []pinset.Pin) {
	for _, p := range pins {
		e.Relied = e.Relied || p.HasParent() // it can be the only copy, however new it is
		if parent := p.ParentCID(); e.Parent == "" && p.IsRemnant() && parent.Defined() && parent != pinset.V1(p.CID) {
			e.Parent = pinset.CIDText(parent)
		}
	}
}

// claimFamily reports whether a worker may fetch now. Only one of an item and its remnants is
// fetched at a time, because their blocks would otherwise arrive and count twice.
func (t *Tracker) claimFamily(r *run, family cid.Cid) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.families[family] && r.family != family {
		return false
	}
	delete(t.families, r.family)
	t.families[family], r.family = true, family
	return true
}

// awaitFamily turns a fetch into a short wait.
func awaitFamily(now time.Time, a *action) {
	a.verb, a.at = actKeep, now.Add(familyPause)
	if a.entry.State != pinset.StatusQueued {
		a.entry.Retry = a.at.UnixMilli()
	}
}

// judgeRemnant decides whether this peer keeps a remnant for the sake of its parent.
func (t *Tracker) judgeRemnant(ctx context.Context, r *run, g *inspection) error {
	e := &g.entry
	if e.Parent == "" || g.assigned.Extent > ledger.Nothing || r.givingUp != nil {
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
	wasRemoved := e.FirstSeen > 0 && len(g.pins) == 0
	g.importing = g.importing || isBest && isFetched && !wasRemoved

	if len(g.pins) > 0 || g.importing {
		return nil
	}
	if e.FirstSeen == 0 && e.Held() > ledger.Nothing { // it has never got a pin, but goes through the trash all the same
		e.FirstSeen, e.FirstSeenUp = time.Now().UnixMilli(), t.uptime.now().Milliseconds()
	}
	g.awaited = isBest && t.cfg.AwaitsRemnant != nil && t.cfg.AwaitsRemnant(ctx, parent)
	return nil
}

// keepWhatExists records an attempt that has ended without the whole DAG, and pins the item's remnant. If that fails, the
// item's Partial still counts, and the next attempt tries again.
func (t *Tracker) keepWhatExists(ctx context.Context, r *run, g *inspection, a *action) error {
	if err := t.write(ctx, g, a.entry); err != nil {
		return err
	}
	hasBlocks := a.entry.UsedBytes() > 0 || t.account.RemnantSize(g.cid) > 0
	hasPin := max(g.node.extent, g.incomplete.extent) == ledger.WholeDAG
	if !hasBlocks || hasPin || a.entry.Parent != "" {
		return nil
	}

	t.account.Release(&r.reservation)
	_, err := t.makeRemnant(ctx, g.cid, &g.stored)
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound && ctx.Err() == nil {
		t.cfg.Log.Warn("cannot pin what exists of incomplete data, will retry", "cid", g.cid, "err", err)
	}
	a.entry = g.stored
	return nil
}

// MakeRemnant pins the remnant of all that the node has of an item. The error is KindNotFound if the
// item needs none, and KindConflict while the item or one of its remnants is being fetched.
func (t *Tracker) MakeRemnant(ctx context.Context, c cid.Cid) (remnant.Found, error) {
	k := pinset.V1(c)
	t.mu.Lock()
	if t.families[k] || t.queue.IsBusy(k) {
		t.mu.Unlock()
		return remnant.Found{}, pinset.Errorf(pinset.KindConflict, "%s is being fetched", c)
	}
	t.families[k] = true
	j := t.queue.GetOrAdd(k)
	due := j.Due()
	t.queue.Take(j)
	t.mu.Unlock()

	var found remnant.Found
	e, err := t.account.Get(ctx, k)
	if err == nil {
		found, err = t.makeRemnant(ctx, k, &e)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.families, k)
	if j.Changed || e.State == pinset.StatusRefused { // with a base, it needs less space
		j.Changed, due = false, time.Time{}
	}
	t.queue.Schedule(j, time.Now(), due)
	wait.Signal(t.dispatchNow)
	return found, err
}

// makeRemnant pins the remnant of an item, and updates the item's entry. The caller must have taken
// the item's job and claimed its family.
func (t *Tracker) makeRemnant(ctx context.Context, k cid.Cid, e *ledger.Entry) (remnant.Found, error) {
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
	handover := ledger.Change{CID: k, Old: *e, New: *e}
	handover.New.Partial, handover.New.MaxPartial, handover.New.Growth = 0, 0, 0
	if e.State == pinset.StatusWaiting { // otherwise each later attempt would reserve the declared size of the holes
		handover.New.Expected = 0
	}
	err = t.pinLocalData(ctx, found.Root, func(g *inspection) error { return t.pinRemnant(ctx, g, found.Bytes, handover) })
	if err != nil {
		return found, err
	}

	*e = handover.New
	return found, t.rebaseRemnants(ctx, k, found.Root)
}

// pinRemnant pins a remnant whose blocks are all on the node, and makes the given change of its parent.
func (t *Tracker) pinRemnant(ctx context.Context, g *inspection, size uint64, handover ledger.Change) error {
	if err := errors.Join(t.askState(ctx, g), t.askNode(ctx, g)); err != nil {
		return err
	}
	e := &g.entry
	if e.Held() == ledger.WholeDAG && g.node.extent == ledger.WholeDAG {
		return t.writeWithParent(ctx, g, handover)
	}
	if g.node.extent > ledger.Nothing && !g.isOurs(g.node) {
		return pinset.ErrPinnedByOwner
	}

	e.Parent, e.Seen, e.Relied = pinset.CIDText(handover.CID), true, true
	e.Place = handover.Old.Place
	if e.Name == "" {
		e.Name = t.prefix.PinName(t.prefix.ClusterName(handover.Old.Name))
	}

	var reservation quota.Reservation
	defer t.account.Release(&reservation)
	g.reservation = &reservation
	if !t.reserveRemnant(ctx, g, size, handover) {
		return pinset.Errorf(pinset.KindRefused, "%w", errOverQuota)
	}

	// Write the pin's name to the ledger first. After a crash, the tracker then knows that the pin is its own.
	e.SetState(pinset.StatusQueued, time.Now())
	if err := t.write(ctx, g, *e); err != nil {
		return err
	}
	if err := t.node.Pin(ctx, g.cid, *e, pinset.PinOptions{Name: e.Name}); err != nil {
		return err
	}

	e.Placed, e.Size = ledger.WholeDAG, size
	clearFailure(e)
	e.SetState(pinset.StatusPinned, time.Now())
	t.account.NoteStored(&reservation, size)
	return t.writeWithParent(ctx, g, handover)
}

// reserveRemnant reserves the space of a new remnant. It needs none for the blocks that count already,
// for its parent, for another remnant, or for an earlier version.
func (t *Tracker) reserveRemnant(ctx context.Context, g *inspection, size uint64, handover ledger.Change) bool {
	t.account.NoteOverlap(g.reservation, t.account.MeasureOverlap(ctx, g.cid, &g.entry, size))
	_, ok := t.account.ReserveAhead(g.reservation, g.stored.UsedBytes(), size, t.account.CountedFor(handover, g.entry))
	return ok
}

// writeWithParent writes the entries of a remnant and of its parent in one step.
func (t *Tracker) writeWithParent(ctx context.Context, g *inspection, parent ledger.Change) error {
	own := ledger.Change{CID: g.cid, Old: g.stored, New: g.entry, Reservation: g.reservation}
	if own.New == own.Old && parent.New == parent.Old {
		return nil
	}

	if err := t.account.Write(ctx, account.Synced, parent, own); err != nil {
		return err
	}
	g.stored = g.entry
	return nil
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
