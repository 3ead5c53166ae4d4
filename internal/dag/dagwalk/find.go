package dagwalk

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Search selects files and directories.
type Search struct {
	Matches func(path string, isDir bool) bool // what matches as a file must also match as a directory
	Larger  uint64                             // if not 0, only files with more bytes match
	Name    string                             // stands for the path of a tree that is a single file
}

// Limits of Find.
const (
	maxKnown   = 1 << 18 // number of CIDs of which it remembers whether they are directories
	maxRepeats = 1 << 20 // how often it enters a directory again; a few blocks can describe any number of paths
)

var errRepeats = pinset.Invalid("it has the same folders at too many paths")

// Find calls found for each entry that matches, until that returns an error. It goes on after what
// it cannot read, and returns the first such error of each tree in unread.
func Find(ctx context.Context, trees []Tree, s Search, found func(*unixfs.Entry) error) (unread []error, err error) {
	unread = make([]error, len(trees))
	isDir := map[cid.Cid]bool{} // so that the files of a directory that was moved are not read again
	repeats := 0

	// Only its own block says whether an entry is a directory.
	canBeDir := func(e *unixfs.Entry) bool {
		dir, known := isDir[e.CID]
		return e.CID.Type() == cid.DagProtobuf && (dir || !known)
	}
	w := unixfs.Walk{Trees: trees}
	w.Want = func(entries []*unixfs.Entry) bool {
		if repeats > maxRepeats {
			for _, e := range entries {
				noteUnread(unread, e, errRepeats)
			}
			return false
		}
		return slices.ContainsFunc(entries, canBeDir) || s.Matches(cmp.Or(entries[0].Name, s.Name), false)
	}
	w.Visit = func(entries []*unixfs.Entry) error {
		for _, e := range entries {
			noteUnread(unread, e, e.Err)
			if isDir[e.CID] {
				repeats++
			} else if !e.Missing && len(isDir) < maxKnown {
				isDir[e.CID] = e.Dir
			}
			if !s.selects(e) {
				continue
			}
			if err := found(e); err != nil {
				return err
			}
		}
		return nil
	}
	return unread, w.Run(ctx)
}

func (s Search) selects(e *unixfs.Entry) bool {
	isFile := !e.Dir && !e.Missing
	if s.Larger > 0 && (!isFile || e.Size <= s.Larger) {
		return false
	}
	if e.Name == "" {
		return isFile && s.Matches(s.Name, false)
	}
	return s.Matches(e.Name, e.Dir)
}

// noteUnread gives an error, which can be nil, to those trees of an entry that have none yet.
func noteUnread(unread []error, e *unixfs.Entry, err error) {
	if err == nil {
		return
	}
	for i := range unread {
		if unread[i] == nil && e.In(i) {
			unread[i] = err
		}
	}
}

// FindPath returns what each tree has at a path, or nil. If that is not known, it also returns an
// error for the tree in unread.
func FindPath(ctx context.Context, trees []Tree, path string) (found []*unixfs.Entry, unread []error, err error) {
	found = make([]*unixfs.Entry, len(trees))
	unread = make([]error, len(trees))
	w := unixfs.Walk{Trees: trees}
	w.Want = func(entries []*unixfs.Entry) bool {
		return entries[0].Name == "" || strings.HasPrefix(path+"/", entries[0].Name+"/")
	}
	w.Visit = func(entries []*unixfs.Entry) error {
		for _, e := range entries {
			noteUnread(unread, e, e.Err)
			for i := range trees {
				if e.Name == path && e.In(i) && !e.Missing {
					found[i], unread[i] = e, nil
				}
			}
		}
		return nil
	}
	return found, unread, w.Run(ctx)
}
