package httpserver

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

// NewUpload prepares the result of Form for adding. It reads the name of the first entry
// to set opts.UnnamedDir, because Kubo's Go client sends a directory without a name. The
// entries of the returned directory can be read only once.
func NewUpload(r *http.Request, dir files.Directory, opts *pinset.AddOptions) Upload {
	opts.AnyOrder = !IsPinfold(r)

	entries := &uploadEntries{DirIterator: dir.Entries(), peeked: true}
	entries.more = entries.DirIterator.Next()
	opts.UnnamedDir = entries.atUnnamedDir()
	return Upload{dir, entries}
}

// Upload contains the files in a request.
type Upload struct {
	files.Directory
	entries *uploadEntries
}

func (u Upload) Entries() files.DirIterator { return u.entries }

// IsUnnamed reports whether an entry that was already read has no name. The first entry has
// the index 0.
func (u Upload) IsUnnamed(index int) bool { return slices.Contains(u.entries.unnamed, index) }

type uploadEntries struct {
	files.DirIterator
	peeked bool // whether the iterator is already at the entry that Next must return
	more   bool // result of the iterator's last call to Next
	err    error

	count   int   // number of entries that Next has returned
	unnamed []int // indexes of the entries without a name
}

func (e *uploadEntries) Next() bool {
	if e.peeked {
		e.peeked = false
	} else {
		e.more = e.more && e.DirIterator.Next()
		if e.atUnnamedDir() { // nobody could tell its files from the roots before it
			e.more = false
			e.err = pinset.Invalid("a directory without a name must be the only entry of an upload")
		}
	}
	if e.more && e.Name() == "" {
		e.unnamed = append(e.unnamed, e.count)
	}

	e.count++
	return e.more
}

func (e *uploadEntries) Err() error { return cmp.Or(e.err, e.DirIterator.Err()) }

func (e *uploadEntries) atUnnamedDir() bool {
	return e.more && e.Name() == "" && files.ToDir(e.Node()) != nil
}
