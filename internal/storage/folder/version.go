package folder

import (
	"io"
	"io/fs"
	"iter"
	gopath "path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Version reads the last version of a folder, for the entries that cannot be read from the disk.
type Version struct {
	Root func() (cid.Cid, error) // returns cid.Undef if there is no version
	List func(dir cid.Cid) iter.Seq2[pinset.Link, error]
	Read func(file cid.Cid) (io.ReadCloser, error)
	Dir  string // path of the folder in the version, if the version wraps it

	lists map[cid.Cid][]pinset.Link

	// See HasFile.
	bySize    map[uint64][]pinset.Link
	sums      map[cid.Cid]guard.Sum
	hasFailed bool
}

// NoVersion stands for the last version of a new item.
func NoVersion() *Version {
	return &Version{Root: func() (cid.Cid, error) { return cid.Undef, nil }}
}

// Find returns the entry at a path. Its CID is undefined if the version has no such entry.
func (v *Version) Find(path string) (pinset.Link, error) {
	root, err := v.Root()
	at := pinset.Link{CID: root, Dir: root.Defined()}
	for name := range strings.FieldsFuncSeq(gopath.Join(v.Dir, path), func(r rune) bool { return r == '/' }) {
		if err != nil || !at.Dir {
			return pinset.Link{}, keepError(path, err)
		}
		var links []pinset.Link
		links, err = v.list(at.CID)
		i, found := slices.BinarySearchFunc(links, name, func(l pinset.Link, name string) int { return strings.Compare(l.Name, name) })
		if !found {
			return pinset.Link{}, keepError(path, err)
		}
		at = links[i]
	}
	return at, keepError(path, err)
}

// Open returns the content at a path, or nil if the version has none.
func (v *Version) Open(path string) (files.Node, error) {
	l, err := v.Find(path)
	if !l.CID.Defined() {
		return nil, err
	}
	node, err := v.open(l)
	return node, keepError(path, err)
}

func keepError(path string, err error) error {
	if err == nil {
		return nil
	}
	return pinset.Errorf(pinset.KindUnavailable, "%q cannot be read, and neither can its last version: %v", path, err).
		WithHint("try again when more members are online, or leave it out with --ignore")
}

func (v *Version) list(dir cid.Cid) (links []pinset.Link, err error) {
	if links, ok := v.lists[dir]; ok {
		return links, nil
	}
	for l, err := range v.List(dir) {
		if err != nil {
			return nil, err
		}
		links = append(links, l)
	}

	slices.SortFunc(links, func(a, b pinset.Link) int { return strings.Compare(a.Name, b.Name) })
	if v.lists == nil {
		v.lists = map[cid.Cid][]pinset.Link{}
	}
	v.lists[dir] = links
	return links, nil
}

func (v *Version) open(l pinset.Link) (files.Node, error) {
	switch {
	case l.Missing:
		return nil, pinset.ErrMissing
	case l.Target != "":
		return files.NewSymlinkFile(l.Target, l.ModTime), nil
	case l.Dir:
		links, err := v.list(l.CID)
		return newDirectory(l.Mode, l.ModTime, len(links), func(i int) (string, files.Node, error) {
			node, err := v.open(links[i])
			return links[i].Name, node, keepError(links[i].Name, err)
		}), err
	}

	body, err := v.Read(l.CID)
	if err != nil {
		return nil, err
	}
	return storedFile{files.NewReaderFile(body), l}, nil
}

// storedFile is a file of a version, with its mode and time.
type storedFile struct {
	files.File
	link pinset.Link
}

func (f storedFile) Mode() fs.FileMode  { return f.link.Mode }
func (f storedFile) ModTime() time.Time { return f.link.ModTime }
