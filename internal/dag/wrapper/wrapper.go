// Package wrapper makes and reads the tiny blocks that pinfold pins in place of its data.
//
// An IPFS node has one pin for each CID, so two parties that pin the same CID cannot both rely on it. A wrapper
// links to the data and contains a peer's mark. Its pin therefore belongs to that peer, whatever its name, and
// the node keeps the data until all pins are gone.
package wrapper

import (
	"bytes"
	"context"
	"slices"
	"strings"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const (
	MarkLen   = 16  // number of characters of a peer's ID that are its mark
	maxInline = 128 // most bytes that Kubo accepts in an identity CID

	// storedHash is the hash function of a longer wrapper. It is a rare one, so that Read need not look into other blocks.
	storedHash = multihash.SHA3_256
)

// Wrapper describes a block whose recursive pin holds as much of an item as a pin with Mode would.
type Wrapper struct {
	Mark string
	Item cid.Cid
	Mode pinset.Mode
}

// data returns the dag-cbor list of the mark and a link. The link of a direct pin is raw, so that the node
// follows no further one. The start of the item's CID comes last then, so that no two items share a wrapper.
func (w Wrapper) data() []byte {
	head, link := byte(0x82), w.Item
	var start []byte
	if w.Mode == pinset.Direct {
		head, link = 0x83, pinset.BlockCID(w.Item)
		start, _ = cbor.Marshal(bytes.TrimSuffix(w.Item.Bytes(), w.Item.Hash())) // cannot fail for bytes
	}

	mark, _ := cbor.Marshal(w.Mark)                           // nor for a text
	to, _ := cbor.Marshal(append([]byte{0}, link.Bytes()...)) // likewise
	return slices.Concat([]byte{head}, mark, []byte{0xd8, 42}, to, start)
}

// Block returns the wrapper's block. Unless IsInline is true of its CID, the node must store it.
func (w Wrapper) Block() blocks.Block {
	data := w.data()
	builder := cid.V1Builder{Codec: cid.DagCBOR, MhType: multihash.IDENTITY}
	if len(data) > maxInline {
		builder.MhType = storedHash
	}

	c, _ := builder.Sum(data)                   // both hash functions are built in
	block, _ := blocks.NewBlockWithCid(data, c) // the hash is right
	return block
}

// CID returns the CID of the wrapper's block.
func (w Wrapper) CID() cid.Cid { return w.Block().Cid() }

// IsInline reports whether a CID contains its block.
func IsInline(c cid.Cid) bool { return c.Prefix().MhType == multihash.IDENTITY }

// InlineData returns the block of such a CID.
func InlineData(c cid.Cid) []byte {
	hash, _ := multihash.Decode(c.Hash()) // that of a CID is valid
	return hash.Digest
}

// Parse returns the wrapper that a CID contains. For other CIDs, it returns false, and the CID as the Item.
func Parse(c cid.Cid) (Wrapper, bool) {
	if c.Type() != cid.DagCBOR || !IsInline(c) {
		return Wrapper{Item: c}, false
	}
	return decode(c, InlineData(c))
}

// Blocks is an IPFS node.
type Blocks interface {
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
}

// Read is like Parse, and also finds a wrapper that the node has stored.
func Read(ctx context.Context, node Blocks, c cid.Cid) (Wrapper, bool) {
	if c.Type() != cid.DagCBOR || c.Prefix().MhType != storedHash {
		return Parse(c)
	}
	data, _ := node.LocalBlock(ctx, c) // after an error, this is no wrapper
	return decode(c, data)
}

func decode(c cid.Cid, data []byte) (Wrapper, bool) {
	const markAt = 2
	links, _ := dagblock.Links(c, data) // likewise
	if len(links) != 1 || len(data) < markAt+MarkLen {
		return Wrapper{Item: c}, false
	}

	w := Wrapper{Mark: string(data[markAt:][:MarkLen]), Item: links[0].CID}
	var start []byte
	if n := len(w.data()); n < len(data) && cbor.Unmarshal(data[n:], &start) == nil {
		w.Item, _ = cid.Cast(append(start, w.Item.Hash()...)) // after an error, it is undefined
		w.Mode = pinset.Direct
	}

	if !w.Item.Defined() || !bytes.Equal(w.data(), data) {
		return Wrapper{Item: c}, false
	}
	return w, true
}

// MarkIn returns the mark in the name of a pin that any pinfold has made, or "".
func MarkIn(name string) string {
	rest, ok := strings.CutPrefix(name, "pinfold:")
	if !ok || len(rest) <= MarkLen || rest[MarkLen] != ' ' {
		return ""
	}
	return rest[:MarkLen]
}
