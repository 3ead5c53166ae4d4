package reconciler

import (
	"context"
	"errors"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/pinset"
)

// To take over or adopt a pin, the tracker gives it pinfold's name. For that, Kubo removes the pin, walks
// the DAG, and pins it again. If the request ends early, the data has no pin. So a guard holds the
// data meanwhile: a pin of a tiny block that links to it. The resync finds guards that a crash has
// left, and removes them once the data has a pin of its own.

// Reasons for leaving a pin alone.
const (
	LeftNamed      = "it has a name on Kubo, and ipfs-cluster gives none"
	LeftNotOurs    = "it is not one of the pins that have lost pinfold's name"
	LeftOtherMode  = "Kubo and ipfs-cluster disagree whether it is direct or recursive"
	LeftNotPinned  = "it is not pinned in pinfold: it was not imported, has expired, or was removed"
	LeftOtherPin   = "pinfold keeps the same data with another pin"
	LeftIncomplete = "Kubo lacks some of its blocks; see `ipfs pin verify`"
	LeftNoSpace    = "it does not fit into the space that you lend; see `pinfold config get give`"
)

// TakeOver turns a pin without a name on the IPFS node into a pin by pinfold.
// See the tracker's method of this name.
func (im *Importer) TakeOver(ctx context.Context, c cid.Cid, o pinset.TakeOverOptions) (pinset.TakeOver, error) {
	if !im.rc.holders.HasPinset() {
		return pinset.TakeOver{}, pinset.Errorf(pinset.KindUnavailable, "this computer does not have the whole list of items yet").WithHint("try again when another member is online")
	}
	out, err := im.planTakeOver(ctx, c, o)
	if err != nil || o.DryRun || out.Outcome != pinset.PinTaken {
		return out, pinset.Wrap(pinset.KindOf(err), err, "check the pin of %s", c)
	}

	err = im.rename(ctx, c, func(g *inspection) (err error) {
		out, err = im.takeOver(ctx, g, c, o)
		return err
	})
	if err != nil {
		return pinset.TakeOver{}, pinset.Wrap(pinset.KindOf(err), err, "take over the pin of %s", c)
	}
	return out, nil
}

// rename is like pinLocalData, for a function that adds a guard. The resync leaves that guard alone meanwhile.
func (im *Importer) rename(ctx context.Context, c cid.Cid, pin func(g *inspection) error) error {
	settled := im.rc.markImporting(pinset.V1(c))
	if err := im.rc.pinLocalData(ctx, c, pin); err != nil {
		time.AfterFunc(scheduler.LatePinWindow, settled) // the node may still be working on the request
		return err
	}
	settled()
	return nil
}

func leftAlone(reason string) pinset.TakeOver {
	return pinset.TakeOver{Outcome: pinset.PinLeft, Reason: reason}
}

// planTakeOver returns what TakeOver would do now, if the data is complete and fits.
func (im *Importer) planTakeOver(ctx context.Context, c cid.Cid, o pinset.TakeOverOptions) (pinset.TakeOver, error) {
	call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	pin, err := im.rc.node.PinOf(call, c)
	if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
		return pinset.TakeOver{Outcome: pinset.PinAbsent}, im.rc.node.IdentityError()
	}

	e, ledgerErr := im.rc.account.Get(ctx, pinset.V1(c))
	pins, assigned, stateErr := im.rc.holders.Read(ctx, im.rc.holders.View(), pinset.V1(c))
	former, formerErr := im.rc.cfg.LostNames.find(ctx, c, pin.Mode)
	isRemoved := ledger.PinnedDepth(pins) < ledger.DepthOf(o.Mode)
	switch err := errors.Join(err, ledgerErr, stateErr, formerErr, im.rc.node.IdentityError()); {
	case err != nil:
		return pinset.TakeOver{}, err
	case im.rc.prefix.Matches(pin.Name):
		return pinset.TakeOver{Outcome: pinset.PinOurs}, nil
	case o.Objection != "":
		return leftAlone(o.Objection), nil
	case o.LostName && (!former.Exists() || pin.Name != "" || pin.Mode != o.Mode):
		return leftAlone(LeftNotOurs), nil
	case pin.Name != "":
		return leftAlone(LeftNamed), nil
	case pin.Mode != o.Mode:
		return leftAlone(LeftOtherMode), nil
	case isRemoved && !o.LostName:
		return leftAlone(LeftNotPinned), nil
	case e.Exists() && (e.Wrapped || e.V0 != (c.Version() == 0)):
		return leftAlone(LeftOtherPin), nil
	case pin.Incomplete:
		return leftAlone(LeftIncomplete), nil
	}
	return pinset.TakeOver{Outcome: pinset.PinTaken, Removed: isRemoved, Spare: !isRemoved && assigned.Depth == ledger.Nothing}, nil
}

func (im *Importer) takeOver(ctx context.Context, g *inspection, c cid.Cid, o pinset.TakeOverOptions) (pinset.TakeOver, error) {
	call, cancel := context.WithTimeout(ctx, 2*node.WalkTimeout)
	defer cancel()
	size, err := im.rc.node.DAGSize(call, c, o.Mode)
	switch {
	case err != nil && pinset.KindOf(err) == pinset.KindNotFound:
		return leftAlone(LeftIncomplete), nil
	case err != nil:
		return pinset.TakeOver{}, err
	case !im.rc.account.FitsStored(ctx, g.lease.Entry(), size.Bytes):
		return leftAlone(LeftNoSpace), nil
	}

	if err := im.rc.node.AddGuard(call, c, o.Mode); err != nil {
		return pinset.TakeOver{}, err
	}

	out, err := im.planTakeOver(ctx, c, o) // look again, because the steps above can take long
	if err == nil && out.Outcome == pinset.PinTaken {
		out.Bytes = size.Bytes
		err = im.pinGuarded(ctx, g, c, o.Mode, size.Bytes)
	}
	if err != nil {
		return pinset.TakeOver{}, err
	}
	return out, im.rc.node.RemoveGuard(ctx, c, o.Mode)
}

// regainEntry gives a pin that has lost its name its former entry, if the ledger has dropped it since.
// Otherwise unlisted data would count as removed.
func (im *Importer) regainEntry(ctx context.Context, g *inspection, c cid.Cid, mode pinset.Mode) error {
	former, err := im.rc.cfg.LostNames.find(ctx, c, mode)
	if err == nil && former.Exists() && !g.entry.Exists() {
		g.entry = ledger.Entry{Name: former.Name, Parent: former.Parent, PlacementKey: former.PlacementKey, Retention: former.Retention}
		g.entry.Apply(retention.Regained{})
	}
	return err
}

// pinGuarded makes pinfold's pin of data that a guard holds. A copy that is not assigned to this
// peer becomes a handoff replica, which stays until the holders confirm theirs. size is in
// bytes, or 0 if it is unknown.
func (im *Importer) pinGuarded(ctx context.Context, g *inspection, c cid.Cid, mode pinset.Mode, size uint64) error {
	if err := errors.Join(g.readPins(ctx), im.regainEntry(ctx, g, c, mode)); err != nil {
		return err
	}
	e := &g.entry
	x := ledger.DepthOf(mode)
	g.node = nodePin{depth: x}           // without a name, so that pinAs replaces it
	if len(g.pins) > 0 || e.Name == "" { // the trash shows the name that a removed item had
		e.Name = g.assigned.Name
	}
	e.V0 = c.Version() == 0
	e.External = ledger.Nothing
	e.ExternalName = ""
	e.Apply(retention.Protected{}) // the data is older than its pin
	e.SetState(pinset.StatusQueued, time.Now())
	g.assigned.Record(e, 1)                 // the pinset has had a pin, even if it was just removed
	im.rc.trash.NotePins(e, g.view, g.pins) // so that a removal goes through the trash from now on
	if err := im.pinAs(ctx, g, x, size, true); err != nil {
		return err
	}
	if x == ledger.WholeDAG && size > 0 && g.assigned.Rank >= 0 {
		im.rc.cfg.Sizes.PublishSize(c, size, g.assigned.Rank)
	}
	return im.rc.cfg.LostNames.forget(ctx, g.cid)
}

// ClearGuard removes a guard that an interrupted TakeOver or Adopt has left. If the data has lost its own
// pin, ClearGuard pins it first.
func (im *Importer) ClearGuard(ctx context.Context, guard pinset.NodePin) error {
	c, mode, _ := im.rc.node.Guarded(guard)
	if im.rc.IsImporting(pinset.V1(c)) {
		return nil
	}

	return im.rc.pinLocalData(ctx, c, func(g *inspection) error {
		call, cancel := context.WithTimeout(ctx, node.WalkTimeout)
		defer cancel()
		if _, err := im.rc.node.PinOf(call, guard.CID); err != nil { // TakeOver can have finished since the pins were listed
			return err
		}

		pin, err := im.rc.node.PinOf(call, c)
		switch {
		case err != nil && pinset.KindOf(err) == pinset.KindNotFound:
			if _, err = im.rc.node.DAGSize(call, guard.CID, guard.Mode); err == nil { // with missing blocks, Kubo would search for a long time
				err = im.pinGuarded(ctx, g, c, mode, 0)
			}
		case err == nil && ledger.DepthOf(pin.Mode) < ledger.DepthOf(mode):
			return nil // only the guard holds the whole DAG
		}

		if err != nil {
			return err
		}
		return im.rc.node.RemoveGuard(ctx, c, mode)
	})
}
