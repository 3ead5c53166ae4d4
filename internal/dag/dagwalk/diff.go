package dagwalk

import (
	"cmp"
	"context"
	"slices"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Tree is a file or directory, and the place from which its blocks can be read.
type Tree = unixfs.Tree

// File is an entry that is not a directory. Its name is its path in the tree.
type File struct {
	pinset.Link
	Content string // see unixfs.ContentOf
}

// Difference lists the files in which two trees differ, sorted by path. A file of which only the
// time or the mode has changed is in no list.
type Difference struct {
	Added, Changed []File   // as they are afterwards
	Removed        []File   // as they were before
	RemovedFolders []string // the directories that are gone, also empty ones; not sorted
}

// Diff counts the files in which two trees differ. It reads as Compare does.
func Diff(ctx context.Context, before, after Tree) (pinset.FileChanges, error) {
	d, err := Compare(ctx, before, after)
	return Count(d.Changes()), err
}

// ChangeKind says what has happened to a file.
type ChangeKind string

const (
	FileAdded   ChangeKind = "added"
	FileChanged ChangeKind = "changed"
	FileMoved   ChangeKind = "moved"
	FileRemoved ChangeKind = "removed"
)

// Change is a file in which two trees differ.
type Change struct {
	File
	Kind ChangeKind
	From string // the old path of a moved file
}

// Changes returns the files of a difference, sorted by path. A removed file was moved if an added or
// changed one has its content. A file that was moved over another one is also listed as changed.
func (d Difference) Changes() []Change {
	var changes []Change
	for _, f := range d.Added {
		changes = append(changes, Change{File: f, Kind: FileAdded})
	}
	for _, f := range d.Changed {
		changes = append(changes, Change{File: f, Kind: FileChanged})
	}
	targets := map[string][]int{} // indexes of changes, by their content
	for i, c := range changes {
		targets[c.Content] = append(targets[c.Content], i)
	}

	for _, f := range d.Removed {
		left := targets[f.Content]
		if len(left) == 0 {
			changes = append(changes, Change{File: f, Kind: FileRemoved})
			continue
		}
		targets[f.Content] = left[1:]
		move := Change{File: changes[left[0]].File, Kind: FileMoved, From: f.Name}
		if changes[left[0]].Kind == FileAdded {
			changes[left[0]] = move
		} else {
			changes = append(changes, move)
		}
	}
	slices.SortStableFunc(changes, func(a, b Change) int { return cmp.Compare(a.Name, b.Name) })
	return changes
}

// Count counts changes by their kind.
func Count(changes []Change) pinset.FileChanges {
	n := map[ChangeKind]uint64{}
	for _, c := range changes {
		n[c.Kind]++
	}
	return pinset.FileChanges{Added: n[FileAdded], Changed: n[FileChanged], Removed: n[FileRemoved], Moved: n[FileMoved]}
}

// Contents counts files by their content, to tell moved files from removed ones.
type Contents map[string]int

// Add counts files.
func (c Contents) Add(files []File) {
	for _, f := range files {
		c[f.Content]++
	}
}

// Take reports whether a file with the same content is left, and no longer counts that one.
func (c Contents) Take(f File) bool {
	if c[f.Content] == 0 {
		return false
	}
	c[f.Content]--
	return true
}

// Limits of Compare. A few blocks can describe a tree with any number of files.
const (
	maxDiffMemory = 256 << 20 // bytes
	pathMemory    = 300       // bytes for one path, without its text
)

// Compare lists the files in which two trees differ. It reads nothing below entries with equal CIDs,
// and only the first block of a file. Everything that is not a directory counts as a file.
func Compare(ctx context.Context, before, after Tree) (Difference, error) {
	return compare(ctx, []Tree{before, after}, 0, 1)
}

// compare takes the positions of the two trees. A negative one stands for a tree without entries.
func compare(ctx context.Context, trees []Tree, before, after int) (Difference, error) {
	var d Difference
	memory := 0
	w := unixfs.Walk{Trees: trees}
	w.Want = func(entries []*unixfs.Entry) bool {
		old, next := entryIn(before, entries), entryIn(after, entries)
		return old == nil || next == nil || old != next && !pinset.V1(old.CID).Equals(pinset.V1(next.CID))
	}
	w.Visit = func(entries []*unixfs.Entry) error {
		for _, e := range entries {
			if e.Err != nil {
				return e.Err
			}
		}
		memory += pathMemory + 2*len(entries[0].Name)
		if memory > maxDiffMemory {
			return pinset.Invalid("too many files differ")
		}
		d.note(entryIn(before, entries), entryIn(after, entries))
		return nil
	}
	if err := w.Run(ctx); err != nil {
		return Difference{}, err
	}

	for _, files := range [][]File{d.Added, d.Changed, d.Removed} {
		slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	}
	return d, nil
}

// entryIn returns the entry that a tree has, or nil.
func entryIn(tree int, entries []*unixfs.Entry) *unixfs.Entry {
	for _, e := range slices.Backward(entries) {
		if tree >= 0 && e.In(tree) {
			return e
		}
	}
	return nil
}

// note records what has happened at a path. An entry is nil if its tree lacks the path.
func (d *Difference) note(before, after *unixfs.Entry) {
	isFile := func(e *unixfs.Entry) bool { return e != nil && !e.Dir }
	isDir := func(e *unixfs.Entry) bool { return e != nil && e.Dir }
	if isDir(before) && !isDir(after) {
		d.RemovedFolders = append(d.RemovedFolders, before.Name)
	}

	switch {
	case isFile(before) && isFile(after):
		if before.Content != after.Content {
			d.Changed = append(d.Changed, File{after.Link, after.Content})
		}
	case isFile(before):
		d.Removed = append(d.Removed, File{before.Link, before.Content})
	case isFile(after):
		d.Added = append(d.Added, File{after.Link, after.Content})
	}
}

// FilesIn lists all files of a tree, sorted by path, within the limits of Compare.
func FilesIn(ctx context.Context, t Tree) ([]File, error) {
	d, err := compare(ctx, []Tree{t}, -1, 0)
	return d.Added, err
}
