package folders

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// A version that a user makes from her disk keeps the files that have come into the item in other ways. Her last
// such version, without the files that it has carried along, says what is hers. All else that a side has gained
// since then is a contribution.

// FromMembers makes a read fail once the members that are online have said that they lack the data.
func FromMembers(ctx context.Context) context.Context {
	return pinset.MembersOnly(browse.Mark(ctx, browse.Files))
}

// isFromOwnDisk reports whether this peer's user has made a version from a folder. What a source has saved counts too,
// or the files that it has deleted would come back.
func (f *Folders) isFromOwnDisk(v pinset.Pin) bool {
	by, _ := v.FromDisk()
	return by.Overlaps(f.members.AsAdder()) || v.IsFollowedFolder()
}

// lastFromDisk returns the last version from this user's disk for which known is true.
func (f *Folders) lastFromDisk(item pinset.Item, known func(pinset.Pin) bool) (_ pinset.Pin, found bool) {
	for _, v := range slices.Backward(item.Versions) {
		if f.isFromOwnDisk(v) && v.ReplacedBy() == "" && known(v) {
			return v, true
		}
	}
	return pinset.Pin{}, false
}

func anyVersion(pinset.Pin) bool { return true }

// knownTo returns a function that reports whether a version is a side, or comes before it.
func knownTo(side pinset.Pin) func(pinset.Pin) bool {
	return func(v pinset.Pin) bool { return v.Key() == side.Key() || v.Number < side.Number && side.Includes(v) }
}

// contribution is what one side of an item has that is not from this user's disk.
type contribution struct {
	side      pinset.Pin
	paths     []string
	overruled []dagwalk.File // her files that the side has replaced or removed
}

// contributions returns nothing for an item without a version from this user's disk.
func (f *Folders) contributions(ctx context.Context, e *unixfs.Editor, item pinset.Item, sides []pinset.Pin) (all []contribution, err error) {
	latest, found := f.lastFromDisk(item, anyVersion)
	if !found {
		return nil, nil
	}

	tree := func(root cid.Cid) dagwalk.Tree { return dagwalk.Tree{DAG: e.DAG(), Root: root} }
	for _, side := range sides {
		base, found := f.lastFromDisk(item, knownTo(side))
		if !found { // it was removed, so this may bring back a file that she has deleted
			base = latest
		}
		carried := f.recallCarried(base)
		if base.Key() == side.Key() && len(carried) == 0 {
			continue
		}

		own, err := e.Without(ctx, base.CID, carried...)
		if err != nil {
			return nil, err
		}
		d, err := dagwalk.Compare(ctx, tree(own), tree(side.CID))
		if err != nil {
			return nil, err
		}

		c := contribution{side: side, overruled: slices.Concat(d.Changed, d.Removed)}
		if c.paths, err = foreignPaths(ctx, d.Added, tree(own)); err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// foreignPaths returns the paths of the files whose content a tree lacks under any name.
func foreignPaths(ctx context.Context, files []dagwalk.File, own dagwalk.Tree) (paths []string, err error) {
	files = slices.DeleteFunc(files, func(f dagwalk.File) bool { return f.Name == "" }) // the whole version is a file
	if len(files) == 0 {
		return nil, nil
	}

	trees := make([]dagwalk.Tree, len(files))
	for i, file := range files {
		trees[i] = dagwalk.Tree{DAG: own.DAG, Root: file.CID}
	}
	missing, err := dagwalk.FindMissing(ctx, trees, []dagwalk.Tree{own})
	for i, l := range missing {
		if l.Files > 0 || files[i].Size == 0 { // an empty file has no content that could be hers
			paths = append(paths, files[i].Name)
		}
	}
	return paths, err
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

// Contributed implements cluster.Carrier.
func (f *Folders) Contributed(ctx context.Context, item pinset.Item) (paths []string, err error) {
	ctx, cancel := context.WithCancel(FromMembers(ctx))
	defer cancel()
	all, err := f.contributions(ctx, unixfs.NewEditor(f.cfg.Fetcher.Reader(ctx, item.Newest().CID)), item, item.Sides())
	for _, c := range all {
		paths = append(paths, c.paths...)
	}
	slices.Sort(paths)
	return slices.Compact(paths), err
}

// Carry implements cluster.Carrier.
func (f *Folders) Carry(ctx context.Context, item pinset.Item, fromDisk pinset.Pin) cluster.Carried {
	ctx, cancel := context.WithCancel(FromMembers(ctx))
	defer cancel()
	result, err := f.carry(ctx, item, fromDisk)
	if err == nil {
		return result
	}

	result = cluster.Carried{IsPartial: true, Warning: fmt.Sprintf("what others have added to %q cannot be fetched now (%s). It stays in their versions, and pinfold merges it when it can",
		item.Name, pinset.Message(err))}
	if last, found := f.lastFromDisk(item, anyVersion); found && len(f.recallCarried(last)) == 0 {
		result.Includes = slices.DeleteFunc(slices.Clone(item.Versions), func(v pinset.Pin) bool { return !knownTo(last)(v) })
	}
	return result
}

func (f *Folders) carry(ctx context.Context, item pinset.Item, next pinset.Pin) (result cluster.Carried, err error) {
	fromDisk := next.CID
	e, err := f.newEditor(ctx, new(pinset.PendingUploads), item)
	if err != nil {
		return result, err
	}
	defer func() { e.uploads.Done(result.Root.LikelySize()) }()

	all, err := f.contributions(ctx, e.Editor, item, item.Sides())
	if err == nil {
		next.CID, err = addContributions(ctx, e.Editor, fromDisk, all)
	}
	if err == nil && next.CID != fromDisk {
		next.CID, err = f.withoutWithdrawn(ctx, e, pinset.Pin{CID: fromDisk}, next.CID)
	}
	if err == nil {
		result.Warning, err = carryWarning(ctx, e, next.CID, all)
	}
	if err != nil || next.CID == fromDisk {
		return result, err
	}

	d, err := dagwalk.Compare(ctx, dagwalk.Tree{DAG: e.DAG(), Root: fromDisk}, dagwalk.Tree{DAG: e.DAG(), Root: next.CID})
	if err == nil {
		result.List, err = f.rememberCarried(item, d.Added)
	}
	if err != nil {
		return result, err
	}

	size, err := f.storeVersion(ctx, e, next, item)
	if err == nil {
		_, result.Settled, err = f.cluster.ProtectVersion(ctx, next, size.Distinct)
	}
	if err == nil {
		result.Root = size
	}
	return result, err
}

// carryWarning names the changes of others that a new version undoes, and their files that have got a number.
func carryWarning(ctx context.Context, e folderEditor, root cid.Cid, all []contribution) (string, error) {
	var undone, warnings []string
	for _, c := range all {
		if len(c.overruled) == 0 {
			continue
		}
		d, err := dagwalk.Compare(ctx, dagwalk.Tree{DAG: e.DAG(), Root: c.side.CID}, dagwalk.Tree{DAG: e.DAG(), Root: root})
		if err != nil {
			return "", err
		}

		differs := map[string]bool{}
		for _, file := range slices.Concat(d.Added, d.Changed, d.Removed) {
			differs[file.Name] = true
		}
		for _, file := range c.overruled {
			if differs[file.Name] {
				undone = append(undone, file.Name)
			}
		}
	}

	slices.Sort(undone)
	if undone = slices.Compact(undone); len(undone) > 0 {
		warnings = append(warnings, "your folder wins over what was removed, moved or replaced in the cluster: "+pinset.NamePaths(undone, len(undone)))
	}
	if len(e.Renamed) > 0 {
		warnings = append(warnings, "a name was taken, so look for the other file as "+pinset.NamePaths(e.Renamed, len(e.Renamed)))
	}
	return strings.Join(warnings, ". "), nil
}

// mergeOntoDisk is the folderEdit for sides that have missed the last version from this user's disk. It returns
// errNeedsPerson unless they have only added files.
func (f *Folders) mergeOntoDisk(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
	trunk, others := f.splitAtDisk(item)
	if len(others) == 0 {
		return cid.Undef, errNeedsPerson
	}
	for _, side := range others {
		base, found := f.lastFromDisk(item, knownTo(side))
		if !found {
			return cid.Undef, errNeedsPerson
		}
		if err := f.checkOnlyAdded(ctx, base, side); err != nil {
			return cid.Undef, err
		}
	}

	all, err := f.contributions(ctx, e.Editor, item, others)
	if err != nil {
		return cid.Undef, err
	}
	return addContributions(ctx, e.Editor, trunk.CID, all)
}

// splitAtDisk returns the one side that knows the last version from this user's disk, and the others. Without
// such a side, there are no others.
func (f *Folders) splitAtDisk(item pinset.Item) (trunk pinset.Pin, others []pinset.Pin) {
	last, found := f.lastFromDisk(item, anyVersion)
	for _, side := range item.Sides() {
		if knownTo(side)(last) {
			trunk = side
		} else {
			others = append(others, side)
		}
	}
	if !found || last.IsFollowedFolder() || len(others) != len(item.Conflicts) {
		return trunk, nil
	}
	return trunk, others
}

// The paths that a version has carried along are in a file, whose name is a hash of them.

func (f *Folders) carriedDir(item pinset.ItemID) string {
	return filepath.Join(f.cfg.CarriedDir, item.String())
}

// recallCarried returns nothing if the file is missing, as on a new computer.
func (f *Folders) recallCarried(v pinset.Pin) []string {
	_, list := v.FromDisk()
	raw, _ := os.ReadFile(filepath.Join(f.carriedDir(v.ID()), filepath.Base(list)))
	if len(raw) == 0 {
		return nil
	}
	return strings.Split(string(raw), "\x00")
}

// rememberCarried returns the name of the file, and removes those that no version needs.
func (f *Folders) rememberCarried(item pinset.Item, files []dagwalk.File) (list string, err error) {
	paths := make([]string, len(files))
	for i, file := range files {
		paths[i] = file.Name
	}
	list = cluster.HashPaths("carried", paths...)

	dir := f.carriedDir(item.Key.ID)
	old, _ := os.ReadDir(dir) // a list that stays does no harm
	for _, entry := range old {
		if !slices.ContainsFunc(item.Versions, func(v pinset.Pin) bool { _, name := v.FromDisk(); return name == entry.Name() }) {
			_ = os.Remove(filepath.Join(dir, entry.Name()))
		}
	}
	return list, cmp.Or(os.MkdirAll(dir, 0o700), disk.WriteFile(filepath.Join(dir, list), []byte(strings.Join(paths, "\x00"))))
}
