package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// A backup belongs to the member who makes it. The peer that gets a request enforces that. The validation of
// deltas does not, because all members must accept the same ones, and those with an older version know no such rule.

// SetSources must be called before the first change of a pin. Without it, no source is followed.
func (c *Cluster) SetSources(f func(ctx context.Context, name string) (pinset.Keeper, error)) {
	c.sources = f
}

// SourceOf returns the source that has made the last of some versions of an item, and that version. It is zero for other items.
func (c *Cluster) SourceOf(ctx context.Context, versions ...pinset.Pin) (s pinset.Keeper, last pinset.Pin, err error) {
	for _, v := range slices.Backward(versions) {
		if name, ok := pinset.PurposeSource.NameOf(v.Owner); ok && c.sources != nil && v.ReplacedBy() == "" {
			s, err = c.sources(ctx, name)
			return s, v, err
		}
	}
	return pinset.Keeper{MayChange: true}, last, nil
}

// CheckBackup returns an error if a removal takes a version of another member's backup, or one that the next scan would bring back.
func (c *Cluster) CheckBackup(ctx context.Context, all ...ItemRemoval) error {
	for _, r := range all {
		s, last, err := c.SourceOf(ctx, r.Item.Versions...)
		isCurrent := last.Noted().Ends == 0 && last.ExpireAt.IsZero() // a node's pin has an end once it has left the node
		switch {
		case err != nil:
			return err
		case !s.MayChange:
			return c.othersBackupError(r.Item, s)
		case s.IsRunning && isCurrent && r.Removes(last):
			return pinset.Errorf(pinset.KindRefused, "the newest version of %q stays, because the next scan of its source would bring it back", last.Title()).
				WithHint("first stop following the source: %s\nTo also remove all its versions: %s", pinset.DoFollowRm.With(s.Name), pinset.DoFollowRmUnpin.With(s.Name))
		}
	}
	return nil
}

// checkLife returns an error if a change lets a version of another member's backup expire earlier.
func (c *Cluster) checkLife(ctx context.Context, old pinset.Pin, op pinset.Op) error {
	if p, err := pinset.Check(op.Key, op.Value); err != nil || !p.ExpiresBefore(old) {
		return err
	}
	item, err := c.ItemWith(ctx, old)
	s, _, sourceErr := c.SourceOf(ctx, item.Versions...)
	if err := cmp.Or(err, sourceErr); err != nil || s.MayChange {
		return err
	}
	return c.othersBackupError(item, s)
}

func (c *Cluster) othersBackupError(item pinset.Item, s pinset.Keeper) error {
	return pinset.Forbidden("%q is a backup of %s, and only that member or an admin can remove its versions, or let them expire", item.Name, c.members.LastNameOf(s.Follower)).
		WithHint("ask one of them")
}
