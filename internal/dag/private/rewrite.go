package private

import (
	"context"
	"path"
	"slices"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
)

// Entries calls a function with the pieces of each file, folder and link of a version. ctx must come from Keyring.Decrypting.
func Entries(ctx context.Context, dag ipld.DAGService, s Signed, found func(pieces []Piece, isFile bool)) error {
	v := newView(ctx, dag, nil, onlyDecrypted)
	var visit func(e entry) error
	visit = func(e entry) error {
		found(e.pieces(), e[0].kind == kindFile)
		if e[0].kind != kindDir {
			return nil
		}

		inside, err := v.list(ctx, e)
		for i := 0; err == nil && i < len(inside); i++ {
			err = visit(inside[i])
		}
		return err
	}
	return visit(s.top)
}

// Without returns the tree of a version without some paths, for Encrypt. It reads no file, and only stands for the
// objects. name is the argument of Encrypt.
func Without(ctx context.Context, dag ipld.DAGService, root cid.Cid, s Signed, paths []string) (name string, _ files.Node, err error) {
	data, err := unixfs.Resolve(ctx, dag, root.String()+"/"+dataName)
	if err != nil {
		return "", nil, err
	}
	sizes := map[cid.Cid]uint64{}
	err = unixfs.ForEachEntry(ctx, dag, data, func(l *ipld.Link) error {
		sizes[l.Cid] = l.Size
		return nil
	})
	if err != nil {
		return "", nil, err
	}

	v := newView(ctx, dag, nil, onlyDecrypted)
	var nodeOf func(at string, e entry) (files.Node, error)
	nodeOf = func(at string, e entry) (files.Node, error) {
		known := KnownFile{Mode: e[0].mode, ModTime: e[0].modTime}
		for _, l := range e {
			known.Objects = append(known.Objects, Object{Piece: l.Piece, DAGSize: sizes[l.Object]})
		}
		switch e[0].kind {
		case kindFile:
			return Known(known), nil
		case kindLink:
			target, err := v.read(ctx, slice{&e[0].Piece, 0, e[0].Size})
			return files.NewSymlinkFile(string(target), known.ModTime), err
		}

		inside, err := v.list(ctx, e)
		var kept []files.DirEntry
		for _, e := range inside {
			if below := path.Join(at, e[0].name); err == nil && !slices.Contains(paths, below) {
				var node files.Node
				node, err = nodeOf(below, e)
				kept = append(kept, files.FileEntry(e[0].name, node))
			}
		}
		return knownDir{knownFile{files.NewBytesFile(nil), known}, files.NewSliceDirectory(kept).Entries}, err
	}

	node, err := nodeOf("", s.top)
	return s.top[0].name, node, err
}

// knownDir is a directory with permissions and a date.
type knownDir struct {
	knownFile
	entries func() files.DirIterator
}

func (d knownDir) Entries() files.DirIterator { return d.entries() }
