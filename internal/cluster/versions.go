package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// FindVersion returns an owner's pin of a CID, and its item. If owner is nil, it uses the first pin.
func (c *Cluster) FindVersion(ctx context.Context, k cid.Cid, owner *string) (item pinset.Item, p pinset.Pin, err error) {
	pins, err := c.state.PinsOf(ctx, k)
	if err != nil {
		return item, p, err
	}

	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return owner == nil || p.Owner == *owner })
	if i < 0 {
		return item, p, pinset.NotPinned(k).WithHint("%s", pinset.DoPinLs)
	}

	item, err = c.ItemWith(ctx, pins[i])
	return item, pins[i], err
}

// ItemWith returns the item of which a pin is a version. A placeholder, a derived pin, and a pin that
// has just been removed stand alone.
func (c *Cluster) ItemWith(ctx context.Context, p pinset.Pin) (pinset.Item, error) {
	item, err := pinset.FindItem(ctx, c.state, p.ItemKey())
	if item.Index(p) < 0 {
		item = pinset.Item{Key: p.ItemKey(), Name: p.Name, Versions: []pinset.Pin{p}}
	}
	return item, err
}

// NextVersion returns a pin of another CID with the options and the holders of an old pin, as the
// newest version of its item. It does not store the pin.
func (c *Cluster) NextVersion(ctx context.Context, old pinset.Pin, to cid.Cid) (pinset.Pin, error) {
	found, err := c.ItemWith(ctx, old)
	if err != nil {
		return pinset.Pin{}, err
	}
	draft, err := c.items.Of(found, item.Access{}).Begin(ctx, item.Intent{Way: item.CID, Base: old})
	if err != nil {
		return pinset.Pin{}, err
	}
	return draft.Commit(ctx, pinset.Pin{CID: to})
}

// ItemStore returns Config.Items.
func (c *Cluster) ItemStore() *item.Store { return c.items }

// Rename gives a name to some versions of an item, in one commit. It returns them as they are then.
func (c *Cluster) Rename(ctx context.Context, versions []pinset.Pin, name string) (renamed []pinset.Pin, err error) {
	versions = slices.DeleteFunc(slices.Clone(versions), func(v pinset.Pin) bool { return v.Expired(c.cfg.Clock.Now()) })
	err = c.ChangeTogether(ctx, versions, func(_ int, p pinset.Pin, exists bool) (pinset.Pin, error) {
		if !exists {
			return p, pinset.Errorf(pinset.KindConflict, "nothing was renamed, because a version was removed in the meantime").WithHint("try again")
		}
		p.Name = name
		renamed = append(renamed, p)
		return p.AddedBy(c.members.AsAdder()), nil
	})
	return renamed, err
}

// namedItems are items with the same name.
type namedItems []pinset.Item

// itemsNamed returns the items with a name to which an owner can add versions.
func itemsNamed(ctx context.Context, state State, owner, name string) (namedItems, error) {
	if name == "" {
		return nil, nil
	}
	canContinue := func(p pinset.Pin) bool {
		user := pinset.UserOf(owner)
		isOwned := pinset.UserOf(p.Owner) == user || user == "" && p.IsFollowedFolder()
		return isOwned && p.Name == name && p.Mode == pinset.Recursive // a name that ends in * matches others, too
	}

	items, err := pinset.FindItems(ctx, state, pinset.PinQuery{Name: name})
	return slices.DeleteFunc(items, func(it pinset.Item) bool { return !slices.ContainsFunc(it.Versions, canContinue) }), err
}

// with returns an item that has a version for which has returns true. Of several, it returns the
// one that has changed last.
func (items namedItems) with(has func(pinset.Pin) bool) (item pinset.Item, found bool) {
	for _, it := range items {
		isLater := !found || it.Newest().Created.After(item.Newest().Created)
		if isLater && slices.ContainsFunc(it.Versions, has) {
			item, found = it, true
		}
	}
	return item, found
}

// NewName is the name of something that a user is about to add.
type NewName struct {
	Name string `json:"name"`
	From string `json:"from"` // value of the parameter from of POST /add

	// Own asks for the newest version of the item that the data will continue, instead of a conflict.
	Own bool `json:"own,omitempty"`
}

// NameConflicts returns the newest pin of each name that only other members or other folders have
// used. Add keeps the new data apart from such a pin, unless AddOptions.VersionOf names the pin.
func (c *Cluster) NameConflicts(ctx context.Context, owner string, names []NewName) ([]pinset.Pin, error) {
	conflicts := []pinset.Pin{}
	for _, n := range names {
		items, err := itemsNamed(ctx, c.state, owner, n.Name)
		if err != nil {
			return nil, err
		}

		own, isOwn := items.with(c.items.Self().Folder(n.From).HasFed)
		other, taken := items.with(func(pinset.Pin) bool { return true })
		switch {
		case n.Own && isOwn:
			conflicts = append(conflicts, own.Newest())
		case !n.Own && !isOwn && taken:
			conflicts = append(conflicts, other.Newest())
		}
	}
	return conflicts, nil
}

// HashPaths returns a short text that stands for local paths, and keeps them out of logs.
func HashPaths(kind string, paths ...string) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(kind+"\x00"+strings.Join(paths, "\x00"))))
}

// NameAt returns the NewName of the data at an absolute path.
func NameAt(name, path string) NewName {
	if name == filepath.Base(path) { // files from one folder can share a request
		return NewName{Name: name, From: HashPaths("folder", filepath.Dir(path))}
	}
	return NewName{Name: name, From: HashPaths("path", path)}
}

// AddedFrom returns what stands for a path on this computer in pinset.Notes.From. It also
// returns the newest version of the item that was added from there under a name, or zero.
func (c *Cluster) AddedFrom(ctx context.Context, name, path string) (from string, newest pinset.Pin, err error) {
	folder := c.items.Self().Folder(NameAt(name, path).From)
	items, err := itemsNamed(ctx, c.state, "", name)
	fed, _ := items.with(folder.HasFed)
	return folder.String(), fed.Newest(), err
}
