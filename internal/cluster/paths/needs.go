package paths

import (
	"cmp"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// needs contains the targets and folder pins that some aliases need.
type needs struct {
	pins     map[string]*pinset.Pin // by their keys
	policy   pinset.Replication     // copies of a pin that sets none
	isMember func(peer.ID) bool
	isolated bool // whether pins may name no gateway
}

// add notes the pins for one address of an alias, as far as it is resolved.
func (n *needs) add(alias pinset.Pin, at pinset.Address, r pinset.Resolution) {
	shared := pinset.Pin{
		Tags: alias.Tags, By: alias.By, Priority: alias.Priority, Rescued: alias.Rescued, Created: alias.Created,
		Origins: alias.Origins, Gateway: alias.Gateway,
	}
	if n.isolated {
		shared.Gateway = ""
	}
	alias = alias.WithoutFormerMembers(n.isMember)

	folder := shared
	folder.Owner = pinset.OwnerOfFolders(alias.Owner, at.Root)
	folder.Name = pinset.FolderName
	folder.Replication, folder.Include = alias.PlainCopies()
	for _, linked := range r.FolderCIDs() {
		if linked == pinset.V1(at.Root) {
			linked = at.Root // a service may know only the user's spelling
		}
		folder.CID = pinset.BlockCID(linked)
		folder.Linked = linked.String()
		n.put(folder)
	}

	if !alias.IsAlias() || r.Target == "" {
		return
	}
	target := shared
	target.CID = r.TargetCID()
	target.Owner = pinset.OwnerOfTargets(alias.Owner)
	target.Name, target.Address = alias.Name, alias.Address
	target.Mode = alias.Mode
	target.Replication = alias.Replication
	target.Include = alias.Include
	target.Split = alias.Split
	target.Raid = alias.Raid
	n.put(target)
}

func (n *needs) put(p pinset.Pin) {
	key := p.Key()
	other := n.pins[key]
	switch {
	case other == nil:
		n.pins[key] = new(p)
	case p.Created.Before(other.Created):
		// In join, the first pin wins. That must be the older one, so that a further alias changes neither the
		// name nor the address of the shared pin.
		*other = n.join(p, *other)
	default:
		*other = n.join(*other, p)
	}
}

// join merges two pins of one CID into a pin that meets the options of both. If an option cannot be
// merged, such as the gateway, the value of a wins.
func (n *needs) join(a, b pinset.Pin) pinset.Pin {
	a.Mode = min(a.Mode, b.Mode) // Recursive is the lower value, and wins
	a.Replication = n.mostCopies(a.Replication, b.Replication)
	a.Include = union(a.Include, b.Include, pinset.MaxInclude)
	a.Tags = slices.DeleteFunc(slices.Clone(a.Tags), func(tag string) bool { return !slices.Contains(b.Tags, tag) })
	a.Origins = union(a.Origins, b.Origins, pinset.MaxOrigins)
	a.Gateway = cmp.Or(a.Gateway, b.Gateway)
	a.Rescued = a.Rescued || b.Rescued
	a.Split = a.Split || b.Split
	if a.Raid != b.Raid { // copies can satisfy both
		plainA, _ := a.PlainCopies()
		plainB, _ := b.PlainCopies()
		a.Replication = n.mostCopies(a.Replication, n.mostCopies(plainA, plainB))
		a.Raid = 0
	}
	if b.Priority.Before(a.Priority) {
		a.Priority = b.Priority
	}
	return a.AddedBy(b.By)
}

func (n *needs) mostCopies(a, b pinset.Replication) pinset.Replication {
	if a == b {
		return a
	}
	a, b = a.Or(n.policy), b.Or(n.policy)
	if a.Max == pinset.Everywhere || b.Max == pinset.Everywhere {
		return pinset.Replication{Min: pinset.Everywhere, Max: pinset.Everywhere}
	}
	return pinset.Replication{Min: max(a.Min, b.Min), Max: max(a.Max, b.Max)}
}

func union[T cmp.Ordered](a, b []T, limit int) []T {
	if slices.Equal(a, b) {
		return a
	}
	all := slices.Concat(a, b)
	slices.Sort(all)
	all = slices.Compact(all)
	return all[:min(len(all), limit)]
}

// inPlaceOf returns a needed pin with all that an existing one must keep, such as its manifest.
func inPlaceOf(needed, current pinset.Pin) pinset.Pin {
	needed.CID = current.CID
	needed.Linked = cmp.Or(current.Linked, needed.Linked)
	needed.Created = current.Created
	needed.Size = current.Size
	needed.Mode = min(needed.Mode, current.Mode)
	return needed.InPlaceOf(current)
}
