package store

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

// BlockSet is a set of blocks that needs only about 9 bytes per block. Hash collisions
// are possible, but extremely unlikely. It is safe for concurrent use.
type BlockSet struct {
	mu     sync.Mutex
	hashes sortedSet // hashes of the CIDs; the lowest bit is 1 for raw CIDs, and 0 for others
}

// seed is the same for all sets, so that they can be compared.
var seed = maphash.MakeSeed()

func NewBlockSet() *BlockSet {
	return &BlockSet{hashes: sortedSet{buckets: make([][]uint64, 1)}}
}

// Add adds a CID, and reports whether it is new. A raw CID and another CID with the same
// hash count as different, because only the second one has links that a walk must follow.
func (s *BlockSet) Add(c cid.Cid) (isNew bool) {
	hash := maphash.Bytes(seed, c.Hash()) &^ 1
	if c.Type() == cid.Raw {
		hash |= 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hashes.add(hash)
}

// Has reports whether a block is in the set, regardless of its codec.
func (s *BlockSet) Has(h multihash.Multihash) bool {
	hash := maphash.Bytes(seed, h)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hashes.has(hash|1) || s.hashes.has(hash&^1)
}

// removeRaw removes a block that was added with a raw CID.
func (s *BlockSet) removeRaw(h multihash.Multihash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hashes.remove(maphash.Bytes(seed, h) | 1)
}

// removeAllRaw calls removeRaw for all blocks of another set.
func (s *BlockSet) removeAllRaw(other *BlockSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	other.mu.Lock()
	defer other.mu.Unlock()
	for _, bucket := range other.hashes.buckets {
		for _, hash := range bucket {
			s.hashes.remove(hash | 1)
		}
	}
}

const (
	bucketLength = 512 // average length at which the buckets of a sortedSet are split
	bucketGrowth = 32  // maximum number of hashes for which a full bucket gets room
)

// sortedSet keeps evenly spread hashes in short sorted slices. A map would take several times the memory.
type sortedSet struct {
	buckets [][]uint64
	bits    int // number of leading bits of a hash that select its bucket
	count   int
}

// find returns the place at which a hash is or belongs.
func (s *sortedSet) find(hash uint64) (bucket *[]uint64, i int, found bool) {
	bucket = &s.buckets[hash>>(64-s.bits)]
	i, found = slices.BinarySearch(*bucket, hash)
	return bucket, i, found
}

func (s *sortedSet) has(hash uint64) bool {
	_, _, found := s.find(hash)
	return found
}

func (s *sortedSet) add(hash uint64) (isNew bool) {
	bucket, i, found := s.find(hash)
	if found {
		return false
	}

	if n := len(*bucket); n == cap(*bucket) && n > bucketGrowth { // Insert would double the capacity
		*bucket = append(make([]uint64, 0, n+bucketGrowth), *bucket...)
	}
	*bucket = slices.Insert(*bucket, i, hash)
	s.count++

	if s.count > bucketLength*len(s.buckets) {
		s.split()
	}
	return true
}

func (s *sortedSet) remove(hash uint64) {
	if bucket, i, found := s.find(hash); found {
		*bucket = slices.Delete(*bucket, i, i+1)
		s.count--
	}
}

// split doubles the number of buckets.
func (s *sortedSet) split() {
	s.bits++
	halves := make([][]uint64, 0, 2*len(s.buckets))
	for i, bucket := range s.buckets {
		middle, _ := slices.BinarySearch(bucket, uint64(2*i+1)<<(64-s.bits))
		halves = append(halves, slices.Clone(bucket[:middle]), slices.Clone(bucket[middle:]))
		s.buckets[i] = nil
	}
	s.buckets = halves
}
