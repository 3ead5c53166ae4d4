package private

import (
	"context"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
)

// No file opens without index.age and the listings above it, so an item in parts must keep these as safe as its folders.
// Whoever cuts the parts has no key. So the folder listings has an empty file with the name of each such object.

// listingsDir returns that folder. It reads the names once the objects are imported.
func (f *Folder) listingsDir() files.Directory {
	return lateDir{files.NewSliceDirectory(nil), func() files.DirIterator {
		names := map[string]files.Node{}
		for _, t := range f.listings {
			names[t.result().object.Object.String()] = files.NewBytesFile(nil)
		}
		return files.NewMapDirectory(names).Entries()
	}}
}

// lateDir gets its entries when it is read.
type lateDir struct {
	files.Directory
	entries func() files.DirIterator
}

func (d lateDir) Entries() files.DirIterator { return d.entries() }

// noteOpening remembers the blocks of a listing or of index.age.
func (f *Folder) noteOpening(blocks []ipld.Node) {
	for _, block := range blocks {
		f.opening.Store(block.Cid(), true)
	}
}

// IsOpening reports whether a block that the importer has got from the folder is needed to find or open the files.
func (f *Folder) IsOpening(block ipld.Node) bool {
	_, isKnown := f.opening.Load(block.Cid())
	return isKnown
}

// OpeningBlocks calls a function with each block for which Folder.IsOpening was true. It does nothing unless root is
// that of a private folder.
func OpeningBlocks(ctx context.Context, dag ipld.NodeGetter, root ipld.Node, found func(ipld.Node) error) error {
	if !IsFolder(root) {
		return nil
	}

	entriesOf := func(dir string, visit func(*ipld.Link) error) error {
		if !linkNamed(root, dir).Defined() {
			return nil
		}
		node, err := dag.Get(ctx, linkNamed(root, dir))
		if err != nil {
			return err
		}
		return unixfs.ForEachEntry(ctx, merkledag.NewReadOnlyDagService(dag), node, visit)
	}

	var objects []*ipld.Link
	if index, _, err := root.ResolveLink([]string{indexName}); err == nil {
		objects = append(objects, index)
	}
	isListing := map[string]bool{}
	err := entriesOf(listingsName, func(l *ipld.Link) error {
		isListing[l.Name] = true
		return nil
	})
	if err == nil && len(isListing) > 0 { // a name counts only for an object that the folder has
		err = entriesOf(dataName, func(l *ipld.Link) error {
			if isListing[l.Name] {
				objects = append(objects, l)
			}
			return nil
		})
	}

	for i := 0; err == nil && i < len(objects); i++ {
		err = blocksBelow(ctx, dag, objects[i], maxObjectDepth, found)
	}
	return err
}

// maxObjectDepth is the number of levels in the largest index.age.
const maxObjectDepth = 3

// blocksBelow calls a function with the blocks of a file, children first.
func blocksBelow(ctx context.Context, dag ipld.NodeGetter, l *ipld.Link, levels int, found func(ipld.Node) error) error {
	node, err := l.GetNode(ctx, dag)
	if err != nil || levels == 1 && len(node.Links()) > 0 {
		return err
	}
	for _, child := range node.Links() {
		if err := blocksBelow(ctx, dag, child, levels-1, found); err != nil {
			return err
		}
	}
	return found(node)
}
