package folders

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// contribution is what one side of an item has that is not from this user's disk; see item.Own.
type contribution struct {
	side  pinset.Pin
	own   item.Own
	paths []string
}

// contributions returns what some sides have besides her files. disk is the root of her next version, whose files
// are no contributions either. It is undefined if that is not known yet.
func contributions(ctx context.Context, e *unixfs.Editor, draft *item.Draft, sides []pinset.Pin, disk cid.Cid) (all []contribution, err error) {
	for _, side := range sides {
		c := contribution{side: side, own: draft.Item.OwnIn(side, draft.Intent.Folder)}
		if c.own.IsAll {
			continue
		}
		if c.paths, err = c.findPaths(ctx, e, disk); err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

func (c contribution) findPaths(ctx context.Context, e *unixfs.Editor, disk cid.Cid) ([]string, error) {
	var hers []dagwalk.Tree
	if base := c.own.Base.CID; base.Defined() {
		root, err := e.Without(ctx, base, c.own.Carried...)
		if err != nil {
			return nil, err
		}
		hers = append(hers, treeOf(e, root))
	}
	if disk.Defined() {
		hers = append(hers, treeOf(e, disk))
	}

	files, err := filesBeyond(ctx, treeOf(e, c.side.CID), hers)
	if err != nil {
		return nil, err
	}
	files = slices.DeleteFunc(files, func(f dagwalk.File) bool {
		isWholeVersion := f.Name == ""
		return isWholeVersion || c.own.WasSent(f.Link)
	})
	return foreignPaths(ctx, e, files, hers)
}

func treeOf(e *unixfs.Editor, root cid.Cid) dagwalk.Tree {
	return dagwalk.Tree{DAG: e.DAG(), Root: root}
}

// filesBeyond returns the files of a tree that the first of some others lacks at their paths.
func filesBeyond(ctx context.Context, t dagwalk.Tree, others []dagwalk.Tree) ([]dagwalk.File, error) {
	if len(others) == 0 {
		return dagwalk.FilesIn(ctx, t)
	}
	d, err := dagwalk.Compare(ctx, others[0], t)
	return slices.Concat(d.Added, d.Changed), err
}

// foreignPaths returns the paths of the files whose content some trees lack under any name.
func foreignPaths(ctx context.Context, e *unixfs.Editor, files []dagwalk.File, hers []dagwalk.Tree) (paths []string, err error) {
	if len(files) == 0 {
		return nil, nil
	}

	trees := make([]dagwalk.Tree, len(files))
	for i, file := range files {
		trees[i] = treeOf(e, file.CID)
	}
	missing, err := dagwalk.FindMissing(ctx, trees, hers)
	for i, l := range missing {
		if l.Files > 0 || files[i].Size == 0 { // an empty file has no content that could be hers
			paths = append(paths, files[i].Name)
		}
	}
	return paths, err
}

// pathsOf returns the sorted paths of some contributions.
func pathsOf(all []contribution) (paths []string) {
	for _, c := range all {
		paths = append(paths, c.paths...)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// settleUnknown decides about the contributions that can also be files which she has deleted. It returns those that
// stay, and what she must be told.
func settleUnknown(name string, all []contribution, choice pinset.UnknownFiles) (kept []contribution, warning string, _ error) {
	isUnsure := func(c contribution) bool { return c.own.IsUnsure }
	paths := pathsOf(slices.DeleteFunc(slices.Clone(all), func(c contribution) bool { return !isUnsure(c) }))
	named := pinset.NamePaths(paths, len(paths))
	switch {
	case len(paths) == 0, choice == pinset.KeepUnknown:
		return all, "", nil
	case choice == pinset.OmitUnknown:
		return slices.DeleteFunc(all, isUnsure), "", nil
	case choice == pinset.AskAboutUnknown:
		return nil, "", pinset.Errorf(pinset.KindConflict, "%q has files that your folder lacks or has changed, and this computer cannot tell whether they are yours: %s", name, named).
			WithCause(pinset.ErrUnknownFiles).WithHint("to keep them, run the command again. To leave them in the older versions, add --exact")
	}
	return all, "kept what your folder lacks or has changed, because it may be from others: " + named + ". With --exact, a version has only your folder", nil
}

// addContributions overwrites nothing, so a contributed file whose path is taken gets a number.
func addContributions(ctx context.Context, e *unixfs.Editor, root cid.Cid, all []contribution) (cid.Cid, error) {
	for _, c := range slices.Backward(all) { // the files of the newest side keep their names
		if len(c.paths) == 0 {
			continue
		}
		files, err := e.Only(ctx, c.side.CID, c.paths...)
		if err == nil {
			root, err = e.Add(ctx, root, "", files, cid.Undef)
		}
		if err != nil {
			return cid.Undef, err
		}
	}
	return root, nil
}
