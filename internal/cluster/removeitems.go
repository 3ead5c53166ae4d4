package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// ItemRemoval names the versions of one item that go together.
type ItemRemoval struct {
	Item pinset.Item
	Gone []pinset.Pin // the oldest first
}

// IsWhole reports whether no version stays.
func (r ItemRemoval) IsWhole() bool { return len(r.Gone) == len(r.Item.Versions) }

// Removes reports whether a version goes.
func (r ItemRemoval) Removes(v pinset.Pin) bool { return pinset.Item{Versions: r.Gone}.Index(v) >= 0 }

// needsMark reports whether another removal could be taken for a part of this one; see pinset.MarkAct.
func (r ItemRemoval) needsMark() bool {
	return len(r.Item.Versions) > 1 || r.Gone[0].MayFollowAnother()
}

// CheckNoConflict returns an error if one side of a conflict goes without the rest of its item. No other
// version has its changes, and nobody has chosen to give them up.
func (r ItemRemoval) CheckNoConflict() error {
	for _, p := range r.Gone {
		if p.Number > 0 && !r.IsWhole() && r.Item.IsInConflict(p) { // all later versions include the first one
			return pinset.Errorf(pinset.KindConflict, "version %d of %q stays, because it was made at the same time as another one, and no other version has its changes",
				p.VersionNumber(), cmp.Or(r.Item.Name, p.CID.String())).
				WithHint("to keep the files of both: %s. To remove it anyway: %s", pinset.DoPinMerge.With(p.CID), pinset.DoPinRm.With("--force", p.CID))
		}
	}
	return nil
}

// RemovalsOf groups pins by their items. Only their CIDs and owners matter, and it skips those that are gone.
func (c *Cluster) RemovalsOf(ctx context.Context, pins []pinset.Pin) (all []ItemRemoval, err error) {
	position := map[pinset.ItemKey]int{}
	for _, key := range pins {
		p, err := c.state.Pin(ctx, key.CID, key.Owner)
		if pinset.KindOf(err) == pinset.KindNotFound {
			continue
		}
		if err != nil {
			return nil, err
		}

		i, isKnown := position[p.ItemKey()]
		if !isKnown || all[i].Item.Index(p) < 0 {
			item, err := c.ItemWith(ctx, p)
			if err != nil {
				return nil, err
			}
			i = len(all)
			position[p.ItemKey()] = i
			all = append(all, ItemRemoval{Item: item})
		}
		if at, isNamed := slices.BinarySearchFunc(all[i].Gone, p, pinset.CompareVersions); !isNamed {
			all[i].Gone = slices.Insert(all[i].Gone, at, p)
		}
	}
	return all, nil
}

// CheckMassRemoval returns an error if some removals would exceed the policy's limit.
func (c *Cluster) CheckMassRemoval(all []ItemRemoval) error {
	return c.allowRemovals(c.countOld(all), 0)
}

func (c *Cluster) countOld(all []ItemRemoval) (n uint64) {
	for _, r := range all {
		for _, p := range r.Gone {
			if c.isOld(p) {
				n++
			}
		}
	}
	return n
}

// UnpinAll is UnpinItems for the result of RemovalsOf.
func (c *Cluster) UnpinAll(ctx context.Context, pins []pinset.Pin, force bool) error {
	all, err := c.RemovalsOf(ctx, pins)
	if err != nil {
		return err
	}
	return c.UnpinItems(ctx, all, force, func(ItemRemoval, pinset.ChangeID) {})
}

// UnpinItems removes the versions of each item in one commit, also those that are in conflict, and then calls
// done. It removes nothing if CheckBackup refuses, or without force, CheckMassRemoval.
func (c *Cluster) UnpinItems(ctx context.Context, all []ItemRemoval, force bool, done func(ItemRemoval, pinset.ChangeID)) error {
	err := cmp.Or(c.members.CheckWriter(), c.CheckBackup(ctx, all...))
	if err == nil && !force {
		old := c.countOld(all)
		err = c.allowRemovals(old, old)
	}
	if err != nil {
		return err
	}

	var ops []pinset.Op
	var group []ItemRemoval // share a commit, and so its mark
	progress.StepOfItems(ctx, "removing", len(all))
	for _, r := range all {
		var more []pinset.Op
		for _, p := range r.Gone {
			own, err := removalOps(ctx, c.state, p, cid.Undef)
			if err != nil {
				return err
			}
			more = append(more, own...)
		}

		if len(group) > 0 && (len(ops)+len(more) >= maxOps || r.IsWhole() != group[0].IsWhole()) {
			if err := c.commitRemovals(ctx, group, ops, force, done); err != nil {
				return err
			}
			ops, group = nil, nil
		}
		ops = append(ops, more...)
		group = append(group, r)
		progress.Item(ctx)
	}
	return c.commitRemovals(ctx, group, ops, force, done)
}

func (c *Cluster) commitRemovals(ctx context.Context, group []ItemRemoval, ops []pinset.Op, force bool, done func(ItemRemoval, pinset.ChangeID)) (err error) {
	for _, r := range group {
		for _, p := range r.Gone {
			if force {
				c.members.Confirmations().Add(ctx, p.Key())
			}
			c.noteRemoval(p)
		}
	}

	// An item with more versions than a delta can remove gets no mark, so that the trash groups them by time.
	if len(ops) < maxOps && slices.ContainsFunc(group, ItemRemoval.needsMark) {
		ops = append(ops, pinset.MarkAct(c.self, group[0].IsWhole()))
	}
	var change pinset.ChangeID
	for part := range slices.Chunk(ops, maxOps) {
		if change, err = c.state.Commit(ctx, part...); err != nil {
			return err
		}
	}

	for _, r := range group {
		for _, p := range r.Gone {
			if p.IsSplit() {
				c.cfg.Splitter.Removed(ctx, p)
			}
		}
		done(r, change)
	}
	return nil
}
