package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// Adding never changes another item, and a request that names only bytes or a CID never changes one that a
// person has added. If an item has the CID already, the new pin gets a further owner; see
// pinset.IsFurtherOwner. The functions in this file choose that owner.

// SharedItem returns p with the owner and the placement key of the pin that all clients share who name only a CID.
func (c *Cluster) SharedItem(ctx context.Context, p pinset.Pin) (pinset.Pin, error) {
	existing, err := c.state.PinsOf(ctx, p.CID)
	return c.asShared(p, existing), err
}

func (c *Cluster) asShared(p pinset.Pin, existing []pinset.Pin) pinset.Pin {
	if p.Owner != "" {
		return p
	}

	items := c.itemsAmong(existing, "")
	found := pinset.ClientPin(items, "")
	if found != nil && (found.IsPersonal() || found.Owner == pinset.SharedOwner) {
		p.Owner = pinset.SharedOwner
	}
	if len(items) > 0 && (found == nil || found.IsPersonal()) { // the same members then hold both, and store the data once
		p.PlacementKey = cmp.Or(p.PlacementKey, allocation.PlacementKeyOf(items[0]))
	}
	return p
}

// ItemsOf returns an owner's items with a CID. A user of this peer may change those in own without naming
// them. Another member has added those in others, or relies on them.
func (c *Cluster) ItemsOf(ctx context.Context, k cid.Cid, owner string) (own, others []pinset.Pin, err error) {
	existing, err := c.state.PinsOf(ctx, k)
	for _, item := range c.itemsAmong(existing, owner) {
		if owner != "" || !item.IsPersonal() || c.items.Self().IsAllOf(item.By) {
			own = append(own, item)
		} else {
			others = append(others, item)
		}
	}
	return own, others, err
}

// NewItem returns p with the owner, the ID and the placement key of an item of its own.
func (c *Cluster) NewItem(ctx context.Context, p pinset.Pin) (pinset.Pin, error) {
	existing, err := c.state.PinsOf(ctx, p.CID)
	if err != nil {
		return p, err
	}
	return c.asNewItem(p, existing)
}

// VersionOwner returns the owner under which a new version can be pinned. That is the owner of a pin
// without a name if there is one, because Kubo's clients leave such pins when they add data.
func (c *Cluster) VersionOwner(ctx context.Context, p pinset.Pin) (string, error) {
	existing, err := c.state.PinsOf(ctx, p.CID)
	if err != nil {
		return "", err
	}
	isUnnamed := func(o pinset.Pin) bool { return o.Owner == pinset.UserOf(p.Owner) && o.Name == "" && !o.IsPersonal() }
	return c.versionOwner(p, slices.DeleteFunc(slices.Clone(existing), isUnnamed))
}

// WasWrittenHere reports whether this member has made or last changed a pin.
func (c *Cluster) WasWrittenHere(ctx context.Context, p pinset.Pin) bool {
	if pinset.IsFurtherOwner(p.Owner) && c.items.Self().IsAmong(p.By) { // any member can have moved it to this owner
		return true
	}
	author, _, err := c.state.Origin(ctx, p.Key())
	return err == nil && c.items.Self().Is(author)
}

// itemsAmong returns those pins of a CID that a user has made for an owner, and that still count.
func (c *Cluster) itemsAmong(pins []pinset.Pin, owner string) (items []pinset.Pin) {
	for _, p := range pins {
		if !p.Expired(c.cfg.Clock.Now()) && pinset.UserOf(p.Owner) == pinset.UserOf(owner) {
			items = append(items, p)
		}
	}
	return items
}

// asNewItem makes p an item of its own beside the existing pins of its CID. It gets their placement key, so
// that the same members hold both, and store the data once.
func (c *Cluster) asNewItem(p pinset.Pin, existing []pinset.Pin) (_ pinset.Pin, err error) {
	items := c.itemsAmong(existing, p.Owner)
	if len(items) == 0 {
		return withOwnID(p), nil
	}
	if pinset.UserOf(p.Owner) != "" {
		return p, checkSameName(p, items[0])
	}

	p = p.AsNewItem(newItemID())
	p.Owner = p.Item.FurtherOwner()
	p.PlacementKey = cmp.Or(p.PlacementKey, allocation.PlacementKeyOf(items[0]))
	return p, nil
}

// withOwnID gives a new pin of the default owner a random ID. If another member adds the same data at
// the same time, the state then keeps both items.
func withOwnID(p pinset.Pin) pinset.Pin {
	if p.Owner != "" {
		return p
	}
	return p.AsNewItem(newItemID())
}

// newItemID returns an ID that no other item has.
func newItemID() pinset.ItemID { return pinset.ItemIDFor(rand.Text()) }

// versionOwner returns the owner for a version p, given the existing pins of its CID. The pin must
// have the field Item.
func (c *Cluster) versionOwner(p pinset.Pin, existing []pinset.Pin) (string, error) {
	items := c.itemsAmong(existing, p.Owner)
	for _, item := range items {
		if item.ItemKey() == p.ItemKey() {
			return item.Owner, nil
		}
	}

	user := pinset.UserOf(p.Owner)
	other, isTaken := pinBy(items, user)
	switch {
	case !isTaken:
		return user, nil
	case user != "":
		return user, checkSameName(p, other)
	}
	return p.Item.FurtherOwner(), nil
}

// checkSameName refuses a second item for an owner other than the default one.
func checkSameName(p, other pinset.Pin) error {
	if other.Name == p.Name || other.Name == "" {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "the same data is already pinned as %q, and the owner %q can have only one item of it", other.Name, p.Owner).
		WithHint("use that item, or rename it")
}

// asItem chooses the owner of an added root. Without AddOptions.From, the client speaks the API of
// Kubo or ipfs-cluster, and expects one pin for each CID.
func (a *adder) asItem(draft *item.Draft, p pinset.Pin, existing []pinset.Pin) (_ pinset.Pin, err error) {
	if a.isPinAdd && a.template.Name != "" && len(a.c.itemsAmong(existing, p.Owner)) == 0 {
		p = withOwnID(p)
	}
	if a.opts.From == "" {
		return a.c.asShared(p, existing), nil
	}
	if draft.Continues() {
		p.Owner, err = a.c.versionOwner(p.AsNewItem(draft.Item.Key.ID), existing)
		return p, err
	}

	for _, item := range a.c.itemsAmong(existing, p.Owner) {
		if (item.Name == p.Name || p.Name == "") && a.drafts.folder.HasFed(item) {
			p.Owner = item.Owner
			return p, nil
		}
	}
	return a.c.asNewItem(p, existing)
}

// asImportedItem keeps an imported pin apart from an item that has the same CID and another name. If
// both have the same ID, they are one item that was renamed.
func (c *Cluster) asImportedItem(p pinset.Pin, existing []pinset.Pin) pinset.Pin {
	items := c.itemsAmong(existing, p.Owner)
	old, exists := pinBy(items, p.Owner)
	if !exists || p.Owner != "" || p.ID() == old.ID() {
		return p
	}
	if p.Name == "" && !p.IsPersonal() {
		return c.asShared(p, existing)
	}
	if !old.IsPersonal() && (p.Name == "" || old.Name == "") {
		return p
	}

	for _, item := range items {
		if item.Name == p.Name || item.ID() == p.ID() {
			p.Owner = item.Owner
			return p
		}
	}

	if p.Item == 0 && p.Created.IsZero() { // all such lines with this CID have the same ID
		p.Item = newItemID()
	}
	p.Item = p.ID()
	p.Owner = p.Item.FurtherOwner()
	return p
}

// CheckSameItem refuses a version whose CID its owner has pinned as another item.
func CheckSameItem(p, old pinset.Pin) error {
	if old.ItemKey() != p.ItemKey() {
		return pinset.Errorf(pinset.KindConflict, "after this change, the folder would be the same as the item %q", old.Name).
			WithHint("remove one of the two items instead")
	}
	return nil
}

// ProtectVersion pins a new version on the IPFS node, which must have all its blocks, and returns the owner for its
// pin. size is what counts towards the disk quota, in bytes. The caller must call settled after it has written the pin.
func (c *Cluster) ProtectVersion(ctx context.Context, p pinset.Pin, size uint64) (owner string, settled func(), err error) {
	existing, err := c.state.PinsOf(ctx, p.CID)
	if err == nil && p.Type().Purpose != pinset.PurposeSource {
		p.Owner, err = c.versionOwner(p, existing)
	}
	if old, exists := pinBy(existing, p.Owner); err == nil && exists {
		err = CheckSameItem(p, old)
	}

	name := c.tracker.PinName(p.Name)
	if err == nil {
		err = c.node.PinAdded(ctx, p.CID, name, c.tracker.BaseOf(p.CID, p.PlacementKey))
	}
	if err != nil {
		return "", nil, err
	}

	settled, err = c.tracker.Protect(ctx, pinset.ImportedDAG{CID: p.CID, Name: name, Size: size, PlacementKey: p.PlacementKey})
	if err != nil {
		return "", nil, err
	}
	if err := c.node.Sync(ctx); err != nil {
		settled()
		return "", nil, err
	}
	return p.Owner, settled, nil
}
