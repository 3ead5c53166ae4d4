package exportdag

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// Contents is the data that a published list stands for.
type Contents struct {
	Units   []Unit    // sorted by placement key
	Entries [][]Entry // for each unit; a unit has none if its manifest is unread

	// Unread contains the split pins whose manifest this peer or the publisher could not read. Some of
	// their parts can be missing in Entries, although the archive still wants them.
	Unread []Entry
}

// Entry is a DAG that members keep: a whole pin, a remnant, a target, a folder block or a part.
// A CID has one entry for each item that needs it, but see maxSharers.
type Entry struct {
	CID      cid.Cid
	Mode     pinset.Mode
	Size     uint64    // 0 if members may not have all of it; a remnant then has what exists
	ExpireAt time.Time // zero means never

	Item       pinset.ItemID // the same for all versions, parts and remnants of an item
	Number     uint64        // orders the versions of the item
	Name       string        // name of the item
	Collection string        // the item's list or source, such as "list:art"; "" for other items

	Manifest   string // for a part, one of the manifests that list it
	IsIndex    bool   // whether other parts cannot be read without this one; true for a manifest
	IsManifest bool

	shard        uint8
	isFolder     bool
	isUnmeasured bool    // whether it is a part whose manifest does not know its size
	parent       cid.Cid // only for a remnant
}

// Line is what Contents needs of a pin in the list.
type Line struct {
	entry        Entry
	owner        string
	placementKey pinset.PlacementKey
	form         pinset.Form
	raid         pinset.Raid
	parts        uint32
}

// LineOf returns the Line of a valid pin.
func LineOf(p pinset.Pin) Line {
	t := p.Type()
	e := Entry{
		CID: p.CID, Mode: p.Mode, Size: min(p.Size, maxUnitSize), ExpireAt: p.ExpireAt, Item: p.ID(), Number: p.Number, Name: p.Name,
		Manifest: p.Manifest, isFolder: t.Purpose == pinset.PurposeFolder, parent: p.ParentCID(),
	}
	if t.Purpose == pinset.PurposeList || t.Purpose == pinset.PurposeSource {
		e.Collection = p.Owner
	}
	return Line{entry: e, owner: p.Owner, placementKey: allocation.PlacementKeyOf(p), form: t.Form, raid: p.Raid, parts: p.Parts}
}

func (l Line) hasManifest() bool { return l.form == pinset.FormSplit && l.entry.Manifest != "" }

// grouping sorts the entries of a list by their placement keys.
type grouping struct {
	byPlacementKey map[pinset.PlacementKey][]Entry
	added          map[entryKey]bool
	split          []Entry                    // the split pins that have a manifest
	unread         map[string]bool            // by manifest
	sharers        map[string][]pinset.ItemID // the items that have entries for a manifest or one of its pages, by its CID
}

type entryKey struct {
	placementKey pinset.PlacementKey
	cid          cid.Cid
	item         pinset.ItemID
}

// group returns the entries of some lines. manifests has the pages of those that could be read.
func group(lines []Line, manifests map[string]manifest) (*grouping, error) {
	g := &grouping{byPlacementKey: map[pinset.PlacementKey][]Entry{}, added: map[entryKey]bool{}, unread: map[string]bool{}, sharers: map[string][]pinset.ItemID{}}
	collections := map[string]string{} // by family
	for _, l := range lines {
		if l.entry.Collection != "" {
			collections[pinset.FamilyOf(l.owner)] = l.entry.Collection
		}
	}

	sizes := wholeSizes(lines)
	cut := map[pinset.PlacementKey][]Entry{} // split pins keep their earlier remnants for a while
	for _, l := range slices.SortedStableFunc(slices.Values(lines), longestFirst) {
		if pinset.IsDerivedOwner(l.owner) {
			l.entry.Collection = collections[pinset.FamilyOf(l.owner)]
		}
		switch {
		case l.form == pinset.FormWhole:
			l.entry.Size = cmp.Or(l.entry.Size, sizes[l.dag()])
			g.add(l.placementKey, l.entry)
		case l.hasManifest():
			g.addParts(l, manifests[l.entry.Manifest])
			cut[l.placementKey] = append(cut[l.placementKey], l.entry)
		case l.form == pinset.FormSplit: // its holders keep it whole until it is cut
			g.add(l.placementKey, l.entry)
		}
		if len(g.added) > MaxPins {
			return nil, errTooLong()
		}
	}

	for placementKey, entries := range g.byPlacementKey {
		nameRemnants(entries, slices.Concat(entries, cut[placementKey]))
	}
	return g, nil
}

type dagKey struct {
	root cid.Cid
	mode pinset.Mode
}

func (l Line) dag() dagKey { return dagKey{pinset.V1(l.entry.CID), l.entry.Mode} }

// wholeSizes returns the sizes of the whole pins. Of several pins with the same data, such as an
// added file and a row of a list, only one may have the size.
func wholeSizes(lines []Line) map[dagKey]uint64 {
	sizes := map[dagKey]uint64{}
	for _, l := range lines {
		if l.form == pinset.FormWhole && l.entry.Size > 0 {
			sizes[l.dag()] = l.entry.Size
		}
	}
	return sizes
}

func errTooLong() error {
	return pinset.Invalid("the published list has more than %d items and parts", MaxPins)
}

// longestFirst sorts lines by how long they stay.
func longestFirst(a, b Line) int {
	const never = math.MaxInt64
	end := func(l Line) int64 {
		if l.entry.ExpireAt.IsZero() {
			return never
		}
		return l.entry.ExpireAt.Unix()
	}
	return cmp.Compare(end(b), end(a))
}

// add adds an entry. Of the versions that share a part, the first one counts, because it stays longest.
func (g *grouping) add(placementKey pinset.PlacementKey, e Entry) {
	if key := (entryKey{placementKey, e.CID, e.Item}); !g.added[key] {
		g.added[key] = true
		g.byPlacementKey[placementKey] = append(g.byPlacementKey[placementKey], e)
	}
}

// maxSharers is the number of items for which the same parts have entries. A stranger could otherwise
// multiply many short lines with one long manifest. The parts are kept all the same.
const maxSharers = 4

// share reports whether an item still needs entries for the parts in a manifest, or in one of its pages.
func (g *grouping) share(block string, item pinset.ItemID) bool {
	items := g.sharers[block]
	if len(items) == maxSharers || slices.Contains(items, item) {
		return false
	}
	g.sharers[block] = append(items, item)
	return true
}

// addParts leaves out parity shards, because members can compute them again.
func (g *grouping) addParts(parent Line, m manifest) {
	g.split = append(g.split, parent.entry)
	g.unread[parent.entry.Manifest] = m.pages == nil
	if !g.share(parent.entry.Manifest, parent.entry.Item) {
		return
	}

	for i, page := range m.pages {
		if i < len(m.cids) && !g.share(m.cids[i].KeyString(), parent.entry.Item) {
			continue
		}
		for _, l := range page {
			if int(l.Shard) > parent.raid.Data() || !pinset.NamesData(l.CID) {
				continue
			}

			e := parent.entry
			e.CID = l.CID
			e.Size = min(l.Size, maxUnitSize)
			e.IsIndex = l.Index
			e.IsManifest = i == len(m.pages)-1
			e.shard = l.Shard
			if l.Unread {
				e.Size = 0
				e.isUnmeasured = true
			}
			g.add(placementKeyOf(l), e)
		}
	}
}

// placementKeyOf returns the placement key of a part. That of a hole follows from its CID.
func placementKeyOf(l parts.Listing) pinset.PlacementKey {
	return allocation.PlacementKeyOf(pinset.Pin{CID: l.CID, PlacementKey: l.PlacementKey})
}

// remnantsOf returns the positions of the remnants in a unit, by the CIDs of their parents.
func remnantsOf(entries []Entry) map[cid.Cid][]int {
	remnants := map[cid.Cid][]int{}
	for i, e := range entries {
		if e.parent.Defined() {
			remnants[e.parent] = append(remnants[e.parent], i)
		}
	}
	return remnants
}

// nameRemnants gives the remnants in a unit the item of their parent.
func nameRemnants(entries, parents []Entry) {
	remnants := remnantsOf(entries)
	for _, parent := range parents {
		k := pinset.V1(parent.CID)
		for _, i := range remnants[k] {
			entries[i].Item = parent.Item
			entries[i].Collection = parent.Collection
		}
		delete(remnants, k)
	}
}

// table returns the units of all entries. measured returns the size that members know of a DAG, or 0.
func (g *grouping) table(measured func(cid.Cid) (uint64, error)) (units []Unit, err error) {
	for _, placementKey := range slices.Sorted(maps.Keys(g.byPlacementKey)) {
		// Versions share most of their blocks. Shards and folder blocks share none.
		var largest [pinset.MaxShards + 1]uint64
		u := Unit{PlacementKey: placementKey}
		for _, e := range g.byPlacementKey[placementKey] {
			if e.isUnmeasured {
				if e.Size, err = measured(e.CID); err != nil {
					return nil, err
				}
			}
			if e.isFolder {
				u.Size += e.Size
			} else {
				largest[e.shard] = max(largest[e.shard], e.Size)
			}
		}

		for _, size := range largest {
			u.Size += size
		}
		units = append(units, u)
	}
	return units, nil
}

// contents arranges the entries by a table. It uses up the grouping.
func (g *grouping) contents(units []Unit) Contents {
	c := Contents{Units: units, Entries: make([][]Entry, len(units))}
	for i, u := range units {
		c.Entries[i] = g.byPlacementKey[u.PlacementKey]
		sizeParts(c.Entries[i], u)
		delete(g.byPlacementKey, u.PlacementKey)
	}

	// The publisher could not read the manifests of the parts that are left.
	for _, entries := range g.byPlacementKey {
		for _, e := range entries {
			g.unread[e.Manifest] = true
		}
	}
	c.Unread = slices.DeleteFunc(g.split, func(e Entry) bool { return !g.unread[e.Manifest] })
	return c
}

// sizeParts gives a size to the parts that members have fetched after the cut, such as filled holes.
func sizeParts(entries []Entry, u Unit) {
	var shards uint8
	for _, e := range entries {
		shards = max(shards, e.shard)
	}

	remnants := remnantsOf(entries)
	for i, e := range entries {
		if e.isUnmeasured && remnants[pinset.V1(e.CID)] == nil {
			entries[i].Size = u.Size / uint64(cmp.Or(shards, 1))
		}
	}
}
