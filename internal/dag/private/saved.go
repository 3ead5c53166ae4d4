package private

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// Saved gives the blocks of a private folder that was saved as files. It is safe for concurrent use.
type Saved struct {
	Root cid.Cid // stands for the folder, and is not the CID that it had

	dir    string
	blocks sync.Map // maps CIDs to their data, or to a savedLeaf
}

// savedLeaf is a block of an object whose root was read.
type savedLeaf struct {
	object cid.Cid
	offset int64
}

// IsSaved reports whether a directory is a private folder.
func IsSaved(dir string) bool {
	readme, _ := readUpTo(filepath.Join(dir, readmeName), 0, len(Readme)+1) // most directories have none
	return string(readme) == Readme
}

// OpenSaved reads the index of a directory for which IsSaved is true.
func OpenSaved(dir string) (*Saved, error) {
	data, err := readUpTo(filepath.Join(dir, indexName), 0, maxIndex)
	if err != nil {
		return nil, pinset.NotFound("the encrypted folder lacks its index: %w", err)
	}
	index, err := cut(Piece{}, data)
	if err != nil {
		return nil, err
	}

	root := ft.EmptyDirNode()
	err = errors.Join(
		root.SetCidBuilder(merkledag.V1CidPrefix()),
		root.AddRawLink(readmeName, &ipld.Link{Cid: readmeCID}),
		root.AddRawLink(indexName, &ipld.Link{Cid: index.Piece.Object}),
	)

	s := &Saved{Root: root.Cid(), dir: dir}
	for _, block := range append(index.blocks, root) {
		s.blocks.Store(block.Cid(), block.RawData())
	}
	return s, err
}

// Block returns a block that the view of the folder needs. It checks the data against its CID.
func (s *Saved) Block(k cid.Cid) (data []byte, found bool) {
	switch known, _ := s.blocks.Load(k); known := known.(type) {
	case []byte:
		return known, true
	case savedLeaf:
		data, _ = readUpTo(s.pathOf(known.object), known.offset, blockSize) // after an error, the hash differs
		return data, pinset.MatchesHash(k.Hash(), data)
	}

	data, err := readUpTo(s.pathOf(k), 0, 2*MaxPiece)
	if err != nil {
		return nil, false
	}
	object, err := cut(Piece{}, data)
	if err != nil || object.Piece.Object != k {
		return nil, false
	}
	if object.Root == nil {
		return data, true
	}

	for i, leaf := range object.blocks[:len(object.blocks)-1] {
		s.blocks.Store(leaf.Cid(), savedLeaf{k, int64(i) * blockSize})
	}
	s.blocks.Store(k, object.Root)
	return object.Root, true
}

func (s *Saved) pathOf(object cid.Cid) string { return filepath.Join(s.dir, dataName, object.String()) }

func readUpTo(path string, offset int64, size int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read

	data, err := io.ReadAll(io.NewSectionReader(f, offset, int64(size)))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return data, nil
}
