// Package batch keeps the blocks of a long import on an IPFS node until their real pin exists.
//
// The blocks reach the node in batches, and the request that stores a batch also pins it. Kubo gives
// such a pin no name. So its root is an identity CID that says whose batch it is, and how much space it
// takes. The node's list of pins is thus the only record that a restart needs; see Registry.
package batch

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// magic begins the data field of a root, and is that of a list.
const magic = "pinfold-batch"

// tag is the hash of a peer's or a job's name.
type tag [8]byte

func tagOf(name string) tag {
	sum := sha256.Sum256([]byte(name))
	return tag(sum[:])
}

// root is the content of the CID that a batch is pinned under.
type root struct {
	peer, job tag
	bytes     uint64  // space that the batch has added to the node
	list      cid.Cid // the block that links to all blocks of the batch
}

func (r root) cid() cid.Cid {
	data := binary.BigEndian.AppendUint64(slices.Concat([]byte(magic), r.peer[:], r.job[:]), r.bytes)
	return newBlock([]ipld.Link{{Cid: r.list}}, data, multihash.IDENTITY).Cid()
}

// parseRoot accepts only the exact result of root.cid.
func parseRoot(k cid.Cid) (r root, ok bool) {
	if !k.Defined() || k.Prefix().MhType != multihash.IDENTITY {
		return r, false
	}
	inline, err := multihash.Decode(k.Hash())
	if err != nil {
		return r, false
	}
	links, data, err := dagblock.Fields(k, inline.Digest)
	if err != nil || len(links) != 1 || len(data) != len(magic)+3*8 {
		return r, false
	}

	data = data[len(magic):]
	r = root{peer: tag(data), job: tag(data[8:]), bytes: binary.BigEndian.Uint64(data[16:]), list: links[0].Cid}
	return r, r.cid() == k
}

// IsRoot reports whether a CID is the root of a batch of any peer.
func IsRoot(k cid.Cid) bool {
	_, ok := parseRoot(k)
	return ok
}

// OfOthers reports whether a pin is a batch of none of the named peers. size is the space in bytes that
// the batch has added to the node.
func OfOthers(pin pinset.NodePin, peers []string) (size uint64, ok bool) {
	content, ok := parsePin(pin)
	return content.bytes, ok && !slices.ContainsFunc(peers, func(name string) bool { return tagOf(name) == content.peer })
}

// parsePin accepts only the pin that an import makes. One with a name belongs to the node's owner.
func parsePin(pin pinset.NodePin) (root, bool) {
	if pin.Name != "" || pin.Mode != pinset.Recursive {
		return root{}, false
	}
	return parseRoot(pin.CID)
}

// IsList reports whether a block is the list of a batch. Its links say nothing about files.
func IsList(block []byte) bool {
	if !bytes.HasSuffix(block, []byte(magic)) {
		return false
	}
	_, data, err := dagblock.Fields(blocks.NewBlock(block).Cid(), block)
	return err == nil && string(data) == magic
}

func newBlock(links []ipld.Link, data []byte, hash uint64) blocks.Block {
	encoded, _ := dagblock.EncodeProtobuf(links, data) // the links have CIDs, and no sizes
	k, _ := cid.V1Builder{Codec: cid.DagProtobuf, MhType: hash}.Sum(encoded)
	b, _ := blocks.NewBlockWithCid(encoded, k)
	return b
}
