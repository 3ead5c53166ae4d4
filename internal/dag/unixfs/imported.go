package unixfs

import (
	"context"
	"io/fs"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// Imported stands for a file whose blocks exist already. An Importer only links to it. size is the
// size of its DAG, as in pinset.Added. The Importer's DAG service must ignore the nodes for which
// IsImported returns true.
func Imported(root cid.Cid, size uint64) files.Node {
	return importedFile{files.NewBytesFile(nil), importedNode{root: root, size: size}}
}

// IsImported reports whether a node stands for the result of Imported, and so has no data.
func IsImported(n ipld.Node) bool {
	_, ok := n.(importedNode)
	return ok
}

type importedFile struct {
	files.Node
	node importedNode
}

// importedNode has only the methods that are needed to link to it.
type importedNode struct {
	ipld.Node
	root cid.Cid
	size uint64
}

func (n importedNode) Cid() cid.Cid          { return n.root }
func (n importedNode) Size() (uint64, error) { return n.size, nil }

// NewRoot stands for a file whose blocks exist already, except for the given root.
func NewRoot(root ipld.Node) files.Node { return newRootFile{files.NewBytesFile(nil), root} }

type newRootFile struct {
	files.Node
	root ipld.Node
}

// WithMode returns the root that an Importer would make of a file with other permissions.
func WithMode(root ipld.Node, mode fs.FileMode) (ipld.Node, error) {
	file, err := unixfs.ExtractFSNode(root)
	if err != nil {
		return nil, err
	}
	file.SetMode(mode)
	data, err := file.GetBytes()
	if err != nil {
		return nil, err
	}

	changed := merkledag.NodeWithData(data)
	if err := changed.SetLinks(root.Links()); err != nil {
		return nil, err
	}
	return changed, changed.SetCidBuilder(root.Cid().Prefix())
}

// Built is a file whose blocks are made already, with the Importer's options. The root comes last.
func Built(data []byte, blocks []ipld.Node) files.File {
	return builtFile{files.NewBytesFile(data), blocks}
}

type builtFile struct {
	files.File
	blocks []ipld.Node
}

func (im *Importer) addBuilt(ctx context.Context, path string, f builtFile) (root ipld.Node, err error) {
	for _, root = range f.blocks {
		if err := im.dag.Add(ctx, root); err != nil {
			return nil, err
		}
	}
	if im.opts.Progress {
		size, _ := f.Size() // bytes in memory have a size
		err = im.report(pinset.Added{Path: path, Bytes: uint64(size)})
	}
	return root, err
}
