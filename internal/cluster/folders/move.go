package folders

import (
	"context"
	gopath "path"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// MakeFolder makes a new version with an empty folder, as AddToFolder does. The error is
// KindConflict if the name is taken.
func (f *Folders) MakeFolder(ctx context.Context, by api.Caller, q NewFolderQuery) (api.NewVersion, error) {
	parent, err := PathToChange(q.Path)
	if err != nil {
		return api.NewVersion{}, err
	}
	if err := unixfs.CheckName(q.Name); err != nil {
		return api.NewVersion{}, err
	}
	return f.changeFolder(ctx, by, version{q.CID, q.Owner}, func(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
		return e.MakeFolder(ctx, item.Newest().CID, gopath.Join(parent, q.Name))
	})
}

// MoveInFolder makes a new version in which a file or folder has another name or place, as
// AddToFolder does. It overwrites nothing; see unixfs.Editor.Move.
func (f *Folders) MoveInFolder(ctx context.Context, by api.Caller, q MoveQuery) (api.NewVersion, error) {
	from, to, err := q.paths()
	if err != nil {
		return api.NewVersion{}, err
	}

	change := f.changeFolder
	if q.DryRun {
		change = f.dryRun
	}
	var broken []string
	made, err := change(ctx, by, version{q.CID, q.Owner}, func(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
		seen, err := f.entryOf(ctx, q.CID, from)
		if err == nil && from != to {
			broken, err = f.linksBrokenBy(ctx, by, item, from)
		}
		if err != nil || q.DryRun {
			return cid.Undef, err
		}
		return e.Move(ctx, item.Newest().CID, from, to, seen)
	})
	made.BrokenLinks = broken
	return made, err
}

// paths returns the path of the entry before and after the move.
func (q MoveQuery) paths() (from, to string, err error) {
	if from, err = PathToChange(q.Path); err != nil {
		return "", "", err
	}
	if from == "" {
		return "", "", pinset.Invalid("path: missing")
	}

	folder, name := gopath.Split(from)
	if q.Into != nil {
		if folder, err = PathToChange(*q.Into); err != nil {
			return "", "", err
		}
	}
	if q.Name != nil {
		name = *q.Name
		err = unixfs.CheckName(name)
	}
	return from, gopath.Join(folder, name), err
}

// entryOf describes the file or folder at a path in a version.
func (f *Folders) entryOf(ctx context.Context, version cid.Cid, path string) (pinset.Link, error) {
	return f.cluster.Stat(ctx, "/ipfs/"+version.String()+"/"+path)
}

// PathToChange returns a path inside an item without extra slashes. It refuses "." and "..", so that
// a change never reaches another entry than the one that the path names last.
func PathToChange(path string) (string, error) {
	depth := 0
	for name := range strings.SplitSeq(path, "/") {
		if name == "." || name == ".." {
			return "", pinset.Invalid("a path inside an item cannot contain %q", name)
		}
		if name != "" {
			depth++
		}
	}

	if depth > unixfs.MaxDepth {
		return "", pinset.Invalid("the path has %d names, and pinfold enters at most %d folders in each other", depth, unixfs.MaxDepth)
	}
	return unixfs.CleanPath(path), nil
}
