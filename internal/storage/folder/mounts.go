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

	hasFiles := !in.Rules.HasNewReader && in.sharesFiles(e)
	return guard.Finding{Reason: guard.Mount, Path: e.path, IsDisk: isDisk, HasFiles: hasFiles}, true, nil
}

// sharesFiles reports whether the newest version has one of the files that are at or below an entry now. The version
// can have a mount point's placeholder, and a mount point can get a stray file.
func (in *inspection) sharesFiles(top *entry) bool {
	return !top.walk(func(e *entry) bool {
		if !e.isFile() || e.info.Size() == 0 {
			return true
		}
		l, _ := in.Newest.Find(e.path) // after an error, it lacks the file
		return !isStoredFile(l)
	})
}

var errNotMounted = errors.New("its file system is not mounted; if that is gone for good, --mount takes what is there now")

// markAbsentMounts lets each mount that the item has had keep its files while it is away, as an unreadable folder does.
func (in *inspection) markAbsentMounts() error {
	for _, m := range in.Rules.Answers.Mounts {
		at := string(m.Path)
		mounts, err := in.mounts()
		if err != nil {
			return err
		}
		if isMounted, _ := mounts.Crossing(in.tree.onDisk(at)); isMounted {
			continue
		}

		if slices.Contains(in.Reply.Mounts, at) && !m.IsUnasked {
			in.Rules.ForgetMount(at)
			continue
		}
		if in.markAbsent(at) && m.IsUnasked { // its files must not reach a new reader that way
			in.findings = append(in.findings, guard.Finding{Reason: guard.Mount, Path: at})
		}
	}
	return nil
}

// markAbsent reports whether the path of a mount now stands for its files in the newest version.
func (in *inspection) markAbsent(at string) bool {
	dir := in.tree.find(path.Dir(at))
	if dir == nil || dir.leftOut != "" {
		return false
	}
	if l, err := in.Newest.Find(at); err == nil && !l.CID.Defined() { // there is nothing to keep
		return false
	}

	i, exists := dir.search(path.Base(at))
	if !exists { // a desktop removes the mount point, too
		missing := &entry{path: at, ignoresCase: dir.ignoresCase}
		if in.tree.flags.ignores(missing, true, false) {
			return false
		}
		dir.entries = slices.Insert(dir.entries, i, missing)
	}

	e := dir.entries[i]
	if e.leftOut != "" || in.sharesFiles(e) { // the files can have moved onto this disk
		return false
	}
	e.err = errNotMounted
	e.entries = nil
	return true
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
