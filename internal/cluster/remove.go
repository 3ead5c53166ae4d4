package cluster

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Unpin removes one owner's pin and returns it. It refuses to remove too many pins within
// a short time, a version that is in conflict, and what CheckBackup refuses.
func (c *Cluster) Unpin(ctx context.Context, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error) {
	if err := c.members.CheckWriter(); err != nil {
		return pinset.Pin{}, pinset.ChangeID{}, err
	}
	p, err := c.PinOrTarget(ctx, r.CID, r.Owner)
	if err != nil {
		return pinset.Pin{}, pinset.ChangeID{}, err
	}
	if pinset.PathPins.Includes(&p) {
		return c.unpinAliases(ctx, p, r)
	}
	c.noteRemoval(p)

	item, err := c.ItemWith(ctx, p)
	removal := ItemRemoval{item, []pinset.Pin{p}}
	if err == nil && !r.IfReplaced {
		err = c.CheckBackup(ctx, removal)
	}
	if err == nil && !r.Force && !r.AllVersions {
		err = removal.CheckNoConflict()
	}
	if err == nil && !r.Force {
		err = c.checkBatch(ctx, p, r.Batch)
	}
	if err != nil {
		return pinset.Pin{}, pinset.ChangeID{}, err
	}

	if r.ReplacedBy.Defined() {
		if _, exists, err := c.successor(ctx, p, r.ReplacedBy); !exists {
			return pinset.Pin{}, pinset.ChangeID{}, cmp.Or(err, keptError(r, "%s was unpinned in the meantime", r.ReplacedBy))
		}
	}
	if r.ReplacedBy.Defined() && (p.IsSplit() || !c.mayReplace(ctx, r.ReplacedBy)) {
		return c.markReplaced(ctx, p, r)
	}

	ops, err := removalOps(ctx, c.state, p, r.Replaced.Head)
	if err != nil {
		return pinset.Pin{}, pinset.ChangeID{}, err
	}

	if r.Force {
		c.members.Confirmations().Add(ctx, p.Key())
	}
	ops[0].IfReplaced = r.IfReplaced
	if isOneOfSeveral := r.AllVersions || r.IfReplaced; !isOneOfSeveral && removal.needsMark() {
		ops = append(ops, pinset.MarkAct(c.self, removal.IsWhole()))
	}
	change, err := c.state.Commit(ctx, ops...)
	if err != nil {
		return pinset.Pin{}, pinset.ChangeID{}, err
	}
	if r.ReplacedBy.Defined() || r.IfReplaced {
		if _, err := c.PinOf(ctx, r.CID, r.Owner); err == nil {
			return pinset.Pin{}, pinset.ChangeID{}, keptError(r, "it was pinned again in the meantime")
		}
	}
	if p.IsSplit() {
		c.cfg.Splitter.Removed(ctx, p)
	}
	return p, change, nil
}

// removalOps returns the changes that remove a pin; see pinset.Op for before. The pins of rules
// go together with the last other pin of a CID.
func removalOps(ctx context.Context, state State, p pinset.Pin, before cid.Cid) ([]pinset.Op, error) {
	all, err := state.PinsOf(ctx, p.CID)
	ops := []pinset.Op{{Key: p.Key(), Before: before}}
	for _, other := range all {
		switch {
		case other.Owner == p.Owner:
		case other.Type().Purpose != pinset.PurposeRule:
			return ops[:1], nil
		case len(ops) < maxOps-1: // one is left for pinset.MarkAct
			ops = append(ops, pinset.Op{Key: other.Key()})
		}
	}
	return ops, err
}

// keptError says why `pinfold pin update` has not removed the old pin.
func keptError(r pinset.Removal, why string, args ...any) error {
	return pinset.Errorf(pinset.KindConflict, "%s stays pinned, because "+why, append([]any{r.CID}, args...)...).
		WithHint("to unpin it: %s", pinset.DoPinRm.With(r.CID))
}

// checkBatch counts the removal of a pin, or returns an error if that would exceed the policy's limit on mass
// removal. batch is the number of pins that the client wants to remove.
func (c *Cluster) checkBatch(ctx context.Context, p pinset.Pin, batch uint64) error {
	if batch > removalsAlways {
		// The limit does not apply to pins of the last day. Assume that the batch contains all of
		// them, and subtract their number.
		for _, err := range c.QueryPins(ctx, pinset.PinQuery{Since: c.cfg.Clock.Monotonic().Add(-24 * time.Hour)}) {
			if err != nil {
				return err
			}
			batch--
			if batch == 0 {
				break
			}
		}
	}
	if !c.isOld(p) && batch <= removalsAlways {
		return nil
	}
	return c.allowRemovals(max(batch, 1), 1)
}

// isOld reports whether the limit on mass removal applies to a pin. A date in the far future comes from a
// wrong clock, so such a pin counts as old.
func (c *Cluster) isOld(p pinset.Pin) bool {
	return c.cfg.Clock.Monotonic().Sub(p.Created).Abs() >= 24*time.Hour
}

func (c *Cluster) allowRemovals(planned, made uint64) error {
	return c.removals.allow(c.cfg.Clock.Monotonic(), c.state.Summary().Count, planned, made, c.state.Authority().Policy().MassRemoval)
}

const (
	removalPeriod  = 10 * time.Minute
	removalsAlways = 20 // number of removals within removalPeriod that are always allowed
)

// removalGuard stops a client that removes a large part of the pinset by mistake.
type removalGuard struct {
	mu      sync.Mutex
	began   time.Time // beginning of the current period
	removed uint64    // number of pins removed in this period
	most    uint64    // highest number of pins in this period
}

// allow returns an error if, with the planned removals, more than the given percentage of all pins would be
// removed within removalPeriod. Otherwise it counts those of them that are made now.
func (g *removalGuard) allow(now time.Time, pins, planned, made, percent uint64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.began) >= removalPeriod {
		g.began = now
		g.removed = 0
		g.most = 0
	}

	// Removals that run at the same time are counted here before they are saved, so the sum can be too high.
	g.most = max(g.most, pins)
	before := min(pins+g.removed, g.most)
	if total := g.removed + planned; planned > 0 && total > max(removalsAlways, before*percent/100) {
		return pinset.Errorf(pinset.KindRefused, "too many items are removed: this would remove %d of %d items within %s, and the limit is %d %%",
			total, before, pinset.FormatDuration(removalPeriod), percent).WithCause(pinset.ErrMassRemoval).
			WithHint("to remove them anyway, use %q, or force=true in the API. To see the limit (mass_removal): %s", pinset.DoPinRm.With("--force"), pinset.DoPolicyShow)
	}
	g.removed += made
	return nil
}
