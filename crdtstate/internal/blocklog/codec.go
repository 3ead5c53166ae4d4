package blocklog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ipfs/go-cid"
	"github.com/klauspost/compress/zstd"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
)

// Prefixes of the keys in the store. The rest of each key is the index that the comment
// names. Positions are 8 bytes, big endian.
const (
	blockPrefix  = 'b' // compressed blocks, indexed by position
	metaPrefix   = 'm' // Meta of each block, indexed by position
	indexPrefix  = 'i' // position of each block, indexed by the sha2-256 of the block
	authorPrefix = 'v' // the table of authors, indexed by Meta.Author
	sumPrefix    = 'u' // the state of an author after each of its blocks, indexed by Author.Sum

	// Do not use the prefix 'f'. Existing stores can have other data under it.
)

// Meta describes a block. It is stored separately, because reading a block takes longer.
type Meta struct {
	CID     cid.Cid
	Height  uint64   // 1 for the first block of the cluster, otherwise 1 + the greatest height of a parent
	Author  uint32   // index in the table of authors
	Seq     uint64   // sequence number among the author's blocks, counted from 1
	Set     SetID    // identifies the set of all control blocks among this block and its ancestors
	Parents []uint64 // positions of the parents
	Revoked bool     // true if the author was no writer when this peer admitted the block
}

// SetID identifies a set of control blocks by a hash of their positions. Control blocks
// are blocks that change members, roles or the policy. The SetID of the empty set is
// zero.
type SetID [16]byte

// Author is a peer that has signed a block in the log.
type Author struct {
	ID   peer.ID
	Seq  uint64 // highest sequence number of the author's admitted blocks
	Sum  uint64 // sum of the Checksums of these blocks
	End  uint64 // position after the author's last block; 0 if the snapshot has replaced all of them
	Late Late
}

var errDamaged = errors.New("damaged record")

func positionKey(prefix byte, pos uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 9), prefix), pos)
}

func hashKey(prefix byte, c cid.Cid) []byte {
	h := c.Hash()
	return append([]byte{prefix}, h[len(h)-32:]...)
}

func (m *Meta) encode(pos uint64) []byte {
	h := m.CID.Hash()
	b := append(make([]byte, 0, 80), h[len(h)-32:]...)
	b = append(b, m.Set[:]...)
	for _, v := range []uint64{m.Height, uint64(m.Author), m.Seq, uint64(len(m.Parents))} {
		b = binary.AppendUvarint(b, v)
	}

	for _, p := range m.Parents {
		b = binary.AppendUvarint(b, pos-p)
	}
	if m.Revoked {
		b = append(b, 1)
	}
	return b
}

func decodeMeta(pos uint64, b []byte) (Meta, error) {
	if len(b) < 48 {
		return Meta{}, errDamaged
	}
	m := Meta{CID: compaction.BlockCID(b[:32]), Set: SetID(b[32:])}
	r := fields{b: b[48:]}
	m.Height = r.uvarint()
	m.Author = uint32(r.uvarint())
	m.Seq = r.uvarint()
	n := r.uvarint()
	if r.bad || n > uint64(len(r.b)) {
		return m, errDamaged
	}

	m.Parents = make([]uint64, n)
	for i := range m.Parents {
		m.Parents[i] = pos - r.uvarint()
	}

	m.Revoked = len(r.b) > 0
	if r.bad {
		return m, errDamaged
	}
	return m, nil
}

// fields reads the fields of a record, and remembers whether the data was damaged.
type fields struct {
	b   []byte
	bad bool
}

func (f *fields) take(n int) []byte {
	if n < 0 || n > len(f.b) {
		f.bad = true
		n = 0
	}
	out := f.b[:n]
	f.b = f.b[n:]
	return out
}

func (f *fields) uvarint() uint64 {
	v, n := binary.Uvarint(f.b)
	f.bad = f.bad || n <= 0
	f.take(max(n, 0))
	return v
}

func (f *fields) varint() int64 {
	v, n := binary.Varint(f.b)
	f.bad = f.bad || n <= 0
	f.take(max(n, 0))
	return v
}

func (a Author) encode() []byte {
	var b []byte
	for _, v := range []uint64{a.Seq, a.Sum, a.End, a.Late.Count, a.Late.Lowest} {
		b = binary.AppendUvarint(b, v)
	}
	return append(b, a.ID...)
}

func decodeAuthor(b []byte) (Author, error) {
	f := fields{b: b}
	a := Author{Seq: f.uvarint(), Sum: f.uvarint(), End: f.uvarint(), Late: Late{f.uvarint(), f.uvarint()}}
	if a.ID = peer.ID(f.b); f.bad || a.ID == "" {
		return Author{}, errDamaged
	}
	return a, nil
}

// First byte of a stored block. It says whether the remaining bytes are compressed.
const (
	uncompressed = iota
	zstandard
)

type compressor struct {
	enc *zstd.Encoder
	dec *zstd.Decoder
}

func newCompressor() (compressor, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(128<<10), zstd.WithEncoderCRC(false))
	if err != nil {
		return compressor{}, fmt.Errorf("make compressor: %w", err)
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxMemory(4<<20))
	if err != nil {
		return compressor{}, fmt.Errorf("make decompressor: %w", err)
	}
	return compressor{enc, dec}, nil
}

func (c compressor) compress(raw []byte) []byte {
	out := c.enc.EncodeAll(raw, append(make([]byte, 0, len(raw)+1), zstandard))
	if len(out) > len(raw) {
		return append(append(out[:0], uncompressed), raw...)
	}
	return out
}

func (c compressor) decompress(b []byte) ([]byte, error) {
	if len(b) == 0 {
		return nil, errDamaged
	}
	switch b[0] {
	case uncompressed:
		return b[1:], nil
	case zstandard:
		return c.dec.DecodeAll(b[1:], nil)
	}
	return nil, errDamaged
}
