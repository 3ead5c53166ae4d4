package cluster

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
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
	item, err := c.ItemWith(ctx, old)
	return allocation.NextVersion(old.WithoutFormerMembers(c.members.IsMember), to, c.WithRemoved(ctx, item.Key, item.Versions), c.self, c.cfg.Clock.Now()), err
}

// SetHistory gives the cluster the highest Number among the removed versions of an item that this peer remembers.
// It must be called before the first change of a pin.
func (c *Cluster) SetHistory(highestRemoved func(context.Context, pinset.ItemKey) (n uint64, exists bool)) {
	c.highestRemoved = highestRemoved
}

// WithRemoved returns the argument of pinset.Pin.After for an item's versions. If a removed version has a
// higher number, the last element stands for it. The next version then gets no number that a restore can
// bring back, but does not count as including that version.
func (c *Cluster) WithRemoved(ctx context.Context, key pinset.ItemKey, versions []pinset.Pin) []pinset.Pin {
	if c.highestRemoved == nil {
		return versions
	}
	n, exists := c.highestRemoved(ctx, key)
	if !exists || len(versions) > 0 && versions[len(versions)-1].Number >= n {
		return versions
	}
	return append(slices.Clone(versions), pinset.Pin{Item: key.ID, Number: n})
}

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
		from, err := hashFrom(c.cfg.Key, n.From)
		if err != nil {
			return nil, err
		}

		items, err := itemsNamed(ctx, c.state, owner, n.Name)
		if err != nil {
			return nil, err
		}

		own, isOwn := items.with(func(p pinset.Pin) bool { return isFrom(&p, from) })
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

// AddedFrom returns the hash that stands for a path on this computer in pinset.Notes.From. It also
// returns the newest version of the item that was added from there under a name, or zero.
func (c *Cluster) AddedFrom(ctx context.Context, name, path string) (from string, newest pinset.Pin, err error) {
	if from, err = hashFrom(c.cfg.Key, NameAt(name, path).From); err != nil {
		return "", newest, err
	}
	items, err := itemsNamed(ctx, c.state, "", name)
	item, _ := items.with(func(p pinset.Pin) bool { return isFrom(&p, from) })
	return from, item.Newest(), err
}

// hashFrom returns the hash that stands for this peer and a folder in pinset.Notes.From. It
// depends on the private key, so other members cannot test a guess of the folder's path.
func hashFrom(key identity.Key, from string) (string, error) {
	secret, err := key.Private().Raw()
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("pinfold from " + from))
	return hex.EncodeToString(mac.Sum(nil)[:8]), err
}

func isFrom(p *pinset.Pin, hash string) bool {
	return strings.Contains(p.AddedFrom(), hash)
}

// maxFrom is the number of hashes in pinset.Notes.From that a new version keeps.
const maxFrom = 16

// withFrom returns a pin whose pinset.Notes.From contains the hashes in the given lists.
func withFrom(p pinset.Pin, lists ...string) pinset.Pin {
	var hashes []string
	for hash := range strings.FieldsSeq(strings.Join(lists, " ")) {
		if len(hashes) < maxFrom && !slices.Contains(hashes, hash) {
			hashes = append(hashes, hash)
		}
	}

	if len(hashes) > 0 {
		p = p.WithNotes(func(n *pinset.Notes) { n.From = strings.Join(hashes, " ") })
	}
	return p
}

// findVersions finds the items of which an added root with a name can be a new version. It looks
// only once for each name, so that roots of the same request are not versions of each other.
func (a *adder) findVersions(ctx context.Context, name string) (err error) {
	if _, known := a.items[name]; known || a.opts.From == "" {
		return nil
	}
	if a.items == nil {
		if a.from, err = hashFrom(a.c.cfg.Key, a.opts.From); err != nil {
			return err
		}
		a.items = map[string]namedItems{}
		a.before = map[pinset.ItemKey][]pinset.Pin{}
	}

	items, err := itemsNamed(ctx, a.c.state, a.template.Owner, name)
	if err != nil {
		return err
	}

	// Only AddOptions.VersionOf can continue an item that was added from elsewhere, and it needs a name in the
	// request.
	isFromHere := func(p pinset.Pin) bool { return isFrom(&p, a.from) }
	a.items[name] = slices.DeleteFunc(items, func(it pinset.Item) bool {
		return a.template.Name == "" && !slices.ContainsFunc(it.Versions, isFromHere)
	})
	for _, item := range a.items[name] {
		a.before[item.Key] = a.c.WithRemoved(ctx, item.Key, item.Versions)
	}
	return nil
}

// itemToContinue returns the item of which a root is the next version.
func (a *adder) itemToContinue(name string) (item pinset.Item, found bool) {
	items := a.items[name]
	if isPlain := a.opts.Private != nil && !*a.opts.Private; isPlain && a.c.privacy != nil { // the user has asked for another item
		items = slices.DeleteFunc(slices.Clone(items), a.c.privacy.IsPrivate)
	}
	if a.opts.NoVersion {
		return item, false
	}
	return items.with(func(v pinset.Pin) bool {
		if a.opts.VersionOf.Defined() {
			return pinset.SameCID(v.CID, a.opts.VersionOf)
		}
		return isFrom(&v, a.from)
	})
}

// overtake renumbers a new version if other versions were added during its upload, so that it is
// still the newest. It does not include their changes, so those of other members become conflicts.
func (a *adder) overtake(ctx context.Context, p pinset.Pin) (pinset.Pin, error) {
	known, found := a.itemToContinue(p.Name)
	if !found || p.Item == 0 {
		return p, nil
	}
	now, err := pinset.FindItem(ctx, a.c.state, known.Key)
	now.Versions = a.c.WithRemoved(ctx, known.Key, now.Versions)
	if before := a.before[known.Key]; err != nil || now.Newest().Number <= before[len(before)-1].Number {
		return p, err
	}

	unseen := pinset.Pin{Item: known.Key.ID, Number: now.Newest().Number}
	return p.After(append(slices.Clone(a.before[known.Key]), unseen), a.c.self, a.c.cfg.Clock.Now()), nil
}

// asVersion returns the pin to store for an added root p. If the add continues an item (see itemToContinue) with other
// data, the result is the next version of that item. Otherwise p keeps its options and its number.
// findVersions must have run for the name. asVersion stores nothing.
//
// The result records from where its item was added, because that is how the next add from there finds the item.
func (a *adder) asVersion(p pinset.Pin) pinset.Pin {
	item, found := a.itemToContinue(p.Name)
	if !found {
		return withFrom(p, a.from, p.AddedFrom())
	}

	last := item.Newest()
	if last.Key() == p.Key() { // the data has not changed, so it makes no new version
		return withFrom(p, a.from, last.AddedFrom()).WithChanged(pinset.Changed{}) // the client reports them anew
	}

	// A version inherits the options of the last one, except those that the request names. An expired one counts
	// as removed, and so leaves nothing.
	next := p
	if !last.Expired(a.c.cfg.Clock.Now()) {
		next = a.applyTo(last.WithoutFormerMembers(a.c.members.IsMember).ForCID(p.CID), p).AddedBy(p.By).WithOmitted(0)
		next.ExpireAt = p.ExpireAt // each version has its own end
		next.Rescued = p.Rescued
	}

	// With the same placement key, the same members hold both versions, and store their common blocks once.
	next = next.After(a.before[item.Key], a.c.self, a.c.cfg.Clock.Now())
	next.PlacementKey = allocation.PlacementKeyOf(last)
	return withFrom(next, a.from, last.AddedFrom())
}
