package cluster

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// A pin that another one replaces stays until a member who is no guest has the new data. Until then, it
// has Notes.ReplacedBy. A split pin waits for longer, and package split removes it.

// mayReplace reports whether the data of a CID is kept well enough to let the pin go that it replaces.
func (c *Cluster) mayReplace(ctx context.Context, next cid.Cid) bool {
	s, err := c.cfg.Status(ctx, next, false)
	return err == nil && c.members.MayReplace(s)
}

// finishReplacements removes the whole pins whose successors no longer rest on guests.
func (c *Cluster) finishReplacements(ctx context.Context) error {
	if c.members.CheckWriter() != nil {
		return nil
	}

	var waiting []pinset.Pin
	for p, err := range c.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.ReplacedPins}) {
		if err != nil {
			return err
		}
		if !p.IsSplit() {
			waiting = append(waiting, p)
		}
	}

	for _, p := range waiting {
		if next := c.lastSuccessor(ctx, p); !next.Defined() || !c.mayReplace(ctx, next) {
			continue
		}

		_, _, err := c.Unpin(ctx, pinset.Removal{CID: p.CID, Owner: p.Owner, Force: true, IfReplaced: true})
		if kind := pinset.KindOf(err); err != nil && kind != pinset.KindConflict && kind != pinset.KindNotFound { // others can have been faster
			return err
		}
	}
	return nil
}

// lastSuccessor returns the CID at the end of the replacements that begin with p. It is undefined if one
// of them was removed, or if they form a circle, as they can after a network partition.
func (c *Cluster) lastSuccessor(ctx context.Context, p pinset.Pin) cid.Cid {
	seen := cid.NewSet()
	for p.ReplacedBy() != "" {
		next, err := cid.Decode(p.ReplacedBy())
		if err != nil || !seen.Visit(next) {
			return cid.Undef
		}

		var exists bool
		if p, exists = c.successor(ctx, p, next); !exists {
			return cid.Undef
		}
	}
	return p.CID
}

// successor returns the pin of a CID that takes the place of p.
func (c *Cluster) successor(ctx context.Context, p pinset.Pin, next cid.Cid) (pinset.Pin, bool) {
	pins, _ := c.state.PinsOf(ctx, next) // after an error, p stays
	for _, o := range pins {
		if o.Owner == p.Owner || o.ItemKey() == p.ItemKey() {
			return o, true
		}
	}
	return pinset.Pin{}, false
}
