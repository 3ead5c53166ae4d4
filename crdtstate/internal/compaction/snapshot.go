package compaction

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"sort"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Limits of a snapshot. Peers with other limits would get other root hashes.
const (
	MaxPiece     = 1<<20 - 64 // maximum size of the root and of each chunk, in bytes
	chunkBytes   = 256 << 10
	chunkEntries = 500
)

// Version is the version of the snapshot format. OpenRoot refuses all other versions.
const Version = 4

// ErrSnapshot means that data is invalid, or does not belong to the snapshot.
var ErrSnapshot = errors.New("invalid snapshot")

// Entry is a key with its current value, as the snapshot keeps it.
type Entry struct {
	_     struct{} `cbor:",toarray"`
	Key   string
	Value []byte
}

// KeptBlock is a block of which the snapshot keeps the current values.
//
// A snapshot lists the control blocks first. These are the blocks that change members,
// roles or the policy. Then it lists all other kept blocks. Both groups are sorted by
// height and hash. Other parts of the snapshot refer to a kept block by its number in
// this list, counted from 0.
type KeptBlock struct {
	_       struct{} `cbor:",toarray"`
	Hash    []byte   // sha2-256 of the block
	Author  uint64   // index in Root.Authors
	Seq     uint64
	Height  uint64
	Set     uint64  // index of the block's control set in Root.Sets
	Entries []Entry // empty for a control block
	Raw     []byte  // a control block as its author has signed it; empty for other blocks
}

// Author is a peer that has signed at least one of the blocks that the snapshot replaces.
type Author struct {
	_    struct{} `cbor:",toarray"`
	Peer []byte
	Seq  uint64 // highest sequence number among the author's replaced blocks
	Sum  uint64 // sum of the first 8 bytes of these blocks' hashes
}

// Root contains the metadata of a snapshot. The hash of the encoded Root identifies the
// snapshot.
type Root struct {
	Version       uint64   `cbor:"v"`
	Epoch         uint64   `cbor:"epoch"`
	Prev          []byte   `cbor:"prev"`       // hash of the previous snapshot's root; empty in the first snapshot
	Heads         []uint64 `cbor:"heads"`      // indexes of the heads in the list of kept blocks, in ascending order
	Authors       []Author `cbor:"authors"`    // sorted by peer ID
	Sets          []byte   `cbor:"sets"`       // control sets, encoded by PackSets; the control set of a block contains all control blocks among its ancestors, and the block itself if it is one
	Chunks        []byte   `cbor:"chunks"`     // concatenated hashes of the chunks
	Counts        []uint64 `cbor:"counts"`     // number of kept blocks in each chunk
	Bits          uint64   `cbor:"bits"`       // number of hash bits that select the bucket of a pruned header
	PrunedHeaders []byte   `cbor:"tombstones"` // concatenated hashes of the buckets of pruned headers
}

// Snapshot is the decoded root of a snapshot, together with its encoding.
type Snapshot struct {
	Root
	Raw   []byte
	sets  SetList
	first []uint64 // index of each chunk's first block in the list of kept blocks
}

// Encode returns the encoding of a root, or an error if the root is too large.
func (r Root) Encode() (*Snapshot, error) {
	r.Version = Version
	raw, err := cbor.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode snapshot: %w", err)
	}
	if len(raw) > MaxPiece {
		return nil, fmt.Errorf("encode snapshot: the root has %d bytes, at most %d are allowed", len(raw), MaxPiece)
	}
	return OpenRoot(raw)
}

// OpenRoot decodes a root, and checks that its fields are consistent.
func OpenRoot(raw []byte) (*Snapshot, error) {
	s := &Snapshot{Raw: raw}
	err := cbor.Check(raw)
	if len(raw) > MaxPiece {
		err = fmt.Errorf("the root has %d bytes, at most %d are allowed", len(raw), MaxPiece)
	}
	if err == nil {
		err = cbor.Unmarshal(raw, &s.Root)
	}
	if err == nil {
		err = s.check()
	}
	if err != nil {
		return nil, fmt.Errorf("decode snapshot: %w: %w", ErrSnapshot, err)
	}
	return s, nil
}

func (s *Snapshot) check() error {
	switch {
	case s.Version != Version:
		return fmt.Errorf("its format has version %d, want %d", s.Version, Version)
	case s.Epoch == 0, len(s.Prev) != 0 && len(s.Prev) != sha256.Size, (s.Epoch == 1) != (len(s.Prev) == 0):
		return errors.New("the epoch number or the hash of the previous snapshot is invalid")
	case len(s.Chunks) != sha256.Size*len(s.Counts), s.Bits > MaxBits, len(s.PrunedHeaders) != sha256.Size<<s.Bits:
		return errors.New("its list of pieces is incomplete")
	}

	total := uint64(0)
	for _, n := range s.Counts {
		if n == 0 || n > chunkEntries+1 && n > MaxPiece/sha256.Size {
			return errors.New("its list of pieces is damaged")
		}
		s.first = append(s.first, total)
		total += n
	}

	for i, h := range s.Heads {
		if h >= total || i > 0 && h <= s.Heads[i-1] {
			return errors.New("the heads are invalid or not sorted, or one of them appears twice")
		}
	}

	for i, a := range s.Authors {
		if i > 0 && bytes.Compare(a.Peer, s.Authors[i-1].Peer) <= 0 {
			return errors.New("the authors are not sorted, or one of them appears twice")
		}
	}

	var err error
	s.sets, err = unpackSets(s.Sets, total)
	if err == nil && (len(s.Heads) == 0 || total == 0) {
		err = errors.New("it contains no heads")
	}
	return err
}

// CID returns the CID of the root, which identifies the snapshot.
func (s *Snapshot) CID() cid.Cid {
	mh, err := multihash.Encode(s.Hash(), multihash.SHA2_256)
	if err != nil {
		panic(err) // cannot happen, because every sha2-256 hash has 32 bytes
	}
	return cid.NewCidV1(cid.DagCBOR, mh)
}

// Hash returns the sha2-256 of the encoded root.
func (s *Snapshot) Hash() []byte {
	h := sha256.Sum256(s.Raw)
	return h[:]
}

// Len returns the number of blocks in the snapshot.
func (s *Snapshot) Len() uint64 {
	if n := len(s.Counts); n > 0 {
		return s.first[n-1] + s.Counts[n-1]
	}
	return 0
}

// Pieces returns the number of pieces in which the snapshot is stored and sent.
func (s *Snapshot) Pieces() int { return len(s.Counts) + 1<<s.Bits }

// Chunk finds a KeptBlock by its number. It returns the index of the chunk, and the index
// of the block in the chunk.
func (s *Snapshot) Chunk(number uint64) (chunk int, index uint64) {
	i := sort.Search(len(s.first), func(i int) bool { return s.first[i] > number }) - 1
	return i, number - s.first[i]
}

// FirstOf returns the number of the first KeptBlock in a chunk.
func (s *Snapshot) FirstOf(chunk int) uint64 { return s.first[chunk] }

// ControlSets returns the control sets to which KeptBlock.Set refers. Each one lists
// blocks that change members, roles or the policy, as indexes in the list of all kept
// blocks.
func (s *Snapshot) ControlSets() SetList { return s.sets }

// AuthorSeqs returns each author's highest sequence number among the replaced blocks.
func (s *Snapshot) AuthorSeqs() map[peer.ID]uint64 {
	out := make(map[peer.ID]uint64, len(s.Authors))
	for _, a := range s.Authors {
		out[peer.ID(a.Peer)] = a.Seq
	}
	return out
}

// CheckPiece returns an error unless the data is the n-th piece of the snapshot.
func (s *Snapshot) CheckPiece(n int, raw []byte) error {
	hashes := s.Chunks
	i := n
	if n >= len(s.Counts) {
		hashes = s.PrunedHeaders
		i = n - len(s.Counts)
	}
	if i < 0 || (i+1)*sha256.Size > len(hashes) {
		return fmt.Errorf("%w: it has no piece %d, only %d pieces", ErrSnapshot, n, s.Pieces())
	}
	if h := sha256.Sum256(raw); !bytes.Equal(h[:], hashes[i*sha256.Size:(i+1)*sha256.Size]) {
		return fmt.Errorf("%w: piece %d has the wrong hash", ErrSnapshot, n)
	}
	return nil
}

// OpenChunk decodes a chunk that CheckPiece has accepted.
func (s *Snapshot) OpenChunk(n int, raw []byte) ([]KeptBlock, error) {
	var out []KeptBlock
	if err := cbor.Unmarshal(raw, &out); err != nil {
		return nil, fmt.Errorf("decode chunk %d: %w: %w", n, ErrSnapshot, err)
	}
	if uint64(len(out)) != s.Counts[n] {
		return nil, fmt.Errorf("decode chunk %d: %w: the chunk contains %d blocks, want %d", n, ErrSnapshot, len(out), s.Counts[n])
	}

	for _, r := range out {
		if len(r.Hash) != sha256.Size || r.Author >= uint64(len(s.Authors)) || r.Set >= uint64(len(s.sets)) {
			return nil, fmt.Errorf("decode chunk %d: %w: a block contains an invalid hash or index", n, ErrSnapshot)
		}
	}
	return out, nil
}

// Chunker encodes the kept blocks of a snapshot and divides them into chunks.
type Chunker struct {
	Emit    func(raw []byte) error
	chunks  []byte
	counts  []uint64
	pending []KeptBlock
	bytes   int // approximate encoded size of the pending blocks, in bytes
	entries int // number of entries in the pending blocks
}

// Add appends a block to the list of kept blocks in the snapshot. The type KeptBlock
// describes the order of this list.
func (c *Chunker) Add(r KeptBlock) error {
	size := sha256.Size + 40 + len(r.Raw)
	for _, e := range r.Entries {
		size += len(e.Key) + len(e.Value) + 8
	}
	if len(c.pending) > 0 && (c.bytes+size > chunkBytes || c.entries+len(r.Entries) > chunkEntries || len(c.pending) >= chunkEntries) {
		if err := c.flush(); err != nil {
			return err
		}
	}
	c.pending = append(c.pending, r)
	c.bytes += size
	c.entries += len(r.Entries)
	return nil
}

func (c *Chunker) flush() error {
	raw, err := cbor.Marshal(c.pending)
	if err != nil {
		return fmt.Errorf("encode chunk: %w", err)
	}
	if len(raw) > MaxPiece {
		return fmt.Errorf("encode chunk: it has %d bytes, at most %d are allowed", len(raw), MaxPiece)
	}
	h := sha256.Sum256(raw)
	c.chunks = append(c.chunks, h[:]...)
	c.counts = append(c.counts, uint64(len(c.pending)))
	c.pending = c.pending[:0]
	c.bytes = 0
	c.entries = 0
	return c.Emit(raw)
}

// End emits the last chunk, and stores the hashes and sizes of all chunks in the root.
func (c *Chunker) End(r *Root) error {
	if len(c.pending) > 0 {
		if err := c.flush(); err != nil {
			return err
		}
	}
	r.Chunks = c.chunks
	r.Counts = c.counts
	return nil
}
