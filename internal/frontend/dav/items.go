package dav

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

const (
	versionsFolder = ".versions"
	versionTime    = "2006-01-02 15.04.05" // in UTC, and without the colons that Windows forbids

	catalogIdle = 10 * time.Minute // time without a request after which the items leave the memory
	pauseFactor = 10               // while the pins keep changing, reading them takes about a tenth of the time
)

// catalog keeps the items in memory, until the state changes.
type catalog struct {
	state State
	store ds.Datastore
	log   *slog.Logger

	mu       sync.Mutex
	items    []*item          // the oldest first
	tops     map[string]entry // the top level for each owner that has asked; nil if the items have not been read
	digest   [32]byte         // of the state from which the items were read
	nextRead time.Time        // until when they are not read again
	idle     *time.Timer
}

type item struct {
	key      pinset.ItemKey
	name     string
	versions []version // the oldest first
}

// version contains only what this package needs of a pin, because there can be a million.
type version struct {
	cid       cid.Cid
	mode      pinset.Mode
	size      uint64
	created   int64 // in Unix seconds
	mayBeDead bool  // see locate
}

// id is the same for all versions of an item, and on all members.
func (it *item) id() string { return fmt.Sprintf("%q %d", it.key.User, it.key.ID) }

// top returns the top level, with the pins of one owner, or of all if owner is "".
func (c *catalog) top(ctx context.Context, owner string) (entry, error) {
	ctx = context.WithoutCancel(ctx) // the next request needs the result, too
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle == nil {
		c.idle = time.AfterFunc(catalogIdle, c.drop)
	}

	c.idle.Reset(catalogIdle)
	if err := c.update(ctx); err != nil {
		return entry{}, err
	}
	if top, ok := c.tops[owner]; ok {
		return top, nil
	}

	items := c.items
	if owner != "" {
		items = itemsOf(items, owner)
	}

	names, err := c.name(ctx, owner, items)
	if err != nil {
		return entry{}, err
	}

	c.tops[owner] = topLevel(items, names)
	return c.tops[owner], nil
}

func (c *catalog) drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.items = nil
	c.tops = nil
}

// update reads the items again if they may have changed. c.mu must be held.
func (c *catalog) update(ctx context.Context) error {
	start := time.Now()
	digest := c.state.Summary().Digest
	isUsable := digest == c.digest || start.Before(c.nextRead)
	if c.tops != nil && isUsable {
		return nil
	}
	items, err := readItems(ctx, c.state)
	if err != nil {
		return fmt.Errorf("list the items: %w", err)
	}
	c.items = items
	c.tops = map[string]entry{}
	c.digest = digest
	c.nextRead = start.Add(pauseFactor * time.Since(start))
	return nil
}

// readItems returns all items, the oldest first.
func readItems(ctx context.Context, state State) ([]*item, error) {
	var items []*item
	pins := func(yield func(pinset.Pin, error) bool) { state.SizedPins(ctx, "")(yield) }
	for found, err := range pinset.Items(pins) {
		if err != nil {
			return nil, err
		}
		if len(found.Versions) == 0 {
			continue
		}

		it := &item{key: found.Key, name: cmp.Or(found.Name, found.Newest().CID.String())}
		for _, p := range found.Versions {
			mayBeDead := p.IsAlias() || p.Type().Purpose == pinset.PurposeList
			it.versions = append(it.versions, version{cid: pinset.V1(p.CID), mode: p.Mode, size: p.Size, created: max(0, p.Created.Unix()), mayBeDead: mayBeDead})
		}
		items = append(items, it)
	}

	slices.SortFunc(items, func(a, b *item) int {
		return cmp.Or(cmp.Compare(a.versions[0].created, b.versions[0].created), cmp.Compare(a.key.ID, b.key.ID), strings.Compare(a.key.User, b.key.User))
	})
	return items, nil
}

// itemsOf returns the items of an owner that a token can have. All their versions have that owner.
func itemsOf(all []*item, owner string) (items []*item) {
	for _, it := range all {
		if it.key.User == owner {
			items = append(items, it)
		}
	}
	return items
}

// name returns the name of each item. An item that has got a tag keeps it, also when the item with
// the plain name is removed or loses its old versions. Otherwise a path would lead to other files.
func (c *catalog) name(ctx context.Context, owner string, items []*item) ([]string, error) {
	record := stored.CBOR[[]string](c.store, ds.NewKey(fmt.Sprintf("/dav/tagged/owner-%x", owner)))
	before, err := record.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the names of the items: %w", err)
	}

	wasTagged := map[string]bool{}
	for _, name := range before {
		wasTagged[name] = true
	}

	claims := []claim{{name: versionsFolder}}
	for _, it := range items {
		next := claim{name: it.name, id: it.id()}
		next.tagged = len(before) > 0 && wasTagged[withTag(next, 0)]
		claims = append(claims, next)
	}

	names := distinctNames(claims, fold)
	var tagged []string
	for i, name := range names {
		if name != claims[i].name {
			tagged = append(tagged, withTag(claims[i], 0))
		}
	}

	if !slices.Equal(tagged, before) {
		if err := record.Save(ctx, tagged); err != nil { // people must be able to read while the disk is full
			c.log.Warn("cannot save the names of the items for WebDAV", "err", err)
		}
	}
	return names[1:], nil
}

// fold returns the same for names that macOS or Windows cannot tell apart.
func fold(name string) string { return cases.Fold().String(norm.NFC.String(name)) }

// topLevel returns a folder with the newest version of each item, and the folder of older versions.
func topLevel(items []*item, names []string) entry {
	var newest, older []entry
	for i, it := range items {
		last := len(it.versions) - 1
		newest = append(newest, it.versions[last].entry(names[i]))
		if last > 0 {
			older = append(older, madeFolder(names[i], versionEntries(names[i], it.versions[:last])))
		}
	}
	versions := madeFolder(versionsFolder, older)
	versions.created = latest(newest) // also if it is empty
	return madeFolder("", append(newest, versions))
}

// versionEntries puts the time before the item's name, so that a file keeps its extension.
func versionEntries(name string, versions []version) []entry {
	claims := make([]claim, len(versions))
	for i, v := range versions {
		claims[i] = claim{name: time.Unix(v.created, 0).UTC().Format(versionTime) + " " + name, id: v.cid.KeyString()}
	}
	entries := make([]entry, len(versions))
	for i, name := range distinctNames(claims, exactly) {
		entries[i] = versions[i].entry(name)
	}
	return entries
}

func (v version) entry(name string) entry {
	if v.mayBeDead {
		return entry{name: name, cid: v.cid, created: v.created, unlocated: new(v)}
	}

	e := newEntry(name, v.cid, v.size)
	e.root = v.cid
	e.created = v.created
	if v.mode == pinset.Direct && v.cid.Type() != cid.Raw { // the rest of a file or folder is not kept
		e.kind = kindOther
		e.mode = pinset.Direct
	}
	return e
}

// madeFolder returns a folder that is in no item. It has the time of its newest entry.
func madeFolder(name string, entries []entry) entry {
	return entry{name: name, kind: kindFolder, made: newFolder(entries), created: latest(entries)}
}

func latest(entries []entry) (created int64) {
	for _, e := range entries {
		created = max(created, e.created)
	}
	return created
}
