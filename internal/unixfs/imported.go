package unixfs

import (
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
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
