package tracker

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/retention"
)

// An unlisted pin is a pin on the IPFS node that has this peer's name, but is in none of its ledgers,
// because the ledger was lost or comes from a backup. The tracker never removes it by itself.

// UnlistedPins returns the items that have an unlisted pin. It reads all pins of the node.
func (t *Tracker) UnlistedPins(ctx context.Context) (unlisted []pinset.Unlisted, err error) {
	for pin, err := range t.node.Pins(ctx) {
		if err != nil {
			return nil, err
		}
		if _, _, isGuard := t.node.Guarded(pin); isGuard || !t.prefix.Matches(pin.Name) {
			continue
		}

		c := t.node.Unwrap(pin.CID)
		known, err := t.isInLedger(ctx, pinset.V1(c), pin.Name)
		if err != nil {
			return nil, err
		}
		if !known {
			unlisted = append(unlisted, pinset.Unlisted{CID: c, Mode: pin.Mode, Name: t.prefix.ClusterName(pin.Name)})
		}
	}
	return unlisted, nil
}

// isInLedger reports whether this cluster or a former one knows the pin of an item with this name.
func (t *Tracker) isInLedger(ctx context.Context, k cid.Cid, name string) (bool, error) {
	e, err := t.account.Get(ctx, k)
	if err != nil || e.Name == name || t.isImporting(k) {
		return true, err
	}
	others, err := t.account.Others(ctx, k)
	return slices.ContainsFunc(others, func(o ledger.Entry) bool { return o.Name == name }), err
}

// findUnlistedPin returns the unlisted pin of the inspected item, and an entry that describes it.
func (t *Tracker) findUnlistedPin(ctx context.Context, g *inspection, c cid.Cid) (pin pinset.NodePin, e ledger.Entry, found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	for _, wrapped := range []bool{false, true} {
		e = ledger.Entry{V0: c.Version() == 0, Wrapped: wrapped}
		pin, err = t.node.FindPin(ctx, g.cid, e)
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return pin, e, false, err
		}
		if err == nil && t.prefix.Matches(pin.Name) {
			known, err := t.isInLedger(ctx, g.cid, pin.Name)
			return pin, e, !known, err
		}
	}
	return pin, e, false, nil
}

// DeleteUnlistedPin removes the unlisted pin of an item, if it has one. why is the result of deletion.Decide.
func (t *Tracker) DeleteUnlistedPin(ctx context.Context, c cid.Cid, why deletion.Verdict) error {
	return t.pinLocalData(ctx, c, func(g *inspection) error {
		pin, e, found, err := t.findUnlistedPin(ctx, g, c)
		if err != nil || !found {
			return err
		}
		return t.node.Unpin(ctx, g.cid, e, pin.Mode, why)
	})
}

// Claim makes a copy of data that is already on the IPFS node, with an unlisted pin or with none. The
// copy stays until enough members hold the item, even if it is not assigned here. held is false
// if the pinset has no pin of the item, or if the data is incomplete or does not fit.
func (t *Tracker) Claim(ctx context.Context, c cid.Cid, mode pinset.Mode) (held bool, err error) {
	call, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	size, err := t.node.DAGSize(call, c, mode)
	if err != nil {
		return false, pinset.Wrap(pinset.KindOf(err), err, "measure %s", c)
	}

	x := ledger.ExtentOf(mode)
	err = t.pinLocalData(ctx, c, func(g *inspection) error {
		if err := t.askState(ctx, g); err != nil || ledger.PinnedExtent(g.pins) < x {
			return err
		}
		if g.lease.Entry().Placed == ledger.Nothing && t.account.FitsStored(ctx, g.lease.Entry(), size.Bytes) {
			if err := t.claim(ctx, g, c, x, size.Bytes); err != nil {
				return err
			}
		}
		if g.lease.Entry().Placed < x || !g.lease.Entry().Retention.WasSeen() { // the copy would not go into the trash
			return nil
		}

		old := g.lease.Entry()
		old.Apply(retention.Protected{}) // the data is older than its pin
		err := g.lease.Write(ctx, old)
		held = err == nil
		return err
	})
	return held, err
}

func (t *Tracker) claim(ctx context.Context, g *inspection, c cid.Cid, x ledger.Extent, size uint64) error {
	own, as, isUnlisted, err := t.findUnlistedPin(ctx, g, c)
	if err != nil || isUnlisted && ledger.ExtentOf(own.Mode) != x {
		return err
	}

	e := &g.entry
	if isUnlisted {
		e.Name, e.V0, e.Wrapped = own.Name, as.V0, as.Wrapped
	} else if _, err := t.node.PinOf(ctx, c); err == nil || pinset.KindOf(err) != pinset.KindNotFound {
		return err // the pin is somebody else's, or a worker is about to record it
	} else {
		e.Name, e.V0 = g.assigned.Name, c.Version() == 0
	}

	e.External, e.ExternalName = ledger.Nothing, ""
	e.SetState(pinset.StatusQueued, time.Now())
	g.assigned.Record(e, len(g.pins))
	t.trash.NotePins(e, g.view, g.pins)
	return t.pinAs(ctx, g, x, size, !isUnlisted)
}
