package folder

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"

	"github.com/pinfold/pinfold/pinset"
)

// Listing has a hash of all that an import stores about the entries, except the content of files and the dates of
// folders. A second hash follows if the stamps of all files vouch for their content.
type Listing []byte

// Listing describes the tree as it was scanned, and as an import has found it.
func (t *Tree) Listing() Listing {
	stored, stamps := sha256.New(), sha256.New()
	isSettled := true
	for e := range t.all() {
		isSettled = !t.unsettled
		switch {
		case e.leftOut != "":
		case e.err != nil:
			_, _ = fmt.Fprintf(stored, "%q unreadable\n", e.path)
		case e.isFile():
			s := t.opts.trusted(stampOf(e.info))
			_, _ = fmt.Fprintf(stored, "%q %d %d %d\n", e.path, s.Size, s.Mode, s.Modified)
			_, _ = fmt.Fprintln(stamps, s.Changed, s.Inode)
		case e.info.IsDir():
			_, _ = fmt.Fprintf(stored, "%q %d\n", e.path, ModeOf(e.info))
		default:
			_, _ = fmt.Fprintf(stored, "%q %q %d %d\n", e.path, e.target, ModeOf(e.info), e.info.ModTime().UnixNano())
		}
	}

	if !isSettled {
		return stored.Sum(nil)
	}
	return stamps.Sum(stored.Sum(nil))
}

// HasSameEntries reports whether two listings can differ only in the content of files and the dates of folders.
func (l Listing) HasSameEntries(other Listing) bool {
	return len(l) >= sha256.Size && bytes.HasPrefix(other, l[:sha256.Size])
}

// IsUnchangedIn reports whether a later listing can differ only in the dates of folders.
func (l Listing) IsUnchangedIn(later Listing) bool {
	return len(l) > sha256.Size && bytes.Equal(l, later)
}

// CountVisible is like Count for the files and symbolic links that people see.
func (t *Tree) CountVisible() (files, bytes uint64) {
	for e := range t.all() {
		if e.leftOut == "" && e.err == nil && ModeOf(e.info)&fs.ModeDir == 0 && !pinset.IsHiddenPath(e.path) {
			files++
			bytes += uint64(e.info.Size())
		}
	}
	return files, bytes
}
