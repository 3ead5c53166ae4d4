package gateway

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// namesOf returns at least one name for a link: those that its items have now, each followed by the
// shared path. The name under which it was made comes first, if an item still has it.
func (g *Gateway) namesOf(ctx context.Context, s madeShare) (names []string, err error) {
	for _, item := range s.Items[:min(len(s.Items), maxSharedItems)] {
		versions, err := g.versionsOf(ctx, []sharedItem{item})
		if err != nil {
			return nil, err
		}
		if len(versions) == 0 || versions[len(versions)-1].Name == "" {
			continue
		}

		name := strings.TrimSuffix(versions[len(versions)-1].Name+"/"+s.Path, "/")
		if name == s.Name {
			names = slices.Insert(names, 0, name)
		} else {
			names = append(names, name)
		}
	}

	if len(names) == 0 {
		return []string{s.Name}, nil
	}
	return names, nil
}

// ListShowing returns the links that still work, and show data that was just removed. It includes
// those for which it cannot find that out quickly.
func (g *Gateway) ListShowing(ctx context.Context, q RemovedData) (Shares, error) {
	shares, err := g.readShares(ctx, records.Prefix())
	if err != nil {
		return Shares{}, err
	}
	items, err := g.itemsOf(ctx, q.CID)
	if err != nil {
		return Shares{}, err
	}

	limited, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return g.listed(ctx, slices.DeleteFunc(shares, func(s madeShare) bool { return !g.shows(limited, s, q, items) }))
}

// shows reports whether a link may show removed data. items are those of which q.CID is still a version.
func (g *Gateway) shows(ctx context.Context, s madeShare, q RemovedData, items []sharedItem) bool {
	removed := pinset.V1(q.CID)
	isOfItem := slices.ContainsFunc(s.Items, func(item sharedItem) bool { return slices.Contains(items, item) })
	isOfVersion := s.Root == removed.String() || s.data() == removed
	if !isOfItem && !isOfVersion || !Overlap(s.Path, q.Path) {
		return false
	}

	root, err := g.keptIn(ctx, s, listTimeout)
	switch {
	case !root.Defined():
		return err != nil
	case q.Path == "":
		return root == removed || isOfVersion && !s.Latest
	}
	_, err = unixfs.Stat(ctx, g.versions.dag, root.String()+"/"+q.Path)
	return !errors.Is(err, pinset.ErrNoSuchPath)
}

// LinksNeeding returns the names of the links that work with some pins, and not without them. So they end if
// these pins are removed, and open again if they are restored. It includes those for which it cannot tell quickly.
func (g *Gateway) LinksNeeding(ctx context.Context, pins []pinset.Pin) (names []string, err error) {
	shares, err := g.readShares(ctx, records.Prefix())
	if err != nil || len(shares) == 0 || g.isolated() {
		return nil, err
	}
	byItem, byRoot := map[sharedItem][]pinset.Pin{}, map[string][]pinset.Pin{}
	for _, p := range pins {
		item, root := sharedItem(p.ItemKey()), recordID(p.CID)
		byItem[item] = append(byItem[item], p)
		byRoot[root] = append(byRoot[root], p)
	}

	for _, s := range shares {
		var changed pinset.Item
		for _, item := range s.Items {
			changed.Versions = append(changed.Versions, byItem[item]...)
		}
		if s.worksWithAnyPin() {
			changed.Versions = append(changed.Versions, byRoot[s.Root]...)
		}
		if len(changed.Versions) == 0 {
			continue
		}

		others, err := g.pinsBehind(ctx, s)
		if err != nil {
			return nil, err
		}
		others = slices.DeleteFunc(others, func(p pinset.Pin) bool { return changed.Index(p) >= 0 })
		if without, _ := g.keptAmong(ctx, s, others, listTimeout); without.Defined() {
			continue
		}
		slices.SortFunc(changed.Versions, pinset.CompareVersions)
		if with, err := g.keptAmong(ctx, s, changed.Versions, listTimeout); with.Defined() || err != nil {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// LinksShowing returns the names of an item's fixed links that work and show something, and the changes that end them.
// If shows cannot tell, the link counts.
func (g *Gateway) LinksShowing(ctx context.Context, item pinset.Item, shows func(ctx context.Context, data cid.Cid, path string) (bool, error)) (names []string, ops []pinset.Op, err error) {
	return g.linksShowing(ctx, item, func(s madeShare) (bool, error) { return shows(ctx, s.data(), s.Path) })
}

// LinksOutlasting is LinksShowing for the entry at a path of an item, which is about to be removed.
func (g *Gateway) LinksOutlasting(ctx context.Context, item pinset.Item, path string, entry cid.Cid) (names []string, ops []pinset.Op, err error) {
	return g.linksShowing(ctx, item, func(s madeShare) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		below, isBelow := strings.CutPrefix("/"+path, strings.TrimSuffix("/"+s.Path, "/")+"/")
		switch {
		case isBelow && s.hides(below):
			return false, nil
		case isBelow && !g.lacksPath(ctx, s.data(), below, listTimeout), !isBelow && Overlap(path, s.Path):
			return true, nil
		}

		// The entry can have had another path when the link was made.
		found, _ := g.versions.find(ctx, []pinset.Pin{{CID: s.data()}}, pinset.V1(entry), "")
		return found.Defined(), nil
	})
}

// LinksAt returns the names of the links that show the newest version of an item at or below a path.
func (g *Gateway) LinksAt(ctx context.Context, item pinset.ItemKey, path string) (names []string, err error) {
	shares, err := g.readShares(ctx, records.Prefix())
	for _, s := range shares {
		if s.Latest && slices.Contains(s.Items, sharedItem(item)) && strings.HasPrefix(s.Path+"/", path+"/") {
			now, err := g.namesOf(ctx, s)
			if err != nil {
				return nil, err
			}
			names = append(names, now[0])
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// HasLatestLink reports whether a link shows each new version of an item.
func (g *Gateway) HasLatestLink(ctx context.Context, item pinset.ItemKey) (bool, error) {
	shares, err := g.readShares(ctx, records.Prefix())
	return slices.ContainsFunc(shares, func(s madeShare) bool { return s.Latest && slices.Contains(s.Items, sharedItem(item)) }), err
}

func (g *Gateway) linksShowing(ctx context.Context, item pinset.Item, shows func(madeShare) (bool, error)) (names []string, ops []pinset.Op, err error) {
	shares, err := g.readShares(ctx, records.Prefix())
	ended := cid.NewSet()
	for _, s := range shares {
		root, _ := cid.Decode(s.Root) // an invalid one is no version
		isOfItem := slices.Contains(s.Items, sharedItem(item.Key)) || s.worksWithAnyPin() && item.Find(root) >= 0
		if s.Latest || !isOfItem || !ended.Visit(s.cid) {
			continue
		}

		if kept, unsure := g.keptIn(ctx, s, listTimeout); !kept.Defined() && unsure == nil {
			continue
		}
		if isShown, unsure := shows(s); !isShown && unsure == nil {
			continue
		}
		ends, err := g.removals(ctx, s.cid)
		if err != nil {
			return nil, nil, err
		}
		now, err := g.namesOf(ctx, s)
		if err != nil {
			return nil, nil, err
		}
		names, ops = append(names, now[0]), append(ops, ends...)
	}
	slices.Sort(names)
	return slices.Compact(names), ops, err
}

// Overlap reports whether two paths are the same, or one is inside the other. "" contains all paths.
func Overlap(a, b string) bool {
	if a == "" || b == "" {
		return true
	}
	return strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}
