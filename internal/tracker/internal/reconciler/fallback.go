package reconciler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

// A pin by the node's owner counts as a copy, but the owner can remove it at any time. A fallback
// is a wrapper that pinfold pins beside it. Each inspection finds it in one of two roles:
//
//   - While the CID's own pin holds the data, the fallback is no copy and costs no space. It goes with
//     the entry, when that pin is pinfold's, or when others confirm the minimum. That deletes nothing.
//   - Otherwise it is this peer's copy, whether or not it fits. The entry is then Wrapped, and decide
//     treats it like any other. If it fits, pinfold pins the CID itself, which leads to the first role.

// AddFallback pins a fallback if the node's owner has pinned a CID of the pinset.
// See the tracker's method of this name.
func (im *Importer) AddFallback(ctx context.Context, c cid.Cid) error {
	if !im.rc.node.TakesFallbacks() {
		return nil
	}
	if im.rc.node.IsOffline() {
		return node.ErrOffline
	}

	k := pinset.V1(c)
	e, err := im.rc.account.Get(ctx, k)
	if err != nil {
		return err
	}
	if e.Exists() {
		c = e.PinnedCID(k)
	}

	// Look before taking the lease, which a fetch can hold for hours.
	pins, stateErr := im.rc.holders.Pins(ctx, k)
	pin, err := im.rc.lookUp(ctx, c)
	if err := errors.Join(stateErr, err); err != nil {
		return err
	}
	isOutdated := e.State == pinset.StatusPinned && e.External > pin.depth
	if !isOutdated && !im.rc.needsFallback(pin, pins) {
		return nil
	}

	defer im.rc.scheduler.CheckUnassigned(k) // only a worker reports a handoff replica
	return im.rc.pinLocalData(ctx, c, func(g *inspection) error { return g.addFallback(ctx) })
}

// lookUp returns the node's pin of exactly this CID. It is zero if there is none.
func (rc *Reconciler) lookUp(ctx context.Context, c cid.Cid) (nodePin, error) {
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	return asNodePin(rc.node.PinOf(ctx, c))
}

func asNodePin(p pinset.NodePin, err error) (nodePin, error) {
	switch {
	case err == nil:
		return nodePin{ledger.DepthOf(p.Mode), p.Name}, nil
	case pinset.KindOf(err) == pinset.KindNotFound:
		return nodePin{}, nil
	}
	return nodePin{}, err
}

// needsFallback reports whether a pin on the node is its owner's, and is a copy for the given pins.
func (rc *Reconciler) needsFallback(p nodePin, pins []pinset.Pin) bool {
	isOwners := !rc.prefix.Matches(p.name) && !rc.prefix.IsForeign(p.name)
	return isOwners && len(pins) > 0 && p.depth >= ledger.PinnedDepth(pins)
}

var errOwnersPinGone = errors.New("that pin has been removed")

func (g *inspection) addFallback(ctx context.Context) error {
	if err := g.readPins(ctx); err != nil {
		return err
	}
	e := &g.entry
	if !e.Exists() {
		*e = ledger.Entry{V0: e.V0}
	}
	if e.Name == "" {
		e.Name = g.assigned.Name
	}
	if err := g.inspectNode(ctx); err != nil {
		return err
	}

	if e.External > g.node.depth { // the next resync would notice that too late
		e.External = ledger.Nothing
		e.SetState(pinset.StatusQueued, time.Now())
		return cmp.Or(g.lease.Write(ctx, *e), errOwnersPinGone)
	}
	if !g.rc.needsFallback(g.node, g.pins) {
		return nil
	}

	e.Fallback = max(e.Fallback, ledger.PinnedDepth(g.pins))
	recordExternalPin(e, g.node)
	clearFailure(e)
	e.SetState(pinset.StatusPinned, time.Now())
	g.assigned.Record(e, len(g.pins))
	g.rc.trash.NotePins(e, g.view, g.pins)
	if err := g.lease.Write(ctx, *e); err != nil {
		return err
	}
	return g.pinFallback(ctx, *e)
}

// findFallback returns the fallback on the node. It is zero if there is none.
func (g *inspection) findFallback(ctx context.Context, e ledger.Entry) (nodePin, error) {
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	p, err := asNodePin(g.rc.node.FindPin(ctx, g.cid, e.OnFallback()))
	if !g.prefix.Matches(p.name) {
		return nodePin{}, err
	}
	return p, nil
}

// chooseCopy records in the inspected entry whether its fallback is this peer's copy.
func (g *inspection) chooseCopy(ctx context.Context) error {
	e := &g.entry
	g.onlyFallback = false
	if e.Fallback == ledger.Nothing {
		return nil
	}
	fallback, err := g.findFallback(ctx, *e)
	if err != nil {
		return err
	}
	plain, err := g.rc.lookUp(ctx, e.PinnedCID(g.cid))
	if err != nil {
		return err
	}

	// Unlisted data must stay, but decide would forget it if only the owner's pin held it. So for such data,
	// the fallback is always this peer's copy.
	isEnough := plain.depth >= fallback.depth && !g.prefix.IsForeign(plain.name) && !e.Retention.IsUnlisted()
	if isEnough || fallback.depth == ledger.Nothing {
		e.Wrapped = false
		return nil
	}

	g.onlyFallback = plain.depth == ledger.Nothing

	// Actual follows once the blocks are counted.
	e.Wrapped = true
	e.Name = fallback.name
	e.Fallback = fallback.depth
	e.Handoff = max(e.Handoff, fallback.depth)
	e.External = ledger.Nothing
	e.ExternalName = ""
	return nil
}

// record stores the entry of an action that neither fetches nor unpins, and updates its fallback.
func (g *inspection) record(ctx context.Context, a action) error {
	if a.verb == actForget && g.entry.Fallback > ledger.Nothing && !g.entry.Wrapped {
		if err := g.unpinFallback(ctx, g.entry); err != nil {
			return err
		}
	}
	if err := g.lease.Write(ctx, a.entry); err != nil {
		return err
	}

	if err := g.updateFallback(ctx, a.entry); err != nil {
		g.rc.cfg.Log.Debug("cannot update a fallback pin, will retry at the next resync", "cid", g.cid, "err", err)
	}
	return nil
}

// updateFallback removes the fallback of a stored entry if it can end, and otherwise makes sure that it exists.
func (g *inspection) updateFallback(ctx context.Context, e ledger.Entry) error {
	switch {
	case e.Fallback == ledger.Nothing || e.State != pinset.StatusPinned:
		return nil
	case e.Wrapped:
		if e.Desired < e.Actual || g.space.Over(e.Size) {
			return nil
		}
		e.Wrapped = false
		if pinned, err := g.pinIfAbsent(ctx, e); !pinned {
			return err
		}
	case e.Actual == ledger.Nothing && !g.othersConfirmMinimum(ctx, e):
		return g.pinFallback(ctx, e)
	}

	if err := g.unpinFallback(ctx, e); err != nil {
		return err
	}
	e.Fallback = ledger.Nothing
	return g.lease.Write(ctx, e)
}

// pinFallback pins an entry's fallback, unless the node has it.
func (g *inspection) pinFallback(ctx context.Context, e ledger.Entry) error {
	_, err := g.pinIfAbsent(ctx, e.OnFallback())
	return err
}

// pinIfAbsent makes the pin that an entry describes, unless the node has any pin of that CID. It fails
// if a block is missing, which the node would otherwise fetch without a limit.
func (g *inspection) pinIfAbsent(ctx context.Context, e ledger.Entry) (pinned bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*node.WalkTimeout)
	defer cancel()
	mode := e.Actual.Mode()
	target, _ := g.rc.node.PinTarget(g.cid, e, mode)
	if p, err := g.rc.lookUp(ctx, target); err != nil || p.depth > ledger.Nothing {
		return false, err
	}

	if _, err := g.rc.node.DAGSize(ctx, e.PinnedCID(g.cid), mode); err != nil {
		return false, err
	}
	if p, err := g.rc.lookUp(ctx, target); err != nil || p.depth > ledger.Nothing { // the owner can have pinned it during the walk
		return false, err
	}

	err = g.rc.node.Pin(ctx, g.cid, e, pinset.PinOptions{Mode: mode, Name: e.Name})
	return err == nil, err
}

var errFallbackIsCopy = errors.New("the pin beside the fallback has just been removed")

// unpinFallback removes a fallback, but only while the CID's own pin holds the same data.
func (g *inspection) unpinFallback(ctx context.Context, e ledger.Entry) error {
	others, err := g.rc.account.Others(ctx, g.cid)
	usesWrapper := func(o ledger.Entry) bool { return o.Wrapped || o.Fallback > ledger.Nothing }
	if err != nil || slices.ContainsFunc(others, usesWrapper) {
		return err // a former cluster has the same wrapper
	}

	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	for range 2 { // a direct pin that has become recursive has two wrappers
		fallback, err := g.findFallback(ctx, e)
		if err != nil || fallback.depth == ledger.Nothing {
			return err
		}
		plain, err := g.rc.lookUp(ctx, e.PinnedCID(g.cid))
		if err != nil {
			return err
		}
		if plain.depth < fallback.depth {
			return errFallbackIsCopy
		}

		if err := g.rc.node.Unpin(ctx, g.cid, e.OnFallback(), fallback.depth.Mode(), garbage()); err != nil {
			return err
		}
	}
	return nil
}

// othersReportMinimum reports whether the pins of a CID have their minimum without this peer, according to
// the status reports, and whether enough of the holders are online to confirm that.
func (rc *Reconciler) othersReportMinimum(ctx context.Context, k cid.Cid, e ledger.Entry) ([]holders.Requirement, bool) {
	pins, err := rc.holders.Pins(ctx, k)
	if err != nil || len(pins) == 0 {
		return nil, false
	}
	required, possible, err := rc.holders.Requirements(ctx, rc.holders.View(), pins, ledger.Nothing, e.Retention.FirstSeen())
	if err != nil || !possible {
		return nil, false
	}
	return required, rc.holders.IsCovered(ctx, required) && rc.holders.AreOnline(required)
}

// othersConfirmMinimum is like othersReportMinimum, and then asks the holders.
func (g *inspection) othersConfirmMinimum(ctx context.Context, e ledger.Entry) bool {
	required, reported := g.rc.othersReportMinimum(ctx, g.cid, e)
	return reported && g.rc.holders.ConfirmedNow(ctx, map[cid.Cid][]holders.Requirement{g.cid: required})[g.cid]
}

// isFallbackDue reports whether a worker should look at a fallback, because it is missing or can perhaps end.
func (rc *Reconciler) isFallbackDue(ctx context.Context, l Listing, it ledger.Replica) bool {
	e := it.Entry
	if e.Fallback == ledger.Nothing {
		return false
	}
	if e.Actual > ledger.Nothing {
		return e.Desired > ledger.Nothing // other copies have a job, or are in the trash
	}

	_, reported := rc.othersReportMinimum(ctx, it.CID, e)
	return reported || !rc.isListed(l, it.CID, e.OnFallback())
}
