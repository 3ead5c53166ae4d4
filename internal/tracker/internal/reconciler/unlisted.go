package reconciler

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/pinset"
)

// An unlisted pin is a pin on the IPFS node that has this peer's mark, but is in none of its ledgers,
// because the ledger was lost or comes from a backup. The tracker never removes it by itself.

// UnlistedPins returns the CIDs that have an unlisted pin.
// See the tracker's method of this name.
func (im *Importer) UnlistedPins(ctx context.Context) (unlisted []pinset.Unlisted, err error) {
	// Reading the whole ledger is faster than looking up each pin.
	var listed []uint64
	for it, err := range im.rc.account.All(ctx) {
		if err != nil {
			return nil, err
		}
		listed = append(listed, account.PinHash(it.Entry.PinKey(it.CID)))
	}
	slices.Sort(listed)

	for pin, err := range im.rc.node.Pins(ctx) {
		if err != nil {
			return nil, err
		}
		key := im.rc.node.KeyOf(ctx, pin)
		if _, found := slices.BinarySearch(listed, account.PinHash(key)); found || !key.Wrapped && !im.rc.prefix.Matches(pin.Name) {
			continue
		}

		known, err := im.rc.isInLedger(ctx, pinset.V1(key.CID), pin.Name, key.Wrapped)
		if err != nil {
			return nil, err
		}
		if !known {
			unlisted = append(unlisted, pinset.Unlisted{CID: key.CID, Mode: key.Depth.Mode(), Name: im.rc.prefix.ClusterName(pin.Name)})
		}
	}
	return unlisted, nil
}

// isInLedger reports whether this cluster or a former one knows the pin of a CID or its wrapper.
func (rc *Reconciler) isInLedger(ctx context.Context, k cid.Cid, name string, isWrapped bool) (bool, error) {
	knows := func(e ledger.Entry) bool {
		return name != "" && e.Name == name || isWrapped && e.Wrapped && e.Actual > ledger.Nothing
	}
	e, err := rc.account.Get(ctx, k)
	if err != nil || knows(e) || rc.IsImporting(k) {
		return true, err
	}
	others, err := rc.account.Others(ctx, k)
	return slices.ContainsFunc(others, knows), err
}

// findUnlistedPin returns the unlisted pin of the inspected CID, and an entry that describes it.
func (im *Importer) findUnlistedPin(ctx context.Context, g *inspection, c cid.Cid) (pin pinset.NodePin, e ledger.Entry, found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	for _, wrapped := range []bool{false, true} {
		e = ledger.Entry{V0: c.Version() == 0, Wrapped: wrapped}
		pin, err = im.rc.node.FindPin(ctx, g.cid, e)
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return pin, e, false, err
		}
		if err == nil && im.rc.prefix.Matches(pin.Name) {
			known, err := im.rc.isInLedger(ctx, g.cid, pin.Name, wrapped)
			return pin, e, !known, err
		}
	}
	return pin, e, false, nil
}

// DeleteUnlistedPin removes the unlisted pin of a CID, if it has one.
// See the tracker's method of this name.
func (im *Importer) DeleteUnlistedPin(ctx context.Context, c cid.Cid, why deletion.Verdict) error {
	return im.rc.pinLocalData(ctx, c, func(g *inspection) error {
		pin, e, found, err := im.findUnlistedPin(ctx, g, c)
		if err != nil || !found {
			return err
		}
		return im.rc.node.Unpin(ctx, g.cid, e, pin.Mode, why)
	})
}

// Claim makes a copy of data that is already on the IPFS node, with an unlisted pin or with none.
// See the tracker's method of this name.
func (im *Importer) Claim(ctx context.Context, c cid.Cid, mode pinset.Mode) (held bool, err error) {
	call, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	size, err := im.rc.node.DAGSize(call, c, mode)
	if err != nil {
		return false, pinset.Wrap(pinset.KindOf(err), err, "measure %s", c)
	}

	x := ledger.DepthOf(mode)
	err = im.rc.pinLocalData(ctx, c, func(g *inspection) error {
		if err := g.readPins(ctx); err != nil || ledger.PinnedDepth(g.pins) < x {
			return err
		}
		if g.lease.Entry().Actual == ledger.Nothing && im.rc.account.FitsStored(ctx, g.lease.Entry(), size.Bytes) {
			if err := im.claim(ctx, g, c, x, size.Bytes); err != nil {
				return err
			}
		}
		// A copy of which this peer has seen no pin does not count as held. It can be provisional, and would
		// then skip the trash.
		if g.lease.Entry().Actual < x || !g.lease.Entry().Retention.WasSeen() {
			return nil
		}

		// The node can have lost a pin that the ledger still has. A worker then makes it again.
		old := g.lease.Entry()
		if pin, err := im.rc.node.FindPin(call, g.cid, old); err != nil || ledger.DepthOf(pin.Mode) < x {
			return err
		}

		old.Apply(retention.Protected{}) // the data is older than its pin
		err := g.lease.Write(ctx, old)
		held = err == nil
		return err
	})
	return held, err
}

func (im *Importer) claim(ctx context.Context, g *inspection, c cid.Cid, x ledger.Depth, size uint64) error {
	own, as, isUnlisted, err := im.findUnlistedPin(ctx, g, c)
	if err != nil || isUnlisted && ledger.DepthOf(own.Mode) != x {
		return err
	}

	e := &g.entry
	if isUnlisted {
		e.Name = own.Name
		e.V0 = as.V0
		e.Wrapped = as.Wrapped
	} else if _, err := im.rc.node.PinOf(ctx, c); err == nil || pinset.KindOf(err) != pinset.KindNotFound {
		return err // the pin is somebody else's, or a worker is about to record it
	} else {
		e.Name = g.assigned.Name
		e.V0 = c.Version() == 0
	}

	e.External = ledger.Nothing
	e.ExternalName = ""
	e.SetState(pinset.StatusQueued, time.Now())
	g.assigned.Record(e, len(g.pins))
	im.rc.trash.NotePins(e, g.view, g.pins)
	return im.pinAs(ctx, g, x, size, !isUnlisted)
}
