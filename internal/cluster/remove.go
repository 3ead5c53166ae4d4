package cluster

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/logs"
	"github.com/pinfold/pinfold/internal/progress"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Unpin removes one owner's pin and returns it. It refuses to remove too many pins within
// a short time, and a version that is in conflict.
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

	if !r.Force && !r.AllVersions {
		if err := c.checkNoConflict(ctx, p); err != nil {
			return pinset.Pin{}, pinset.ChangeID{}, err
		}
	}
	if !r.Force {
		if err := c.checkRemoval(ctx, p, r.Batch); err != nil {
			return pinset.Pin{}, pinset.ChangeID{}, err
		}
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
	change, err := c.state.Commit(ctx, ops...)
	if err != nil {
		return pinset.Pin{}, pinset.ChangeID{}, err
	}
	if r.ReplacedBy.Defined() || r.IfReplaced {
		if _, err := c.PinOf(ctx, r.CID, r.Owner); err == nil {
			return pinset.Pin{}, pinset.ChangeID{}, keptError(r, "it was pinned again in the meantime")
		}
	}
	if p.IsSplit() && c.splitter != nil {
		c.splitter.Removed(ctx, p)
	}
	return p, change, nil
}

// UnpinAll removes many pins with few commits, also versions that are in conflict. Only their CIDs and
// owners matter, and it skips those that are gone. Unless force is set, the limit on mass removal applies.
func (c *Cluster) UnpinAll(ctx context.Context, pins []pinset.Pin, force bool) error {
	if err := c.members.CheckWriter(); err != nil {
		return err
	}

	var ops []pinset.Op
	var split []pinset.Pin
	commit := func() error {
		if len(ops) == 0 {
			return nil
		}
		if _, err := c.state.Commit(ctx, ops...); err != nil {
			return err
		}
		for _, p := range split {
			c.splitter.Removed(ctx, p)
		}
		ops = nil
		split = nil
		return nil
	}

	batch := uint64(len(pins))
	progress.StepOfItems(ctx, "removing", len(pins))
	for _, key := range pins {
		progress.Item(ctx)
		p, err := c.state.Pin(ctx, key.CID, key.Owner)
		if pinset.KindOf(err) == pinset.KindNotFound {
			continue
		}
		if err == nil && !force {
			err = c.checkRemoval(ctx, p, batch)
			batch = 0 // the first check is for all of them
		}
		if err != nil {
			return err
		}

		more, err := removalOps(ctx, c.state, p, cid.Undef)
		if err == nil && len(ops)+len(more) > maxOps {
			err = commit()
		}
		if err != nil {
			return err
		}

		if force {
			c.members.Confirmations().Add(ctx, p.Key())
		}
		c.noteRemoval(p)
		ops = append(ops, more...)
		if p.IsSplit() && c.splitter != nil {
			split = append(split, p)
		}
	}
	return commit()
}

// checkNoConflict returns an error if a pin is one side of a conflict. No other version has its
// changes, and nobody has chosen to give them up.
func (c *Cluster) checkNoConflict(ctx context.Context, p pinset.Pin) error {
	if p.Number == 0 { // all later versions include the first one
		return nil
	}
	item, err := pinset.FindItem(ctx, c.state, p.ItemKey())
	if err != nil || !item.IsInConflict(p) {
		return err
	}
	return pinset.Errorf(pinset.KindConflict, "version %d of %q stays, because it was made at the same time as another one, and no other version has its changes",
		p.VersionNumber(), cmp.Or(item.Name, p.CID.String())).
		WithHint("to keep the files of both: %s. To remove it anyway: %s", pinset.DoPinMerge.With(p.CID), pinset.DoPinRm.With("--force", p.CID))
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
		case len(ops) < maxOps:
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

// checkRemoval returns an error if removing a pin would exceed the policy's limit on mass
// removal. Pins that are younger than a day can always be removed. batch is the number of
// pins that the client wants to remove.
func (c *Cluster) checkRemoval(ctx context.Context, p pinset.Pin, batch uint64) error {
	now := c.cfg.Clock.Monotonic()
	isOld := now.Sub(p.Created).Abs() >= 24*time.Hour // a date in the far future comes from a wrong clock, so such a pin counts as old
	if batch > removalsAlways {
		// The limit does not apply to pins of the last day. Assume that the batch contains all of
		// them, and subtract their number.
		for _, err := range c.QueryPins(ctx, pinset.PinQuery{Since: now.Add(-24 * time.Hour)}) {
			if err != nil {
				return err
			}
			batch--
			if batch == 0 {
				break
			}
		}
	}
	if !isOld && batch <= removalsAlways {
		return nil
	}

	limit := c.state.Authority().Policy().MassRemoval
	if err := c.removals.allow(now, c.state.Summary().Count, batch, limit); err != nil {
		return pinset.Errorf(pinset.KindRefused, "unpin %s: %w", p.CID, err).
			WithHint("to remove them anyway, use %q, or force=true in the API. To see the limit (mass_removal): %s", pinset.DoPinRm.With("--force"), pinset.DoPolicyShow)
	}
	return nil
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

// allow counts the removal of one pin, or returns an error if more than the given
// percentage of all pins would be removed within removalPeriod.
func (g *removalGuard) allow(now time.Time, pins, planned, percent uint64) error {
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
	if total := g.removed + max(planned, 1); total > max(removalsAlways, before*percent/100) {
		return pinset.Errorf(pinset.KindRefused, "too many items are removed: this would remove %d of %d items within %s, and the limit is %d %%",
			total, before, pinset.FormatDuration(removalPeriod), percent).WithCause(pinset.ErrMassRemoval)
	}
	g.removed++
	return nil
}

// asRestored returns a removed version as it comes back. If another version has taken its number meanwhile, the
// later ones would seem to include it. It then gets an entry in Seen that no other version has, so that it shows
// as a conflict.
func (c *Cluster) asRestored(ctx context.Context, p pinset.Pin) (pinset.Pin, error) {
	if len(p.Seen) == 0 {
		return p, nil
	}
	item, err := pinset.FindItem(ctx, c.state, p.ItemKey())
	hasItsNumber := func(v pinset.Pin) bool {
		return v.Number == p.Number && maps.Equal(v.Seen, p.Seen) && !pinset.SameCID(v.CID, p.CID) && !v.IsRewritten()
	}
	if slices.ContainsFunc(item.Versions, hasItsNumber) {
		p.Seen = maps.Clone(p.Seen)
		p.Seen[fmt.Sprintf("%.4x", sha256.Sum256(p.CID.Hash()))] = p.Number
	}
	return p, err
}

// Repin adds the given removed pins again, and returns them. It leaves out pins
// that have expired, and pins that somebody has already added again.
func (c *Cluster) Repin(ctx context.Context, removed []pinset.Pin) (restored []pinset.Pin, err error) {
	_, err = c.changePins(ctx, removed, func(i int, existing []pinset.Pin) (pinset.Op, error) {
		if _, exists := pinBy(existing, removed[i].Owner); exists {
			return pinset.Op{}, nil
		}
		p, err := c.asRestored(ctx, removed[i])
		if err != nil {
			return pinset.Op{}, err
		}

		op, p, err := c.pinOp(p.WithoutFormerMembers(c.members.IsMember), existing)
		if pinset.KindOf(err) == pinset.KindInvalid { // the pin has expired, or is no longer valid for another reason
			return pinset.Op{}, nil
		}
		restored = append(restored, p)
		return op, err
	})
	if err != nil {
		return nil, err
	}
	return restored, nil
}

const (
	expiryInterval = time.Minute
	expiryShare    = 50      // scans for expired pins take at most 1/50 of the time
	maxExpired     = 1 << 16 // maximum number of pins that one scan removes
)

// Run removes expired pins from the pinset until ctx ends. It searches for them when the pinset has changed, and
// when the next pin expires. It also removes replaced pins once their successors have enough copies; see
// replaced.go.
func (c *Cluster) Run(ctx context.Context) error {
	defer c.tasks.Stop()
	var seen pinset.Vector  // known changes at the time of the last scan
	var next time.Time      // time at which the next pin expires, according to the last scan
	pause := expiryInterval // time to wait before the next scan; the first scan also waits, so that more urgent tasks run first
	noteReplaced := logs.Retrying(c.log, "remove replaced pins")
	noteExpired := logs.Retrying(c.log, "remove expired pins")
	for {
		if err := wait.Sleep(ctx, pause); err != nil {
			return err
		}
		noteReplaced(ctx, c.FinishReplacements(ctx))

		pause = expiryInterval
		now := c.members.CorrectedNow()
		vector := c.state.Vector()
		if maps.Equal(seen, vector) && (next.IsZero() || now.Before(next)) || !c.mayExpirePins() {
			continue
		}

		began := c.cfg.Clock.Monotonic()
		expired, soonest, err := c.expiredPins(ctx, now)
		pause = max(pause, expiryShare*c.cfg.Clock.Monotonic().Sub(began))
		if err == nil && len(expired) > 0 {
			// Each member waits for a random time. Normally, the member with the shortest wait then
			// removes the pins for all. The wait also protects against a clock that has just jumped
			// ahead: the next messages of the other members show that this machine's clock is wrong.
			delay := expiryInterval + rand.N(time.Duration(max(1, min(c.members.Count().Online, 10)))*expiryInterval)
			err = wait.Sleep(ctx, delay)
			if c.members.CorrectedNow().Before(now) || !c.mayExpirePins() {
				continue
			}
		}
		if err == nil {
			err = c.unpinExpired(ctx, expired)
		}
		noteExpired(ctx, err)
		if err == nil {
			seen, next = vector, soonest
		}
	}
}

// mayExpirePins reports whether this peer may remove expired pins. Without contact to
// another member, its clock may be wrong.
func (c *Cluster) mayExpirePins() bool {
	a := c.members.Count()
	return c.state.Authority().CanWrite(c.self) && (a.Online > 1 || a.Members == 1)
}

// expiredPins returns up to maxExpired expired pins, and the time at which the next pin
// expires, if any.
func (c *Cluster) expiredPins(ctx context.Context, now time.Time) (expired []pinset.Pin, next time.Time, err error) {
	for p, err := range c.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.ExpiringPins}) {
		switch {
		case err != nil:
			return nil, next, err
		case p.Expired(now) && len(expired) < maxExpired:
			expired = append(expired, p)
		case next.IsZero() || p.ExpireAt.Before(next):
			next = p.ExpireAt
		}
	}
	return expired, next, nil
}

// unpinExpired removes the given pins, except those that a member has extended in the
// meantime.
func (c *Cluster) unpinExpired(ctx context.Context, expired []pinset.Pin) error {
	for group := range slices.Chunk(expired, maxOps) {
		var ops []pinset.Op
		for _, old := range group {
			p, err := c.state.Pin(ctx, old.CID, old.Owner)
			if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
				return err
			}
			if now := c.members.CorrectedNow(); err == nil && p.Expired(now) {
				ops = append(ops, pinset.Op{Key: p.Key(), ExpiredAt: now})
			}
		}

		if len(ops) == 0 {
			continue
		}
		if _, err := c.state.Commit(ctx, ops...); err != nil {
			return fmt.Errorf("remove %d expired items: %w", len(ops), err)
		}
		c.log.Debug("removed expired pins", "count", len(ops))
	}
	return nil
}
