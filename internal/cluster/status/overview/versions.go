package overview

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The catalog counts the copies of each CID, but people count items. This file finds the difference,
// and the items that have conflicts.

// countItemsOf returns the number of entries that the pins of one CID have in the list of items: one for each
// further pin, and one for those of all other owners. Older versions and the pins of lists have none.
func countItemsOf(pins []pinset.Pin, newest pinset.Newest) int {
	further := 0
	others := 0
	for _, p := range pins {
		switch {
		case !p.Type().Listed() || isRow(p) || newest.Replaces(p):
		case pinset.IsFurtherOwner(p.Owner):
			further++
		default:
			others = 1
		}
	}
	return further + others
}

// versions knows the items that have several versions. It reads an item again when one of its pins changes.
type versions struct {
	cids       map[pinset.ItemKey][]cid.Cid // the versions of each item with a pin that may follow another
	keys       map[cid.Cid][]pinset.ItemKey // the reverse
	newest     pinset.Newest
	older      map[cid.Cid]int // for each older version, the entries that its CID still has in the list of items
	inConflict map[pinset.ItemKey]pinset.Item
	changed    map[pinset.ItemKey]bool
}

func newVersions() *versions {
	return &versions{
		cids: map[pinset.ItemKey][]cid.Cid{}, keys: map[cid.Cid][]pinset.ItemKey{}, newest: pinset.Newest{},
		older: map[cid.Cid]int{}, inConflict: map[pinset.ItemKey]pinset.Item{}, changed: map[pinset.ItemKey]bool{},
	}
}

// note remembers the items of some new or changed pins for the next update.
func (v *versions) note(pins []pinset.Pin) {
	for _, p := range pins {
		if !p.Type().Listed() {
			continue
		}
		if p.MayFollowAnother() || len(v.cids) > 0 && v.cids[p.ItemKey()] != nil {
			v.changed[p.ItemKey()] = true
		}
	}
}

// update reads the noted items, and those that had one of the changed CIDs.
func (v *versions) update(ctx context.Context, state State, changed []cid.Cid) error {
	for _, k := range changed {
		for _, key := range v.keys[k] {
			v.changed[key] = true
		}
	}

	for key := range v.changed {
		item, err := pinset.FindItem(ctx, state, key)
		if err != nil {
			return err
		}

		before := v.cids[key]
		v.remove(key)
		v.add(item)
		cids := slices.Concat(before, v.cids[key])
		slices.SortFunc(cids, pinset.CompareCIDs)
		for _, k := range slices.Compact(cids) {
			pins, err := state.PinsOf(ctx, k)
			if err != nil {
				return err
			}
			delete(v.older, k)
			if slices.ContainsFunc(pins, v.newest.Replaces) {
				v.older[k] = countItemsOf(pins, v.newest)
			}
		}
		delete(v.changed, key)
	}
	return nil
}

func (v *versions) remove(key pinset.ItemKey) {
	for _, k := range v.cids[key] {
		v.keys[k] = slices.DeleteFunc(v.keys[k], func(other pinset.ItemKey) bool { return other == key })
		if len(v.keys[k]) == 0 {
			delete(v.keys, k)
		}
	}
	delete(v.cids, key)
	delete(v.newest, key)
	delete(v.inConflict, key)
}

func (v *versions) add(item pinset.Item) {
	for _, p := range item.Versions {
		k := pinset.V1(p.CID)
		v.cids[item.Key] = append(v.cids[item.Key], k)
		v.keys[k] = append(v.keys[k], item.Key)
	}
	if len(item.Versions) > 1 {
		v.newest[item.Key] = item.Newest()
	}
	if len(item.Conflicts) > 0 {
		v.inConflict[item.Key] = item
	}
}

// conflicts returns the items with conflicts, sorted by name.
func (v *versions) conflicts() []pinset.Item {
	return slices.SortedFunc(maps.Values(v.inConflict), func(a, b pinset.Item) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Key.ID, b.Key.ID))
	})
}

// checkConflicts reports the items whose newest version lacks the changes of another one.
func checkConflicts(s *snapshot) []health.Finding {
	if len(s.conflicts) == 0 {
		return nil
	}
	first := s.conflicts[0]
	newest := first.Newest().CID
	title := fmt.Sprintf("two versions of %q were made at the same time", cmp.Or(first.Name, newest.String()))
	if n := len(s.conflicts); n > 1 {
		title = fmt.Sprintf("%d items have versions that were made at the same time, such as %q", n, cmp.Or(first.Name, newest.String()))
	}

	return []health.Finding{kindVersionConflict.Found(health.Args{
		"summary": title,
		"number":  first.Versions[first.Conflicts[0]].VersionNumber(),
	}).Counting(len(s.conflicts)).WithCure(ConflictAdvice(first, first.Conflicts[0]))}
}

// ConflictAdvice says how to end the conflict between version i of an item and its newest one.
func ConflictAdvice(item pinset.Item, i int) pinset.Todo {
	k := item.Versions[i].CID
	save, remove := pinset.DoGet.With(k), pinset.DoPinRm.With("--force", k)
	if item.Newest().Type().Purpose == pinset.PurposeSource { // the source would undo a merge
		return pinset.Advise("save version %d with %q, and copy what you need to the source. Then: %s", item.Versions[i].VersionNumber(), save, remove)
	}
	return pinset.Advise("to keep the files of both, type %q. To save version %d: %q. To give that version up: %s. If both sides have only added files, the members merge them within a minute", pinset.DoPinMerge.With(item.Newest().CID), item.Versions[i].VersionNumber(), save, remove)
}

// currentItems returns how many items have a CID as their newest version.
func (v *versions) currentItems(k cid.Cid, e *entry) int {
	if items, isOlder := v.older[k]; isOlder {
		return min(items, e.items)
	}
	return e.items
}
