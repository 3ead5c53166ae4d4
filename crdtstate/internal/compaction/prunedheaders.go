package compaction

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// Limits for the pruned headers of a snapshot. They are part of the protocol.
const (
	bucketSize = 512 // maximum average number of pruned headers in a bucket
	MaxBits    = 14  // maximum of Root.Bits; limits the size of the root
	hashBits   = 64  // number of bits of a block's hash that its pruned header contains
)

// PrunedHeader is what a snapshot keeps of a dropped block. Peers need it to check later
// blocks that have the dropped block as a parent.
//
// A pruned header only contains the first eight bytes of the block's hash. An attacker could
// create two blocks whose hashes begin with the same eight bytes. So peers refuse a new
// block if its hash begins like that of a dropped block.
type PrunedHeader struct {
	Hash   uint64 // first 8 bytes of the block's hash, big endian
	Height uint32
	Set    uint32 // index of the block's control set in Root.Sets
}

// ShortHash returns the first eight bytes of a block's hash, as stored in its pruned header.
func ShortHash(hash []byte) uint64 { return binary.BigEndian.Uint64(hash) }

// PackPrunedHeaders divides the pruned headers of a snapshot into buckets, and calls emit with
// each encoded bucket. It stores the hashes of the buckets in the snapshot's root.
func PackPrunedHeaders(all []PrunedHeader, r *Root, emit func(raw []byte) error) error {
	r.PrunedHeaders = nil
	var err error
	r.Bits, err = PackBuckets(all, func(_ int, raw []byte) error {
		h := sha256.Sum256(raw)
		r.PrunedHeaders = append(r.PrunedHeaders, h[:]...)
		return emit(raw)
	})
	return err
}

// PackBuckets divides pruned headers into 2^bits buckets by the first bits of the hash. It
// calls emit for each bucket in order, including empty ones.
func PackBuckets(all []PrunedHeader, emit func(bucket int, raw []byte) error) (bits uint64, err error) {
	slices.SortFunc(all, func(a, b PrunedHeader) int {
		return cmp.Or(cmp.Compare(a.Hash, b.Hash), cmp.Compare(a.Height, b.Height), cmp.Compare(a.Set, b.Set))
	})
	for bits < MaxBits && len(all)>>bits > bucketSize {
		bits++
	}

	for bucket := range 1 << bits {
		n := sort.Search(len(all), func(i int) bool { return bucketOf(all[i].Hash, bits) > bucket })
		if err := emit(bucket, packBucket(all[:n])); err != nil {
			return bits, err
		}
		all = all[n:]
	}
	return bits, nil
}

// Bucket returns the index of the bucket for a hash. There are 2^bits buckets.
func Bucket(hash []byte, bits uint64) int { return bucketOf(ShortHash(hash), bits) }

func bucketOf(short, bits uint64) int { return int(short >> (hashBits - bits)) } // if bits is 0, this is a shift by 64 bits, which gives 0

// prunedHeaderSize is the length of an encoded pruned header in bytes.
const prunedHeaderSize = 16

// packBucket encodes one bucket of pruned headers, which must be sorted by hash.
func packBucket(all []PrunedHeader) []byte {
	b := make([]byte, 0, len(all)*prunedHeaderSize)
	for _, t := range all {
		b = binary.BigEndian.AppendUint64(b, t.Hash)
		b = binary.BigEndian.AppendUint32(b, t.Height)
		b = binary.BigEndian.AppendUint32(b, t.Set)
	}
	return b
}

// prunedHeaderAt decodes the i-th pruned header of a bucket.
func prunedHeaderAt(bucket []byte, i int) PrunedHeader {
	b := bucket[i*prunedHeaderSize:]
	return PrunedHeader{Hash: binary.BigEndian.Uint64(b), Height: binary.BigEndian.Uint32(b[8:]), Set: binary.BigEndian.Uint32(b[12:])}
}

// UnpackBucket returns the pruned headers in a bucket.
func UnpackBucket(bucket []byte) []PrunedHeader {
	all := make([]PrunedHeader, len(bucket)/prunedHeaderSize)
	for i := range all {
		all[i] = prunedHeaderAt(bucket, i)
	}
	return all
}

var errBucket = errors.New("damaged bucket of pruned headers")

// FindPrunedHeaders calls f for each pruned header in a bucket that matches a block's hash,
// until f returns false.
func FindPrunedHeaders(bucket, hash []byte, f func(PrunedHeader) bool) error {
	if len(bucket)%prunedHeaderSize != 0 {
		return errBucket
	}
	want := ShortHash(hash)
	n := len(bucket) / prunedHeaderSize
	first := sort.Search(n, func(i int) bool { return prunedHeaderAt(bucket, i).Hash >= want })
	for i := first; i < n; i++ {
		if t := prunedHeaderAt(bucket, i); t.Hash != want || !f(t) {
			break
		}
	}
	return nil
}
