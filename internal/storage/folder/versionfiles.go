package folder

import (
	"crypto/sha256"
	"io"
	"path"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// maxCompared limits how many files of a version are read for one question. A camera can give thousands the same size.
const maxCompared = 8

// HasFile reports whether the version is known to have a file of some size and content, under any name. sum is called
// only if the size is there.
func (v *Version) HasFile(at string, size uint64, sum func() guard.Sum) bool {
	isSame := func(l pinset.Link) bool {
		stored, isRead := v.sumOf(l.CID)
		return isRead && stored == sum()
	}
	if l, _ := v.Find(at); isStoredFile(l) && l.Size == size && isSame(l) { // filesBySize notes an error
		return true
	}

	others := v.filesBySize()[size]
	if i := slices.IndexFunc(others, func(l pinset.Link) bool { return l.Name == path.Base(at) }); i >= 0 && isSame(others[i]) {
		return true
	}
	return slices.ContainsFunc(others[:min(len(others), maxCompared)], isSame)
}

func isStoredFile(l pinset.Link) bool { return l.CID.Defined() && !l.Dir && l.Target == "" }

func (v *Version) filesBySize() map[uint64][]pinset.Link {
	if v.bySize != nil {
		return v.bySize
	}

	v.bySize = map[uint64][]pinset.Link{}
	root, err := v.Root()
	v.hasFailed = v.hasFailed || err != nil
	if root.Defined() {
		v.noteFiles(pinset.Link{CID: root, Dir: true}, cid.NewSet())
	}
	return v.bySize
}

// noteFiles adds the files at or below an entry to v.bySize.
func (v *Version) noteFiles(l pinset.Link, seen *cid.Set) {
	if isStoredFile(l) {
		v.bySize[l.Size] = append(v.bySize[l.Size], l)
	}
	if !l.Dir || !seen.Visit(l.CID) {
		return
	}

	links, err := v.list(l.CID)
	v.hasFailed = v.hasFailed || err != nil
	for _, below := range links {
		v.noteFiles(below, seen)
	}
}

func (v *Version) sumOf(file cid.Cid) (_ guard.Sum, isRead bool) {
	if sum, isKnown := v.sums[file]; isKnown {
		return sum, true
	}

	hash := sha256.New()
	body, err := v.Read(file)
	if err == nil {
		_, err = io.Copy(hash, body)
		_ = body.Close() // it was only read
	}
	if err != nil {
		v.hasFailed = true
		return guard.Sum{}, false
	}

	if v.sums == nil {
		v.sums = map[cid.Cid]guard.Sum{}
	}
	v.sums[file] = guard.Sum(hash.Sum(nil))
	return v.sums[file], true
}
