package unixfs

import (
	"context"
	gopath "path"
	"strings"
	"unicode"

	ft "github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// maxName is the length of the longest name that common file systems can hold, in bytes.
const maxName = 255

// CheckName returns an error of KindInvalid if a user may not give this name to a file or folder.
func CheckName(name string) error {
	switch {
	case strings.TrimSpace(name) == "":
		return pinset.Invalid("the name is empty")
	case name == "." || name == "..":
		return pinset.Invalid("a file or folder cannot have the name %q", name)
	case strings.Contains(name, "/"):
		return pinset.Invalid("a name cannot contain a slash (/)")
	case strings.ContainsFunc(name, unicode.IsControl):
		return pinset.Invalid("a name cannot contain line breaks or other control characters")
	case len(name) > maxName:
		return pinset.Invalid("the name is too long: it has %d bytes, and disks allow only %d", len(name), maxName)
	}
	return nil
}

// MakeFolder returns a copy of root with an empty folder at a path. The error is KindConflict if
// the name is taken.
func (e *Editor) MakeFolder(ctx context.Context, root cid.Cid, path string) (cid.Cid, error) {
	empty := ft.EmptyDirNode()
	if err := empty.SetCidBuilder(root.Prefix()); err != nil {
		return cid.Undef, err
	}
	if err := e.dag.Add(ctx, empty); err != nil {
		return cid.Undef, err
	}
	return e.insert(ctx, root, path, empty)
}

// Move returns a copy of root in which the entry at the path from has the path to. It reads only
// the first block of the entry. seen is the entry as the user knows it.
//
// The error is KindConflict if the new path is taken, or if the entry is missing or is another file
// than seen. A folder may have changed, because its new files move with it.
func (e *Editor) Move(ctx context.Context, root cid.Cid, from, to string, seen pinset.Link) (cid.Cid, error) {
	if strings.HasPrefix(to, from+"/") {
		return cid.Undef, pinset.Invalid("%q cannot be moved into itself", from)
	}
	var moved ipld.Node
	folder, name := gopath.Split(from)
	without, err := e.change(ctx, root, folder, func(dir uio.Directory) (err error) {
		if moved, err = find(ctx, dir, name); err != nil {
			return err
		}
		if moved == nil {
			return changedMeanwhile(from)
		}
		stillAFolder := seen.Dir && isDir(moved)
		if !stillAFolder && !moved.Cid().Equals(seen.CID) {
			return changedMeanwhile(from)
		}
		return dir.RemoveChild(ctx, name)
	})
	if err != nil {
		return cid.Undef, err
	}
	if from == to {
		return root, nil
	}
	return e.insert(ctx, without, to, moved)
}

// insert returns a copy of root with a new entry at a path, if that is free.
func (e *Editor) insert(ctx context.Context, root cid.Cid, path string, entry ipld.Node) (cid.Cid, error) {
	folder, name := gopath.Split(path)
	return e.change(ctx, root, folder, func(dir uio.Directory) error {
		existing, err := find(ctx, dir, name)
		if err != nil {
			return err
		}
		if existing != nil {
			return pinset.Errorf(pinset.KindConflict, "there is already a file or folder %q", path).WithHint("choose another name")
		}
		return link(ctx, dir, name, entry)
	})
}

func changedMeanwhile(path string) error {
	return pinset.Errorf(pinset.KindConflict, "somebody has changed or removed %q in the meantime", path).WithHint("open the newest version, and try again")
}
