package rules

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/derived"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// scanInterval is the longest time between two scans of all pins. A scan extends the pins that are
// still in demand. It also runs without rules, because a partition can leave pins of a removed one.
const scanInterval = time.Hour

// Affected implements derived.Controller. A changed pin or size affects only its own CID. The
// rules, the members and the policy affect all.
func (rs *Rules) Affected(ctx context.Context, changes pinset.Changes) (derived.Parents, error) {
	if changes.Rescan || changes.Authority {
		if rules, err := rs.read(ctx); err != nil || len(rules) > 0 {
			rs.needsScan = true
		}
	}
	if changes.Records || rs.loop.Err() != nil || time.Until(rs.nextScan) <= 0 {
		rs.needsScan = true
	}
	if rs.needsScan {
		rs.nextScan = time.Now().Add(scanInterval)
	}

	switch {
	case rs.members.CheckWriter() != nil:
		rs.needsScan = rs.needsScan || rs.active.Load() // once this peer may write
		return nil, nil
	case rs.needsScan:
		rs.needsScan = false
		return rs.withRules(ctx, rs.scan(ctx)), nil
	case !rs.active.Load() || len(changes.CIDs)+len(changes.Sized) == 0:
		return nil, nil
	}

	return rs.withRules(ctx, func(yield func(cid.Cid, error) bool) {
		for _, c := range slices.Concat(changes.CIDs, changes.Sized) {
			if !yield(c, nil) {
				return
			}
		}
	}), nil
}

// withRules reads the rules right before it yields the parents. So a round that has waited for its
// turn cannot bring back the pins of a rule that was removed meanwhile.
func (rs *Rules) withRules(ctx context.Context, parents derived.Parents) derived.Parents {
	return func(yield func(cid.Cid, error) bool) {
		rules, err := rs.read(ctx)
		if err != nil {
			yield(cid.Undef, err)
			return
		}

		if len(rules) == 0 && !pinset.HasAny(ctx, rs.cfg.State, pinset.RulePins) {
			return
		}

		def := rs.members.Reports().View().Replication()
		now := rs.members.CorrectedNow()
		rs.plan = func(pins []pinset.Pin) (set, remove []pinset.Pin) {
			it := item{pins, rs.members.IsMember, rs.demand.count(pins[0].CID, now)}
			return plan(rules, it, def, rs.cfg.Clock.Now(), now)
		}
		parents(yield)
	}
}

// scan reads all pins, and yields the CIDs that are out of step with the rules.
func (rs *Rules) scan(ctx context.Context) derived.Parents {
	return func(yield func(cid.Cid, error) bool) {
		for pins, err := range stream.GroupByCID(rs.cfg.State.SizedPins(ctx, "")) {
			if err != nil {
				yield(cid.Undef, err)
				return
			}
			set, remove := rs.plan(pins)
			if len(set)+len(remove) > 0 && !yield(pins[0].CID, nil) {
				return
			}
		}
	}
}

// Reconcile implements derived.Controller.
func (rs *Rules) Reconcile(ctx context.Context, parent cid.Cid) (set, remove []pinset.Pin, err error) {
	pins, err := rs.cfg.State.PinsOf(ctx, parent)
	if err != nil || len(pins) == 0 {
		return nil, nil, err
	}
	size, err := rs.cfg.State.Size(ctx, parent)
	if err != nil {
		return nil, nil, err
	}

	pins = slices.Clone(pins)
	for i := range pins {
		pins[i].Size = cmp.Or(size, pins[i].Size)
	}
	set, remove = rs.plan(pins)
	return set, remove, nil
}

// Recheck implements derived.Controller.
func (rs *Rules) Recheck(context.Context) time.Duration { return time.Until(rs.nextScan) }

// write stores the pins of rules with the same checks as those of users.
func (rs *Rules) write(ctx context.Context, pins []pinset.Pin) error {
	return rs.cfg.Pins.ChangePins(ctx, pins, func(i int, _ pinset.Pin, _ bool) (pinset.Pin, bool) {
		return pins[i], !pins[i].Expired(rs.cfg.Clock.Now())
	})
}
