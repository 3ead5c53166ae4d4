package parts

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/ipfs/go-cid"
)

// entryKey stands for a CID or a link, in less memory. A false match would lose a block. So a key has
// 128 bits of SHA-256, and a secret salt keeps strangers from searching for two CIDs with one key.
type entryKey struct{ high, low uint64 }

var keySalt = rand.Text()[:10] // with a usual CID, SHA-256 then has only one block to hash

func newKey(kind byte, k cid.Cid, size uint64) entryKey {
	text := append(make([]byte, 0, 64), keySalt...)
	text = append(text, kind)
	text = binary.BigEndian.AppendUint64(text, size)
	sum := sha256.Sum256(append(text, k.KeyString()...))
	return entryKey{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

func dataKey(k cid.Cid, size uint64) entryKey { return newKey('d', k, size) }
func cidKey(k cid.Cid) entryKey               { return newKey('c', k, 0) }

func (a entryKey) compare(b entryKey) int {
	if a.high != b.high {
		return cmp.Compare(a.high, b.high)
	}
	return cmp.Compare(a.low, b.low)
}

const (
	maxSeen     = 1 << 20 // number of remembered CIDs; beyond it, a repeated block can be in two parts
	seenBuckets = 1 << 11
)

// seenSet contains the CIDs that a Cutter has added, in a fifth of the memory of a map.
type seenSet struct {
	buckets [seenBuckets][]entryKey // each is sorted
	count   int
}

func (s *seenSet) has(k cid.Cid) bool {
	key := cidKey(k)
	_, found := slices.BinarySearchFunc(s.buckets[key.low%seenBuckets], key, entryKey.compare)
	return found
}

// add reports whether a CID is new. A full set forgets all others to take a new CID.
func (s *seenSet) add(k cid.Cid) bool {
	key := cidKey(k)
	bucket := &s.buckets[key.low%seenBuckets]
	i, found := slices.BinarySearchFunc(*bucket, key, entryKey.compare)
	if found {
		return false
	}
	if s.count >= maxSeen {
		*s = seenSet{}
		i = 0
	}

	*bucket = slices.Insert(*bucket, i, key)
	s.count++
	return true
}
