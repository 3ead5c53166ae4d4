package cluster

import (
	"context"

	"github.com/pinfold/pinfold/pinset"
)

// A backup belongs to the member who has made it; see item.Store.KeeperOf. Every removal and every change of a pin
// passes these checks.

// CheckBackup returns an error if a removal takes a version of another member's backup, or one that the next scan would bring back.
func (c *Cluster) CheckBackup(ctx context.Context, all ...ItemRemoval) error {
	for _, r := range all {
		s, last, err := c.items.KeeperOf(ctx, r.Item.Versions...)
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

// checkMaker returns an error if a change renames a version of another member's backup, or lets it expire earlier.
func (c *Cluster) checkMaker(ctx context.Context, old pinset.Pin, op pinset.Op) error {
	p, err := pinset.Check(op.Key, op.Value)
	isRenamed, endsEarlier := p.Name != old.Name, p.ExpiresBefore(old)
	if err != nil || !isRenamed && !endsEarlier {
		return err
	}

	item, err := c.ItemWith(ctx, old)
	if err != nil {
		return err
	}
	switch s, _, err := c.items.KeeperOf(ctx, item.Versions...); {
	case err != nil:
		return err
	case isRenamed && s.IsOthers:
		return c.othersNameError(item, s)
	case endsEarlier && !s.MayChange:
		return c.othersBackupError(item, s)
	}
	return nil
}

// CheckRename returns an error if an item is another member's backup. That member finds her files by its name.
func (c *Cluster) CheckRename(ctx context.Context, item pinset.Item) error {
	s, _, err := c.items.KeeperOf(ctx, item.Versions...)
	if err != nil || !s.IsOthers {
		return err
	}
	return c.othersNameError(item, s)
}

func (c *Cluster) othersNameError(item pinset.Item, s pinset.Keeper) error {
	return pinset.Forbidden("%q is a backup of %s, and only that member can rename it", item.Name, c.members.LastNameOf(s.Maker)).
		WithHint("ask that member")
}

func (c *Cluster) othersBackupError(item pinset.Item, s pinset.Keeper) error {
	return pinset.Forbidden("%q is a backup of %s, and only that member or an admin can remove its versions, or let them expire", item.Name, c.members.LastNameOf(s.Maker)).
		WithHint("ask one of them")
}
