package reconciler

import (
	"context"
	"errors"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

// Reasons for leaving a pin alone.
const (
	LeftNamed      = "it has a name on Kubo, and ipfs-cluster gives none"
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

	err = im.rc.pinLocalData(ctx, c, func(g *inspection) (err error) {
		out, err = im.takeOver(ctx, g, c, o)
		return err
	})
	if err != nil {
		return pinset.TakeOver{}, pinset.Wrap(pinset.KindOf(err), err, "take over the pin of %s", c)
	}
	return out, nil
}

func leftAlone(reason string) pinset.TakeOver {
	return pinset.TakeOver{Outcome: pinset.PinLeft, Reason: reason}
}

// planTakeOver returns what TakeOver would do now, if the data is complete and fits.
func (im *Importer) planTakeOver(ctx context.Context, c cid.Cid, o pinset.TakeOverOptions) (pinset.TakeOver, error) {
	call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	pin, pinErr := im.rc.node.PinOf(call, c)
	if isFailure(pinErr) {
		return pinset.TakeOver{}, pinErr
	}

	e, ledgerErr := im.rc.account.Get(ctx, pinset.V1(c))
	pins, assigned, stateErr := im.rc.holders.Read(ctx, im.rc.holders.View(), pinset.V1(c))
	isSameCID := e.V0 == (c.Version() == 0)
	isOurs := e.Actual > ledger.Nothing && isSameCID && e.Wrapped == (pinErr != nil) && (e.Wrapped || im.rc.node.KeyOf(ctx, pin).IsOwn)
	switch err := errors.Join(ledgerErr, stateErr, im.rc.node.IdentityError()); {
	case err != nil:
		return pinset.TakeOver{}, err
	case isOurs || im.rc.prefix.Matches(pin.Name):
		return pinset.TakeOver{Outcome: pinset.PinOurs}, nil
	case pinErr != nil:
		return pinset.TakeOver{Outcome: pinset.PinAbsent}, nil
	case o.Objection != "":
		return leftAlone(o.Objection), nil
	case pin.Name != "":
		return leftAlone(LeftNamed), nil
	case pin.Mode != o.Mode:
		return leftAlone(LeftOtherMode), nil
	case ledger.PinnedDepth(pins) < ledger.DepthOf(o.Mode):
		return leftAlone(LeftNotPinned), nil
	case e.Exists() && !isSameCID:
		return leftAlone(LeftOtherPin), nil
	case pin.Incomplete:
		return leftAlone(LeftIncomplete), nil
	}
	return pinset.TakeOver{Outcome: pinset.PinTaken, Spare: assigned.Depth == ledger.Nothing}, nil
}

func (im *Importer) takeOver(ctx context.Context, g *inspection, c cid.Cid, o pinset.TakeOverOptions) (pinset.TakeOver, error) {
	x := ledger.DepthOf(o.Mode)
	g.assigned.V0 = g.entry.V0
	size, err := g.measureStored(ctx, x)
	switch {
	case pinset.KindOf(err) == pinset.KindNotFound:
		return leftAlone(LeftIncomplete), nil
	case err != nil:
		return pinset.TakeOver{}, err
	case !im.rc.account.FitsStored(ctx, g.lease.Entry(), size):
		return leftAlone(LeftNoSpace), nil
	}

	if err := errors.Join(g.inspectNode(ctx), g.readPins(ctx)); err != nil {
		return pinset.TakeOver{}, err
	}
	out, err := im.planTakeOver(ctx, c, o) // look again, because the steps above can take long
	if err != nil || out.Outcome != pinset.PinTaken {
		return out, err
	}
	if err := im.adopt(ctx, g, x, size); err != nil {
		return pinset.TakeOver{}, err
	}

	if x == ledger.WholeDAG && g.assigned.Rank >= 0 {
		im.rc.cfg.Sizes.PublishSize(c, size, g.assigned.Rank)
	}
	out.Bytes = size
	return out, nil
}
