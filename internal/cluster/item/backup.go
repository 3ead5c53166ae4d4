package item

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// A backup belongs to its maker for as long as it exists, also when its source is stopped. The peer that gets a request
// enforces that. The validation of deltas does not, because all members must accept the same ones, and those with an
// older version know no such rule.

// KeeperOf describes the source that has made the last of some versions of an item, and returns that version. Other items
// belong to nobody, and have no such version.
func (s *Store) KeeperOf(ctx context.Context, versions ...pinset.Pin) (_ pinset.Keeper, last pinset.Pin, _ error) {
	for _, v := range slices.Backward(versions) {
		if name, isOfSource := pinset.PurposeSource.NameOf(v.Owner); isOfSource && v.ReplacedBy() == "" {
			k, err := s.cfg.Source(ctx, name)
			return withMaker(s.cfg.State.Authority(), s.Self(), k, v), v, err
		}
	}
	return pinset.Keeper{MayChange: true}, last, nil
}

// withMaker adds who has the say about a source. last is its last version.
func withMaker(a *identity.Authority, self Self, k pinset.Keeper, last pinset.Pin) pinset.Keeper {
	var makers []peer.ID
	switch {
	case k.Follower != "":
		makers = []peer.ID{k.Follower}
	case !k.IsRunning:
		makers = BackupMakers(a, last)
	}

	for _, id := range makers {
		computers := append(membership.Computers(a, id), id)
		i := slices.IndexFunc(computers, func(id peer.ID) bool { return a.IsMember(id) || a.MayReturn(id) })
		switch {
		case self.Is(id):
			k.Maker = self.ID()
		case k.Maker == "" && i >= 0:
			k.Maker = computers[i]
		}
	}

	k.IsOthers = k.Maker != "" && !self.Is(k.Maker)
	k.MayChange = !k.IsOthers || a.Role(self.ID()) == identity.RoleAdmin
	return k
}

// checkNoBackup returns an error if an item is the backup of another member, who would get this one's files when she
// asks for her own.
func (it Item) checkNoBackup(ctx context.Context) error {
	k, _, err := it.store.KeeperOf(ctx, it.Versions...)
	if err != nil || !k.IsOthers {
		return err
	}

	maker := membership.Ref(it.store.cfg.State.Authority(), k.Maker)
	refusal := pinset.Forbidden("%q is a backup of %s, and only that member makes its versions", it.Name, maker)
	if !k.IsRunning {
		return refusal.WithHint("for an item of your own, choose another name with --name")
	}
	return refusal.WithHint("to send files for it: %s\nFor an item of your own, choose another name with --name", pinset.DoAdd.With("FILE", "--to", pinset.Name(it.Name)))
}

// BackupMakers returns the present or former member whose own source has made a version. There can be several if the
// pin does not tell which. There is none for an IPNS name, which belongs to nobody, and for a pin without a source.
func BackupMakers(a *identity.Authority, v pinset.Pin) []peer.ID {
	if v.Type().Purpose != pinset.PurposeSource {
		return nil
	}
	those := func(matches func(peer.ID) bool) []peer.ID {
		return slices.DeleteFunc(slices.Clone(a.EverMembers()), func(id peer.ID) bool { return !matches(id) })
	}
	if len(v.Seen) > 0 {
		return those(func(id peer.ID) bool { return v.IsMadeBy(id, nil) })
	}

	// An import or a new name adds to the field By. But a source names its own member as a holder, unless the
	// version is in parts, or on another node.
	hasAdded := func(id peer.ID) bool { return v.By.Overlaps(pinset.AddersOf(id)) }
	if named := those(func(id peer.ID) bool { return hasAdded(id) && slices.Contains(v.Include, id) }); len(named) > 0 {
		return named
	}
	if isOfNode := v.PlacementKey == 0; isOfNode || v.IsFollowedFolder() {
		return those(hasAdded)
	}
	return nil
}
