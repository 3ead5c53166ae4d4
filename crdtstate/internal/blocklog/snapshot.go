package blocklog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
)

// Prefixes of the snapshot's keys in the store. The rest of each key is the index that
// the comment names.
//
// The snapshot keeps the current values of some blocks. These blocks have the first
// positions in the log. Their Metas and the index of their hashes are packed into few
// entries, because single entries would take half of the store.
const (
	rootKey      = 'R' // root of the snapshot
	piecePrefix  = 'g' // pieces of the snapshot, as written by PutPiece, indexed by number
	rowPrefix    = 'M' // rows, indexed by number; a row contains the Metas of rowLen kept blocks
	bucketPrefix = 'I' // buckets with the positions of blocks, indexed by the first bits of the blocks' hashes
	bitsKey      = 'I' // number of hash bits that select a bucket

	rowLen = 64
)

type snapshot struct {
	*compaction.Snapshot
	seqs map[peer.ID]uint64 // highest sequence number of each author among the blocks that the snapshot replaces
	bits uint64             // number of hash bits that select a bucket

	mu     sync.Mutex // guards number and chunk, which cache the last chunk that was read
	number int
	chunk  []compaction.KeptBlock
}

func readSnapshot(db store.DB) (*snapshot, error) {
	raw, err := db.Get([]byte{rootKey})
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}

	s, err := compaction.OpenRoot(raw)
	if err != nil {
		return nil, err
	}

	bits, err := db.Get([]byte{bitsKey})
	if err == nil && (len(bits) != 1 || bits[0] > compaction.MaxBits) {
		err = errDamaged
	}
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	return &snapshot{Snapshot: s, seqs: s.AuthorSeqs(), bits: uint64(bits[0]), number: -1}, nil
}

// Snapshot returns the snapshot at the beginning of the log, or nil.
func (r *Reader) Snapshot() *compaction.Snapshot {
	if r.snapshot == nil {
		return nil
	}
	return r.snapshot.Snapshot
}

// KeptBlocks returns the number of blocks in the snapshot. The log begins with them.
func (r *Reader) KeptBlocks() uint64 {
	if r.snapshot == nil {
		return 0
	}
	return r.snapshot.Len()
}

// Covers reports whether the snapshot replaces a block of an author with this sequence number,
// or a higher one. A restored author can have signed another block with the same number.
func (r *Reader) Covers(author peer.ID, seq uint64) bool {
	return r.snapshot != nil && seq <= r.snapshot.seqs[author]
}

// PrunedHeader looks up a block that a compaction has dropped. It returns the block's
// height, and the log positions of its ancestors that change members, roles or the
// policy.
func (r *Reader) PrunedHeader(c cid.Cid) (height uint64, control []uint64, found bool, err error) {
	t, found, err := r.findPrunedHeader(c)
	if !found {
		return 0, nil, false, err
	}
	return uint64(t.Height), r.snapshot.ControlSets().At(int(t.Set)), true, nil
}

// IsDropped reports whether a compaction has dropped a block.
func (r *Reader) IsDropped(c cid.Cid) (bool, error) {
	_, found, err := r.findPrunedHeader(c)
	return found, err
}

func (r *Reader) findPrunedHeader(c cid.Cid) (first compaction.PrunedHeader, found bool, err error) {
	h := c.Hash()
	if r.snapshot == nil || len(h) != 34 {
		return first, false, nil
	}

	s := r.snapshot
	b, err := r.db.Get(pieceKey(len(s.Counts) + compaction.Bucket(h[2:], s.Bits)))
	if err == nil {
		err = compaction.FindPrunedHeaders(b, h[2:], func(t compaction.PrunedHeader) bool {
			first = t
			found = uint64(t.Set) < uint64(len(s.ControlSets()))
			return false
		})
	}
	if err != nil {
		return first, false, fmt.Errorf("look up dropped block %s: %w", c, err)
	}
	return first, found, nil
}

func pieceKey(n int) []byte { return binary.BigEndian.AppendUint32([]byte{piecePrefix}, uint32(n)) }

// Piece returns the n-th piece of a snapshot whose pieces are in this store.
func (r *Reader) Piece(s *compaction.Snapshot, n int) ([]byte, error) {
	b, err := r.db.Get(pieceKey(n))
	if errors.Is(err, store.ErrNotFound) {
		err = ErrUnknown
	}
	if err == nil && n < len(s.Counts) {
		b, err = r.compressor.decompress(b)
	}
	if err != nil {
		return nil, fmt.Errorf("read piece %d of the snapshot: %w", n, err)
	}
	return b, nil
}

// PutPiece puts the n-th piece of a snapshot into a batch. A piece contains either blocks
// (a chunk) or pruned headers. Only chunks are compressed, because pruned headers consist mostly
// of hashes, which would not get smaller.
func (r *Reader) PutPiece(b *store.Batch, n int, raw []byte, isChunk bool) {
	if isChunk {
		raw = r.compressor.compress(raw)
	}
	b.Put(pieceKey(n), raw)
}

// PutSnapshot puts the root of a snapshot into a batch. The pieces must be in the store.
func PutSnapshot(b *store.Batch, s *compaction.Snapshot) {
	for n, a := range s.Authors {
		b.Put(positionKey(authorPrefix, uint64(n)), Author{ID: peer.ID(a.Peer), Seq: a.Seq, Sum: a.Sum}.encode())
		moment{seq: a.Seq}.put(b, a.Sum)
	}
	b.Put([]byte{rootKey}, s.Raw)
}

func (r *Reader) keptBlock(pos uint64) (*Block, error) {
	s := r.snapshot
	n, index := s.Chunk(pos)
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.number != n {
		raw, err := r.Piece(s.Snapshot, n)
		if err != nil {
			return nil, err
		}
		if s.chunk, err = s.OpenChunk(n, raw); err != nil {
			return nil, err
		}
		s.number = n
	}

	rem := s.chunk[index]
	if len(rem.Raw) > 0 {
		return Decode(bytes.Clone(rem.Raw))
	}

	b := &Block{
		Envelope: Envelope{Author: peer.ID(s.Authors[rem.Author].Peer), Seq: rem.Seq},
		CID:      compaction.BlockCID(rem.Hash), Delta: &pb.Delta{Priority: rem.Height},
	}
	for _, e := range rem.Entries {
		b.Delta.Elements = append(b.Delta.Elements, &pb.Element{Key: e.Key, Value: bytes.Clone(e.Value)})
	}
	return b, nil
}

func rowKey(pos uint64) []byte {
	return binary.BigEndian.AppendUint32([]byte{rowPrefix}, uint32(pos/rowLen))
}

func bucketKey(n int) []byte {
	return binary.BigEndian.AppendUint32([]byte{bucketPrefix}, uint32(n))
}

// KeptIndexWriter writes an index of the blocks in a snapshot.
type KeptIndexWriter struct {
	row       []Meta
	rows      uint32
	positions []compaction.PrunedHeader // hash and position of each kept block; the position is in the field Height, which has no other use here
}

// Add adds one block. It must be called for all blocks, in the order of the snapshot.
func (x *KeptIndexWriter) Add(b *store.Batch, r compaction.KeptBlock, set SetID) {
	x.positions = append(x.positions, compaction.PrunedHeader{Hash: compaction.ShortHash(r.Hash), Height: uint32(len(x.positions))})
	x.row = append(x.row, Meta{CID: compaction.BlockCID(r.Hash), Height: r.Height, Author: uint32(r.Author), Seq: r.Seq, Set: set})
	if len(x.row) == rowLen {
		x.flush(b)
	}
}

func (x *KeptIndexWriter) flush(b *store.Batch) {
	if len(x.row) > 0 {
		b.Put(binary.BigEndian.AppendUint32([]byte{rowPrefix}, x.rows), encodeRow(x.row))
		x.rows++
		x.row = x.row[:0]
	}
}

// End writes the index. Call it after the last call of Add.
func (x *KeptIndexWriter) End(db store.DB) error {
	var b store.Batch
	x.flush(&b)
	bits, err := compaction.PackBuckets(x.positions, func(n int, raw []byte) error {
		b.Put(bucketKey(n), raw)
		return nil
	})
	if err != nil {
		return err
	}
	b.Put([]byte{bitsKey}, []byte{byte(bits)})
	return db.Apply(&b, false)
}

// encodeRow encodes the metadata of up to rowLen blocks, without their parents.
func encodeRow(ms []Meta) []byte {
	var sets []SetID
	for _, m := range ms {
		if !slices.Contains(sets, m.Set) {
			sets = append(sets, m.Set)
		}
	}

	b := binary.AppendUvarint(make([]byte, 0, 48*len(ms)), uint64(len(sets)))
	for _, s := range sets {
		b = append(b, s[:]...)
	}

	var before Meta
	for _, m := range ms {
		b = append(b, m.CID.Hash()[2:]...)
		b = binary.AppendVarint(b, int64(m.Height-before.Height))
		b = binary.AppendVarint(b, int64(m.Seq-before.Seq))
		b = binary.AppendUvarint(b, uint64(m.Author))
		b = binary.AppendUvarint(b, uint64(slices.Index(sets, m.Set)))
		before = m
	}
	return b
}

// decodeRow returns the metadata of the block with the given index in a row.
func decodeRow(b []byte, index uint64) (Meta, error) {
	r := fields{b: b}
	n := r.uvarint()
	if n > rowLen {
		return Meta{}, errDamaged
	}

	sets := r.take(int(n) * len(SetID{}))
	var m Meta
	for i := uint64(0); !r.bad; i++ {
		hash := r.take(32)
		m.Height += uint64(r.varint())
		m.Seq += uint64(r.varint())
		m.Author = uint32(r.uvarint())
		set := r.uvarint()
		if r.bad || set >= n {
			break
		}
		if i == index {
			m.Set = SetID(sets[set*uint64(len(SetID{})):])
			m.CID = compaction.BlockCID(hash)
			m.Parents = []uint64{}
			return m, nil
		}
	}
	return Meta{}, errDamaged
}

func (r *Reader) keptMeta(pos uint64) (Meta, error) {
	b, err := r.db.Get(rowKey(pos))
	if errors.Is(err, store.ErrNotFound) {
		err = errDamaged
	}
	if err != nil {
		return Meta{}, err
	}
	return decodeRow(b, pos%rowLen)
}

// keptPosition returns the log position of a block in the snapshot, or -1 if the snapshot
// does not contain the block.
func (r *Reader) keptPosition(c cid.Cid) (int64, error) {
	h := c.Hash()
	if len(h) != 34 {
		return -1, nil
	}

	pos := int64(-1)
	b, err := r.db.Get(bucketKey(compaction.Bucket(h[2:], r.snapshot.bits)))
	if err == nil {
		var metaErr error
		err = compaction.FindPrunedHeaders(b, h[2:], func(t compaction.PrunedHeader) bool {
			var m Meta
			if m, metaErr = r.Meta(uint64(t.Height)); metaErr == nil && m.CID == c {
				pos = int64(t.Height)
			}
			return metaErr == nil && pos < 0
		})
		err = errors.Join(err, metaErr)
	}
	if err != nil {
		return -1, fmt.Errorf("look up block %s in the snapshot: %w", c, err)
	}
	return pos, nil
}
