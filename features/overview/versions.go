package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The survey counts the copies of each CID, but people count items. This file finds the difference,
// and the items that have conflicts.

// rowsOf returns the number of rows that the pins of one CID have in the list of items: one for each
// further pin, and one for those of all other owners. Older versions and the pins of lists have none.
func rowsOf(pins []pinset.Pin, newest pinset.Newest) int {
	further, others := 0, 0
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

// surveyVersions takes the older versions of the given items out of s.items and s.bytes, and notes
// their conflicts. A CID that lacks copies still counts as an item, as in the list of items.
func (sv *Surveyor) surveyVersions(ctx context.Context, s *survey, keys map[pinset.ItemKey]bool) error {
	newest := pinset.Newest{}
	older := map[cid.Cid]bool{}
	for key := range keys {
		item, err := pinset.FindItem(ctx, sv.state, key)
		if err != nil {
			return err
		}
		if len(item.Versions) < 2 {
			continue
		}

		newest[key] = item.Newest()
		for _, p := range item.Versions[:len(item.Versions)-1] {
			older[pinset.V1(p.CID)] = true
		}
		if len(item.Conflicts) > 0 {
			s.conflicts = append(s.conflicts, item)
		}
	}

	slices.SortFunc(s.conflicts, func(a, b pinset.Item) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Key.ID, b.Key.ID))
	})

	for k := range older {
		pins, err := sv.state.PinsOf(ctx, k)
		if err != nil {
			return err
		}

		rows := rowsOf(pins, newest)
		if rows == 0 && len(pins) > 0 {
			size, err := sv.state.Size(ctx, k)
			if err != nil {
				return err
			}
			s.bytes -= min(s.bytes, cmp.Or(size, pins[0].Size))
		}

		if it := s.listed[k]; it != nil && it.state != ItemSafe || s.others.states[hashOf(k)] != "" {
			continue
		}
		s.items -= rowsOf(pins, nil) - rows
		if rows == 0 && s.listed[k] != nil {
			s.listed[k].isOlder = true
		}
	}
	return nil
}

// checkConflicts reports the items whose newest version lacks the changes of another one.
func checkConflicts(s *survey) []health.Finding {
	if s == nil || len(s.conflicts) == 0 {
		return nil
	}
	first := s.conflicts[0]
	newest := first.Newest().CID
	title := fmt.Sprintf("two versions of %q were made at the same time", cmp.Or(first.Name, newest.String()))
	if n := len(s.conflicts); n > 1 {
		title = fmt.Sprintf("%d items have versions that were made at the same time, such as %q", n, cmp.Or(first.Name, newest.String()))
	}

	return []health.Finding{{
		Code: "version-conflict", Severity: health.Warning, Title: title,
		Detail: fmt.Sprintf("the newest version lacks the changes of version %d", first.Conflicts[0]+1),
		Todo:   ConflictAdvice(first, first.Conflicts[0]),
	}}
}

// ConflictAdvice says how to end the conflict between version i of an item and its newest one.
func ConflictAdvice(item pinset.Item, i int) pinset.Todo {
	k := item.Versions[i].CID
	save, remove := pinset.DoGet.With(k), pinset.DoPinRm.With("--force", k)
	if item.Newest().Type().Role == pinset.RoleSource { // the source would undo a merge
		return pinset.Advise("save version %d with %q, and copy what you need to the source. Then: %s", i+1, save, remove)
	}
	return pinset.Advise("to keep the files of both, type %q. To save version %d: %q. To give it up: %s", pinset.DoPinMerge.With(item.Newest().CID), i+1, save, remove)
}
