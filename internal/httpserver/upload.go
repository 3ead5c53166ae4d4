package httpserver

import (
	"cmp"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

// NewUpload prepares the result of Form for adding. It reads the name of the first entry
// to set opts.UnnamedDir, because Kubo's Go client sends a directory without a name. The
// entries of the returned directory can be read only once.
func NewUpload(dir files.Directory, opts *pinset.AddOptions) files.Directory {
	entries := &uploadEntries{DirIterator: dir.Entries(), peeked: true}
	entries.more = entries.DirIterator.Next()
	opts.UnnamedDir = entries.atUnnamedDir()
	return upload{dir, entries}
}

type upload struct {
	files.Directory
	entries *uploadEntries
}

func (u upload) Entries() files.DirIterator { return u.entries }

type uploadEntries struct {
	files.DirIterator
	peeked bool // whether the iterator is already at the entry that Next must return
	more   bool // result of the iterator's last call to Next
	err    error
}

func (e *uploadEntries) Next() bool {
	if e.peeked {
		e.peeked = false
		return e.more
	}
	if e.more = e.more && e.DirIterator.Next(); e.atUnnamedDir() { // nobody could tell its files from the roots before it
		e.more, e.err = false, pinset.Invalid("a directory without a name must be the only entry of an upload")
	}
	return e.more
}

func (e *uploadEntries) Err() error { return cmp.Or(e.err, e.DirIterator.Err()) }

func (e *uploadEntries) atUnnamedDir() bool {
	return e.more && e.Name() == "" && files.ToDir(e.Node()) != nil
}
