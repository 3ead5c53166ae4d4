package tracker

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// An IPFS node has one pin for each CID. If two pinfold daemons share the node, the second one
// cannot rely on the pin of the first, which goes away without notice. It pins a wrapper
// instead, a tiny block of its own that links to the item. The node then keeps the data until
// both pins are gone.

// pinTarget returns the CID and the mode of the pin that holds a part of an item on the node.
func (t *Tracker) pinTarget(k cid.Cid, e ledger.Entry, mode pinset.Mode) (cid.Cid, pinset.Mode) {
	if e.Wrapped {
		return t.prefix.Wrapper(e.PinnedCID(k), ledger.ExtentOf(mode)), pinset.Recursive
	}
	return e.PinnedCID(k), mode
}

func (t *Tracker) pinOnNode(ctx context.Context, k cid.Cid, e ledger.Entry, opts pinset.PinOptions) error {
	k, opts.Mode = t.pinTarget(k, e, opts.Mode)
	if e.Wrapped {
		opts.Base = pinset.Base{}
	}
	return t.deps.Node.Pin(ctx, k, opts)
}

// unpinOnNode is the only way in which the tracker deletes a copy. why is the result of deletion.Decide.
func (t *Tracker) unpinOnNode(ctx context.Context, k cid.Cid, e ledger.Entry, mode pinset.Mode, why deletion.Verdict) error {
	if !why.Allowed() {
		return errKeep(k)
	}
	t.cfg.Log.Debug("unpinning", "cid", k, "reason", why.Reason)
	k, mode = t.pinTarget(k, e, mode)
	return t.deps.Node.Unpin(ctx, k, mode)
}

// findPin returns the node's pin of an item, or of its wrapper if the entry has one. The error
// is KindNotFound if there is none.
func (t *Tracker) findPin(ctx context.Context, k cid.Cid, e ledger.Entry) (p pinset.NodePin, err error) {
	if !e.Wrapped {
		return t.deps.Node.PinOf(ctx, e.PinnedCID(k))
	}
	for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
		wrapper, _ := t.pinTarget(k, e, mode)
		if p, err = t.deps.Node.PinOf(ctx, wrapper); err == nil || pinset.KindOf(err) != pinset.KindNotFound {
			p.CID, p.Mode = e.PinnedCID(k), mode
			break
		}
	}
	return p, err
}

// findOwnPin is like findPin. If another pinfold has pinned the item, it changes the entry of
// the inspection so that this peer uses a wrapper from now on.
func (t *Tracker) findOwnPin(ctx context.Context, g *inspection) (pinset.NodePin, error) {
	e := g.entry
	e.V0 = g.pinnedCID().Version() == 0
	p, err := t.findPin(ctx, g.cid, e)
	if err == nil && !e.Wrapped && t.prefix.IsForeign(p.Name) {
		g.entry.Wrapped, g.entry.V0, e.Wrapped = true, e.V0, true
		p, err = t.findPin(ctx, g.cid, e)
	}

	g.pinnedByOthers = false
	if e.Wrapped && err != nil {
		_, plainErr := t.deps.Node.PinOf(ctx, e.PinnedCID(g.cid))
		g.pinnedByOthers = plainErr == nil
	}
	return p, err
}
