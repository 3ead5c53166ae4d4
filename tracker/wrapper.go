package tracker

import (
	"context"

	"github.com/pinfold/pinfold/pinset"
)

// findOwnPin is like FindPin. If another pinfold has pinned the item, it changes the entry of
// the inspection so that this peer uses a wrapper from now on.
func (t *Tracker) findOwnPin(ctx context.Context, g *inspection) (pinset.NodePin, error) {
	e := g.entry
	e.V0 = g.pinnedCID().Version() == 0
	p, err := t.node.FindPin(ctx, g.cid, e)
	if err == nil && !e.Wrapped && t.prefix.IsForeign(p.Name) {
		g.entry.Wrapped, g.entry.V0, e.Wrapped = true, e.V0, true
		p, err = t.node.FindPin(ctx, g.cid, e)
	}

	g.pinnedByOthers = false
	if e.Wrapped && err != nil {
		_, plainErr := t.node.PinOf(ctx, e.PinnedCID(g.cid))
		g.pinnedByOthers = plainErr == nil
	}
	return p, err
}
