package folder

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/storage/guard"
)

func (e *entry) device() uint64 {
	if f, isCompact := e.info.(*fileInfo); isCompact {
		return f.device
	}
	return deviceOf(e.info)
}

// mountAt returns the finding for an entry that is on another file system than its folder.
func (in *inspection) mountAt(e, dir *entry) (_ guard.Finding, isMount bool, _ error) {
	if e.info == nil || e.device() == dir.device() {
		return guard.Finding{}, false, nil
	}
	if !e.info.IsDir() && !e.isFollowed { // on an overlay, each file can have another device
		return guard.Finding{}, false, nil
	}

	mounts, err := in.mounts()
	crosses, isDisk := mounts.Crossing(in.tree.onDisk(e.path))
	if !crosses || isDisk && e.isFollowed { // she has asked for the data behind her links
		return guard.Finding{}, false, err
	}

	hasFiles := !in.Rules.HasNewReader && in.Newest.hasFileAt(e.path)
	return guard.Finding{Reason: guard.Mount, Path: e.path, IsDisk: isDisk, HasFiles: hasFiles}, true, nil
}

var errNotMounted = errors.New("its file system is not mounted")

// markAbsentMounts lets each mount that the item takes keep its files while it is away, as an unreadable folder does.
func (in *inspection) markAbsentMounts() error {
	for _, at := range in.Rules.TakenMounts() {
		mounts, err := in.mounts()
		if err != nil {
			return err
		}
		if isMounted, _ := mounts.Crossing(in.tree.onDisk(at)); isMounted {
			continue
		}

		dir := in.tree.find(path.Dir(at))
		if dir == nil || dir.leftOut != "" {
			continue
		}
		if l, err := in.Newest.Find(at); err == nil && !l.CID.Defined() { // there is nothing to keep
			continue
		}
		in.tree.markAbsent(dir, at)
	}
	return nil
}

// markAbsent leaves a folder alone that has visible entries, because the files can have moved onto this disk.
func (t *Tree) markAbsent(dir *entry, at string) {
	i, exists := dir.search(path.Base(at))
	if !exists { // a desktop removes the mount point, too
		missing := &entry{path: at, ignoresCase: dir.ignoresCase}
		if t.flags.ignores(missing, true, false) {
			return
		}
		dir.entries = slices.Insert(dir.entries, i, missing)
	}

	e := dir.entries[i]
	if e.leftOut == "" && !slices.ContainsFunc(e.entries, func(below *entry) bool { return !below.isHidden }) {
		e.err = errNotMounted
		e.entries = nil
	}
}

// search returns the position of a name among the entries of a folder.
func (e *entry) search(name string) (i int, found bool) {
	return slices.BinarySearchFunc(e.entries, name, func(e *entry, name string) int { return strings.Compare(path.Base(e.path), name) })
}

// find returns the entry at a path, or nil.
func (t *Tree) find(at string) *entry {
	e := t.root
	for name := range strings.SplitSeq(at, "/") {
		if name == "" || name == "." {
			continue
		}
		i, found := e.search(name)
		if !found {
			return nil
		}
		e = e.entries[i]
	}
	return e
}
