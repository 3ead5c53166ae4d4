package folders

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// A version that a user makes from her disk keeps the files that have come into the item in other ways.

// Contributed implements cluster.Carrier.
func (f *Folders) Contributed(ctx context.Context, draft *item.Draft) ([]string, error) {
	ctx, cancel := context.WithCancel(item.FromMembers.Context(ctx))
	defer cancel()
	e := unixfs.NewEditor(draft.Item.Files(ctx, draft.Item.Newest().CID))
	all, err := contributions(ctx, e, draft, draft.Item.Sides(), cid.Undef)
	return pathsOf(all), err
}

// Carry implements cluster.Carrier.
func (f *Folders) Carry(ctx context.Context, draft *item.Draft, fromDisk pinset.Pin, unknown pinset.UnknownFiles) (cluster.Carried, error) {
	ctx, cancel := context.WithCancel(item.FromMembers.Context(ctx))
	defer cancel()
	result, err := f.carry(ctx, draft, draft.Preview(fromDisk), unknown)
	if err == nil || errors.Is(err, pinset.ErrUnknownFiles) {
		return result, err
	}

	// All that has files of others stays in conflict with the new version, and so cannot be taken for replaced.
	draft.Intent.IsPartial = true
	if last := draft.Item.LastFromDisk(); last.CID.Defined() && draft.Item.OwnIn(last, nil).IsAll {
		draft.Intent.Heads = []pinset.Pin{last}
	}
	return cluster.Carried{Warning: fmt.Sprintf("what others have added to %q cannot be fetched now (%s). It stays in their versions, and pinfold merges it when it can",
		draft.Item.Name, pinset.Message(err))}, nil
}

func (f *Folders) carry(ctx context.Context, draft *item.Draft, next pinset.Pin, unknown pinset.UnknownFiles) (result cluster.Carried, err error) {
	fromDisk := next.CID
	e, err := f.newEditor(ctx, new(pinset.PendingUploads), draft)
	if err != nil {
		return result, err
	}
	defer func() { e.uploads.Done(result.Root.LikelySize()) }()

	all, err := contributions(ctx, e.Editor, draft, draft.Item.Sides(), fromDisk)
	if err != nil {
		return result, err
	}
	all, unsure, err := settleUnknown(draft.Item.Name, all, unknown)
	if err != nil {
		return result, err
	}

	if next.CID, err = addContributions(ctx, e.Editor, fromDisk, all); err != nil {
		return result, err
	}
	if next.CID != fromDisk {
		if next.CID, err = f.withoutWithdrawn(ctx, e, next.CID, pinset.Pin{CID: fromDisk}); err != nil {
			return result, err
		}
	}

	undone, err := overruled(ctx, e.Editor, next.CID, all)
	result.Warning = carryWarning(unsure, undone, e.Renamed)
	if err != nil || next.CID == fromDisk {
		return result, err
	}

	size, err := f.storeVersion(ctx, e, next, draft.Item.Item)
	if err != nil {
		return result, err
	}
	if _, result.Settled, err = f.cluster.ProtectVersion(ctx, next, size.Distinct); err == nil {
		result.Root = size
	}
	return result, err
}

// overruled returns the paths of her files that others have removed, moved or replaced, and that a new version has again.
func overruled(ctx context.Context, e *unixfs.Editor, root cid.Cid, all []contribution) (paths []string, _ error) {
	for _, c := range all {
		if !c.own.Last.CID.Defined() {
			continue
		}
		theirs, err := dagwalk.Compare(ctx, treeOf(e, c.own.Last.CID), treeOf(e, c.side.CID))
		if err != nil {
			return nil, err
		}
		touched := slices.Concat(theirs.Changed, theirs.Removed)
		if len(touched) == 0 {
			continue
		}

		hers, err := dagwalk.Compare(ctx, treeOf(e, c.side.CID), treeOf(e, root))
		if err != nil {
			return nil, err
		}
		differs := map[string]bool{}
		for _, file := range slices.Concat(hers.Added, hers.Changed, hers.Removed) {
			differs[file.Name] = true
		}
		for _, file := range touched {
			if differs[file.Name] {
				paths = append(paths, file.Name)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// carryWarning names the changes of others that a new version undoes, and their files that have got a number.
func carryWarning(unsure string, undone, renamed []string) string {
	var warnings []string
	if unsure != "" {
		warnings = append(warnings, unsure)
	}
	if len(undone) > 0 {
		warnings = append(warnings, "your folder wins over what was removed, moved or replaced in the cluster: "+pinset.NamePaths(undone, len(undone)))
	}
	if len(renamed) > 0 {
		warnings = append(warnings, "a name was taken, so look for the other file as "+pinset.NamePaths(renamed, len(renamed)))
	}
	return strings.Join(warnings, ". ")
}

// mergeOntoDisk is the folderEdit for sides that have missed the last version from this user's disk. It returns
// errNeedsPerson unless they have only added files.
func (f *Folders) mergeOntoDisk(ctx context.Context, e folderEditor, it pinset.Item) (cid.Cid, error) {
	trunk, others := splitAt(it, e.draft.Item.LastFromDisk())
	if len(others) == 0 {
		return cid.Undef, errNeedsPerson
	}
	for _, side := range others {
		own := e.draft.Item.OwnIn(side, nil)
		if own.IsUnsure || !own.Last.CID.Defined() {
			return cid.Undef, errNeedsPerson
		}
		if err := f.checkOnlyAdded(ctx, own.Last, side); err != nil {
			return cid.Undef, err
		}
	}

	all, err := contributions(ctx, e.Editor, e.draft, others, trunk.CID)
	if err != nil {
		return cid.Undef, err
	}
	return addContributions(ctx, e.Editor, trunk.CID, all)
}

// splitAt returns the one side that knows the last version from this user's disk, and the others. Without
// such a side, there are no others.
func splitAt(it pinset.Item, lastFromDisk pinset.Pin) (trunk pinset.Pin, others []pinset.Pin) {
	if !lastFromDisk.CID.Defined() || lastFromDisk.IsFollowedFolder() {
		return trunk, nil
	}
	for _, side := range it.Sides() {
		if item.Knows(side, lastFromDisk) {
			trunk = side
		} else {
			others = append(others, side)
		}
	}

	if len(others) != len(it.Conflicts) {
		return trunk, nil
	}
	return trunk, others
}
