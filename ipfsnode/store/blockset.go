package store

import (
	"hash/maphash"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

// BlockSet is a set of blocks that needs only about 20 bytes per block. Hash collisions
// are possible, but extremely unlikely. It is safe for concurrent use.
type BlockSet struct {
	mu     sync.Mutex
	hashes map[uint64]struct{} // hashes of the CIDs; the lowest bit is 1 for raw CIDs, and 0 for others
}

// seed is the same for all sets, so that they can be compared.
var seed = maphash.MakeSeed()

func NewBlockSet() *BlockSet {
	return &BlockSet{hashes: map[uint64]struct{}{}}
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
	_, old := s.hashes[hash]
	s.hashes[hash] = struct{}{}
	return !old
}

// Has reports whether a block is in the set, regardless of its codec.
func (s *BlockSet) Has(h multihash.Multihash) bool {
	hash := maphash.Bytes(seed, h)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, raw := s.hashes[hash|1]
	_, other := s.hashes[hash&^1]
	return raw || other
}

// removeRaw removes a block that was added with a raw CID.
func (s *BlockSet) removeRaw(h multihash.Multihash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.hashes, maphash.Bytes(seed, h)|1)
}

// removeAllRaw calls removeRaw for all blocks of another set.
func (s *BlockSet) removeAllRaw(other *BlockSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	other.mu.Lock()
	defer other.mu.Unlock()
	for hash := range other.hashes {
		delete(s.hashes, hash|1)
	}
}
