package packs

import (
	"bytes"
	"encoding/binary"

	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

const (
	// header begins each pack. It is {"roots": [bafkqaaa], "version": 1} after its length. Many readers need a
	// root, and this one is the empty block.
	header = "\x19\xa2\x65roots\x81\xd8\x2a\x45\x00\x01\x55\x00\x00\x67version\x01"

	maxHead  = 160      // most bytes that the length and the CID of a section take
	maxBlock = 64 << 20 // a scan takes a greater length for damage
)

// section is the place of a block in a pack: a head with its length and its CID, and then its data.
type section struct {
	start      int64
	head, size int32
	isLeaf     bool // see Info
}

func (s section) length() int64 { return int64(s.head) + int64(s.size) }
func (s section) end() int64    { return s.start + s.length() }

// appendHead appends the head of a section. A block can have several CIDs, so all are written as raw.
func appendHead(to []byte, hash multihash.Multihash, size int) []byte {
	id := cid.NewCidV1(cid.Raw, hash).Bytes()
	return append(binary.AppendUvarint(to, uint64(len(id)+size)), id...)
}

// parseHead returns the section that seems to begin with some bytes, and the hash that it claims.
func parseHead(raw []byte, start int64) (s section, hash multihash.Multihash, ok bool) {
	length, n := binary.Uvarint(raw)
	if n <= 0 || n == len(raw) || raw[n] != 1 && raw[n] != multihash.SHA2_256 { // the first byte of a CID
		return s, nil, false
	}
	idLength, id, err := cid.CidFromBytes(raw[n:])
	if err != nil || length < uint64(idLength) || !canStore(id.Hash(), length-uint64(idLength)) {
		return s, nil, false
	}
	return section{start: start, head: int32(n + idLength), size: int32(length) - int32(idLength)}, id.Hash(), true
}

// canStore reports whether a scan would find a block again. It could not tell a weak hash from chance.
func canStore(hash multihash.Multihash, size uint64) bool {
	id := cid.NewCidV1(cid.Raw, hash)
	return size <= maxBlock && id.Prefix().MhType != multihash.IDENTITY && verifcid.ValidateCid(verifcid.DefaultAllowlist, id) == nil
}

// hasOnlyData reports whether a block, read as dag-pb, consists of nothing but its field Data.
func hasOnlyData(block []byte) bool {
	const dataTag = 0x0a
	rest, ok := bytes.CutPrefix(block, []byte{dataTag})
	length, n := binary.Uvarint(rest)
	return ok && n > 0 && length == uint64(len(rest)-n)
}
