package store

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math/bits"
	"os"
	"slices"
	"sync"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// Most dag-pb blocks are file data without links, but their CIDs do not show that. The store
// remembers these leaves, so that a walk of a DAG need not read them.
//
// That a block has no links follows from its hash, so an entry never becomes false. It does not
// say that the block is on disk. Every error means "not known", and the block is then read. So
// the file is never synced, and can be damaged or deleted at any time.
//
// The file is a hash table: a header with a random salt, and then a power of two of buckets.

const (
	leavesFile = "leaves.cache"
	saltSize   = 16
	keySize    = 12          // a slot begins with the salted hash of a block's multihash
	slotSize   = keySize + 4 // and ends with the size of the block
	bucketSize = 32 * slotSize
	headerSize = bucketSize
)

// IsLeaf reports whether a block is known to have no links. It need not be on disk.
func (s *Store) IsLeaf(c cid.Cid) bool {
	_, known := s.leafSize(c)
	return known || c.Type() == cid.Raw
}

// leafSize returns the size that a known dag-pb leaf has when it is intact.
func (s *Store) leafSize(c cid.Cid) (size int, known bool) {
	if c.Type() != cid.DagProtobuf {
		return 0, false
	}
	return s.leaves.size(c.Hash())
}

// StatLeaf returns the size of a known dag-pb leaf without reading it. If ok is false, the caller
// must read the block, which also tells whether it is missing or damaged.
func (s *Store) StatLeaf(c cid.Cid) (size int, ok bool) {
	size, known := s.leafSize(c)
	if !known || s.isUnreadable(c.Hash()) {
		return 0, false
	}
	if !s.usage.isExact() { // a power cut can have damaged the block
		return 0, false
	}
	info, err := os.Stat(s.pathOf(c.Hash()))
	return size, err == nil && info.Size() == int64(size)
}

// RawSize is like GetSize, but checks the block if its file may be cut short. Parts link to dag-pb
// leaves under raw CIDs, so no walk would open them.
func (s *Store) RawSize(ctx context.Context, c cid.Cid) (int, error) {
	size, err := s.GetSize(ctx, c)
	if err != nil {
		return size, err
	}

	intact, known := s.leaves.size(c.Hash())
	if known && size != intact || s.awaitsRecovery(c.Hash()) {
		_, err = s.Get(ctx, c)
	}
	return size, err
}

// awaitsRecovery reports whether a power cut can have damaged a block, and Recover has not ended.
func (s *Store) awaitsRecovery(h multihash.Multihash) bool {
	if s.usage.isExact() {
		return false
	}
	info, err := os.Stat(s.pathOf(h))

	s.usage.mu.Lock()
	defer s.usage.mu.Unlock()
	return err != nil || info.ModTime().After(s.usage.saved.Synced.Add(-syncMargin))
}

// NoteLeaf remembers a block if it is a dag-pb leaf, under whichever CID. Its data must match its hash.
func (s *Store) NoteLeaf(b blocks.Block) {
	if _, inline := inlineData(b.Cid()); inline {
		return
	}
	if hasOnlyData(b.RawData()) {
		s.leaves.add(b.Cid().Hash(), len(b.RawData()))
	}
}

// hasOnlyData reports whether a dag-pb block consists of nothing but its field Data.
func hasOnlyData(block []byte) bool {
	const dataTag = 0x0a
	rest, ok := bytes.CutPrefix(block, []byte{dataTag})
	length, n := binary.Uvarint(rest)
	return ok && n > 0 && length == uint64(len(rest)-n)
}

// hasRoom reports whether so many more bytes leave enough of the disk free.
func (s *Store) hasRoom(bytes int64) bool {
	free, err := s.Free()
	return errors.Is(err, disk.ErrNoSize) || err == nil && free >= s.cfg.KeepFree+uint64(bytes)
}

// leafTable is the file with the known leaves. It is opened for each use, because the disk can
// have been mounted again in the meantime.
type leafTable struct {
	path    string
	hasRoom func(bytes int64) bool
	writing sync.Mutex
}

func (t *leafTable) size(h multihash.Multihash) (size int, known bool) {
	f, err := os.Open(t.path)
	if err != nil {
		return 0, false
	}
	defer f.Close()

	b, err := readBucket(f, h)
	if err != nil {
		return 0, false
	}

	slot := b.find(b.hasKey)
	if slot == nil {
		return 0, false
	}
	return int(binary.LittleEndian.Uint32(slot[keySize:])), true
}

func (t *leafTable) add(h multihash.Multihash, size int) {
	t.writing.Lock()
	defer t.writing.Unlock()
	f, err := os.OpenFile(t.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer f.Close()

	b, err := readBucket(f, h)
	if err == io.EOF && startTable(f) == nil {
		b, err = readBucket(f, h)
	}
	if err == nil && b.slotForKey() == nil && t.double(f, b.count) {
		b, err = readBucket(f, h)
	}
	if err != nil {
		return
	}
	if slot := b.slotForKey(); slot != nil {
		copy(slot, b.key)
		binary.LittleEndian.PutUint32(slot[keySize:], uint32(size))
		b.write(f)
	}
}

func (t *leafTable) remove(h multihash.Multihash) {
	t.writing.Lock()
	defer t.writing.Unlock()
	f, err := os.OpenFile(t.path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()

	b, err := readBucket(f, h)
	if err != nil {
		return
	}
	if slot := b.find(b.hasKey); slot != nil {
		clear(slot)
		b.write(f)
	}
}

// startTable writes a table with one empty bucket. The salt keeps others from making blocks that
// all land in one bucket.
func startTable(f *os.File) error {
	table := make([]byte, headerSize+bucketSize)
	rand.Read(table[:saltSize])
	_, err := f.WriteAt(table, 0)
	return err
}

// double appends a copy of all buckets. Each entry is then in two buckets, and its slot in the
// wrong one counts as free.
func (t *leafTable) double(f *os.File, buckets int64) (ok bool) {
	size := buckets * bucketSize
	if !t.hasRoom(size) {
		return false
	}
	_, err := io.Copy(io.NewOffsetWriter(f, headerSize+size), io.NewSectionReader(f, headerSize, size))
	return err == nil
}

// bucket is the part of the table in which one key belongs.
type bucket struct {
	key          []byte
	index, count int64 // its position, and the number of buckets in the table
	slots        []byte
}

// readBucket returns the bucket for a block, or io.EOF if the table has no buckets.
func readBucket(f *os.File, h multihash.Multihash) (*bucket, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	b := &bucket{count: bucketCount(info), slots: make([]byte, bucketSize)}
	if b.count == 0 {
		return nil, io.EOF
	}

	salt := make([]byte, saltSize)
	if _, err := f.ReadAt(salt, 0); err != nil {
		return nil, err
	}

	sum := sha256.Sum256(append(salt, h...))
	b.key = sum[:keySize]
	b.index = b.indexOf(b.key)
	_, err = f.ReadAt(b.slots, headerSize+b.index*bucketSize)
	return b, err
}

// bucketCount rounds down to a power of two, because double can have been interrupted.
func bucketCount(file fs.FileInfo) int64 {
	whole := max(0, file.Size()-headerSize) / bucketSize
	return 1 << bits.Len64(uint64(whole)) / 2
}

func (b *bucket) indexOf(key []byte) int64 {
	return int64(binary.LittleEndian.Uint64(key) % uint64(b.count))
}

func (b *bucket) hasKey(slot []byte) bool { return bytes.HasPrefix(slot, b.key) }

func (b *bucket) isFree(slot []byte) bool {
	return [slotSize]byte(slot) == [slotSize]byte{} || b.indexOf(slot) != b.index
}

// find returns the first slot that matches, or nil.
func (b *bucket) find(matches func(slot []byte) bool) []byte {
	for slot := range slices.Chunk(b.slots, slotSize) {
		if matches(slot) {
			return slot
		}
	}
	return nil
}

// slotForKey returns the slot that has the key, or else a free one, or else nil.
func (b *bucket) slotForKey() []byte {
	if slot := b.find(b.hasKey); slot != nil {
		return slot
	}
	return b.find(b.isFree)
}

func (b *bucket) write(f *os.File) {
	_, _ = f.WriteAt(b.slots, headerSize+b.index*bucketSize) // after an error, the block is read again
}
