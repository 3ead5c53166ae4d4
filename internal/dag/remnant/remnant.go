// Package remnant wraps some blocks of a DAG in a complete DAG, which an ordinary recursive pin can
// keep. The same blocks give the same CID on every member. docs/protocol.md describes the format.
package remnant

import (
	"bytes"
	"slices"
	"strings"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

const (
	marker   = "pinfold/remnant/1" // the data field of a remnant's own blocks
	maxLinks = 512                 // number of links in one block
)

// Wrapper contains a remnant's own blocks.
type Wrapper struct {
	Root   cid.Cid
	Blocks []ipld.Node // each block comes after those to which it links, so the root is the last
}

// Size returns the size of the wrapper's blocks, in bytes.
func (w Wrapper) Size() (size uint64) {
	for _, b := range w.Blocks {
		size += uint64(len(b.RawData()))
	}
	return size
}

// Wrap returns the remnant that keeps whole subtrees, and single blocks without what they link to.
// Order, repeats and the versions of the CIDs do not matter.
func Wrap(subtrees, single []cid.Cid) (w Wrapper, err error) {
	level := make([]cid.Cid, 0, len(subtrees)+len(single))
	for _, k := range subtrees {
		level = append(level, pinset.V1(k))
	}
	for _, k := range single {
		level = append(level, parts.Raw(k))
	}
	slices.SortFunc(level, func(a, b cid.Cid) int { return strings.Compare(a.KeyString(), b.KeyString()) })
	level = slices.Compact(level)

	for len(level) > maxLinks {
		var above []cid.Cid
		for links := range slices.Chunk(level, maxLinks) {
			if err := w.add(links); err != nil {
				return Wrapper{}, err
			}
			above = append(above, w.Root)
		}
		level = above
	}
	err = w.add(level)
	return w, err
}

// LinksOf returns the links of a block, and whether it is one of a remnant's own blocks.
func LinksOf(data []byte) (links []*ipld.Link, isOwn bool) {
	if !bytes.HasSuffix(data, []byte(marker)) { // in dag-pb, the data field comes last
		return nil, false
	}
	nd, err := dagblock.Protobuf(data)
	if err != nil || string(nd.Data()) != marker {
		return nil, false
	}
	return nd.Links(), true
}

// add appends a block with the given links, and makes it the root.
func (w *Wrapper) add(links []cid.Cid) error {
	nd := merkledag.NodeWithData([]byte(marker))
	if err := nd.SetCidBuilder(merkledag.V1CidPrefix()); err != nil {
		return err
	}
	for _, k := range links {
		if err := nd.AddRawLink("", &ipld.Link{Cid: k}); err != nil {
			return err
		}
	}
	data, err := nd.EncodeProtobuf(false)
	if err != nil {
		return err
	}
	b, err := blocks.NewBlockWithCid(data, nd.Cid())
	if err != nil {
		return err
	}

	w.Root = nd.Cid()
	w.Blocks = append(w.Blocks, dagblock.Opaque{Block: b}) // a decoded block is five times as large
	return nil
}
