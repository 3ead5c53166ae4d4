package cluster

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Adding never changes another item. If an item has the CID already, the new pin gets a further
// owner; see pinset.IsFurtherOwner. The functions in this file choose that owner.

// ItemFor returns p with the owner and the place under which a user of this peer can pin it. That is
// an existing item if p has no name, or if this member has pinned the CID with this name or none.
// isOnly is false if p has no name and there are several items.
func (c *Cluster) ItemFor(ctx context.Context, p pinset.Pin) (_ pinset.Pin, isOnly bool, err error) {
	existing, err := c.state.PinsOf(ctx, p.CID)
	if err != nil {
		return p, false, err
	}

	items := c.itemsAmong(existing, p.Owner)
	if p.Name == "" && len(items) > 0 {
		return items[0], len(items) == 1, nil
	}

	for _, name := range []string{p.Name, ""} {
		for _, item := range items {
			if item.Name == name && c.wasWrittenHere(ctx, item) {
				return item, true, nil
			}
		}
	}

	p, err = c.asNewItem(p, existing)
	return p, true, err
}

// VersionOwner returns the owner under which a new version can be pinned. That is the owner of a pin
// without a name if there is one, because Kubo's clients leave such pins when they add data.
func (c *Cluster) VersionOwner(ctx context.Context, p pinset.Pin) (string, error) {
	existing, err := c.state.PinsOf(ctx, p.CID)
	if err != nil {
		return "", err
	}
	isUnnamed := func(o pinset.Pin) bool { return o.Owner == p.Owner && o.Name == "" }
	return c.versionOwner(p, slices.DeleteFunc(slices.Clone(existing), isUnnamed))
}

func (c *Cluster) wasWrittenHere(ctx context.Context, p pinset.Pin) bool {
	author, _, err := c.state.Origin(ctx, p.Key())
	return err == nil && author == c.self
}

// itemsAmong returns those pins of a CID that a user has made for an owner, and that still count.
func (c *Cluster) itemsAmong(pins []pinset.Pin, owner string) (items []pinset.Pin) {
	for _, p := range pins {
		isItem := p.Metadata[pinset.FilesMetadata] == "" && !p.Expired(c.members.Now())
		if isItem && pinset.UserOf(p.Owner) == pinset.UserOf(owner) {
			items = append(items, p)
		}
	}
	return items
}

// asNewItem makes p an item of its own beside the existing pins of its CID. It gets their place, so
// that the same members hold both, and store the data once.
func (c *Cluster) asNewItem(p pinset.Pin, existing []pinset.Pin) (_ pinset.Pin, err error) {
	items := c.itemsAmong(existing, p.Owner)
	if len(items) == 0 {
		return p, nil
	}
	if pinset.UserOf(p.Owner) != "" {
		return p, checkSameName(p, items[0])
	}
	p.Owner, p.Place = c.freeOwner(pinset.ItemOwner, p.Name, existing), cmp.Or(p.Place, allocation.PlaceOf(items[0]))
	return p, nil
}

// versionOwner returns the owner for a version p, given the existing pins of its CID.
func (c *Cluster) versionOwner(p pinset.Pin, existing []pinset.Pin) (string, error) {
	items := c.itemsAmong(existing, p.Owner)
	for _, item := range items {
		if isSameItem(item, p) {
			return item.Owner, nil
		}
	}

	other, isTaken := pinBy(items, p.Owner)
	switch {
	case !isTaken:
		return p.Owner, nil
	case pinset.UserOf(p.Owner) != "":
		return p.Owner, checkSameName(p, other)
	}
	return c.furtherVersionOwner(p, existing), nil
}

func isSameItem(a, b pinset.Pin) bool {
	return a.Name == b.Name && allocation.PlaceOf(a) == allocation.PlaceOf(b) && itemOwner(a) == itemOwner(b)
}

// itemOwner returns the owner that all versions of a pin's item count as.
func itemOwner(p pinset.Pin) string {
	if allocation.IsFollowedVersion(p) {
		return ""
	}
	return pinset.VersionsOwner(p.Owner)
}

// checkSameName refuses a second item for an owner other than the default one.
func checkSameName(p, other pinset.Pin) error {
	if other.Name == p.Name || other.Name == "" {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "the same data is already pinned as %q, and the owner %q can have only one pin of it", other.Name, p.Owner).
		WithHint("use that item, or rename it")
}

// furtherVersionOwner returns an unused owner under which p stays a version of its item.
func (c *Cluster) furtherVersionOwner(p pinset.Pin, existing []pinset.Pin) string {
	return c.freeOwner(cmp.Or(pinset.VersionsOwner(p.Owner), pinset.ItemOwner)+".", p.Name, existing)
}

// freeOwner returns an owner with the given prefix that no existing pin has. It depends on this
// member, so that members who add the same data at the same time choose different ones.
func (c *Cluster) freeOwner(prefix, name string, existing []pinset.Pin) string {
	for attempt := 0; ; attempt++ {
		owner := fmt.Sprintf("%s%.4x", prefix, sha256.Sum256(fmt.Appendf(nil, "%s %d %s", c.self, attempt, name)))
		if _, isTaken := pinBy(existing, owner); !isTaken {
			return owner
		}
	}
}

// asItem chooses the owner of an added root. Without AddOptions.From, the client speaks the API of
// Kubo or ipfs-cluster, and expects one pin for each CID.
func (a *adder) asItem(p pinset.Pin, existing []pinset.Pin) (_ pinset.Pin, err error) {
	if a.opts.From == "" {
		return p, nil
	}
	if last, found := a.lastVersion(p.Name); found {
		if allocation.IsFollowedVersion(last) { // the source must not let the new pin expire
			last.Owner = ""
		}
		p.Owner, err = a.c.versionOwner(allocation.NextVersion(last, p.CID, a.c.members.Now()), existing)
		return p, err
	}

	for _, item := range a.c.itemsAmong(existing, p.Owner) {
		if item.Name == p.Name && isFrom(&item, a.from) {
			p.Owner = item.Owner
			return p, nil
		}
	}
	return a.c.asNewItem(p, existing)
}

// keepAddedItem is called before an add replaces the pin old by p. A client of Kubo or ipfs-cluster
// expects that the pin gets its name. If old comes from `pinfold add` or the web page, it then goes
// on under a further owner. The result is p.
func (a *adder) keepAddedItem(ctx context.Context, p, old pinset.Pin, existing []pinset.Pin) (pinset.Pin, error) {
	isAddedItem := old.Owner == "" && old.Metadata[pinset.FromMetadata] != "" && !old.Expired(a.c.members.Now())
	if !isAddedItem || p.Name == old.Name {
		return p, nil
	}
	old.Owner = a.c.furtherVersionOwner(old, existing)
	op, _, err := a.c.pinOp(a.c.withoutFormerMembers(old), existing)
	if err == nil {
		_, err = a.c.state.Commit(ctx, op)
	}
	p.Metadata = maps.Clone(p.Metadata)
	delete(p.Metadata, pinset.FromMetadata)
	return p, err
}

// asImportedItem keeps an imported pin apart from an item that has the same CID and another name. If
// both were created at the same time, they are one item that was renamed.
func (c *Cluster) asImportedItem(p pinset.Pin, existing []pinset.Pin) pinset.Pin {
	items := c.itemsAmong(existing, p.Owner)
	old, exists := pinBy(items, p.Owner)
	if !exists || p.Owner != "" || p.Created.Equal(old.Created) {
		return p
	}
	if p.Name == "" || old.Name == "" {
		return p
	}

	for _, item := range items {
		if item.Name == p.Name {
			p.Owner = item.Owner
			return p
		}
	}

	p.Owner = c.furtherVersionOwner(p, existing)
	return p
}
