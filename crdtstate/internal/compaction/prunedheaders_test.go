package compaction

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/rand"
	"testing"
)

func sum(n uint64) []byte {
	h := sha256.Sum256(binary.BigEndian.AppendUint64(nil, n))
	return h[:]
}

// Every pruned header is found by its hash. No pruned header is found for other hashes.
func TestPrunedHeadersAreFound(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	for _, n := range []int{0, 1, 2, 511, 513, 5000, 60_000} {
		headers := make([]PrunedHeader, n)
		for i := range headers {
			headers[i] = PrunedHeader{Hash: ShortHash(sum(uint64(i))), Height: 7 + uint32(rng.Intn(n)), Set: uint32(rng.Intn(1 + n/1000))}
		}

		want := map[uint64]PrunedHeader{}
		for _, s := range headers {
			want[s.Hash] = s
		}

		root := Root{Epoch: 1, Heads: []uint64{0}, Sets: PackSets(NewSet(0)), Chunks: make([]byte, 32), Counts: []uint64{1}}
		var buckets [][]byte
		size := 0
		if err := PackPrunedHeaders(headers, &root, func(raw []byte) error {
			buckets = append(buckets, raw)
			size += len(raw)
			return nil
		}); err != nil {
			t.Fatal(err)
		}

		g, err := root.Encode()
		if err != nil {
			t.Fatal(err)
		}

		for i := range 2 * max(n, 100) {
			h := sum(uint64(i))
			found := false
			got := PrunedHeader{}
			err := FindPrunedHeaders(buckets[Bucket(h, g.Bits)], h, func(t PrunedHeader) bool { got, found = t, true; return false })
			s, there := want[ShortHash(h)]
			switch {
			case err != nil:
				t.Fatalf("%d pruned headers: block %d: %v", n, i, err)
			case found != there:
				t.Fatalf("%d pruned headers: block %d: found = %v, want %v", n, i, found, there)
			case found && got != s:
				t.Fatalf("%d pruned headers: block %d: pruned header = %+v, want %+v", n, i, got, s)
			}
		}

		for i := range len(buckets) - 1 {
			if err := g.CheckPiece(len(g.Counts)+i, buckets[i]); err != nil {
				t.Fatal(err)
			}
		}

		if size != 16*n {
			t.Errorf("%d pruned headers take %d bytes, want 16 each", n, size)
		}
	}
}

// PrunedHeaders can have the same short hash, and can have the lowest and the highest
// possible hash.
func TestPrunedHeaderLimits(t *testing.T) {
	for _, short := range []uint64{0, 1, 1 << 63, ^uint64(0)} {
		var raw []byte
		headers := []PrunedHeader{{short, 9, 1}, {short, 5, 2}, {0, 4, 4}, {^uint64(0), 1 << 31, 1 << 31}}
		_, err := PackBuckets(headers, func(_ int, b []byte) error { raw = b; return nil })
		if err != nil {
			t.Fatal(err)
		}

		var got []uint32
		h := append(binary.BigEndian.AppendUint64(nil, short), make([]byte, 24)...)
		if err := FindPrunedHeaders(raw, h, func(s PrunedHeader) bool { got = append(got, s.Height); return true }); err != nil {
			t.Fatal(err)
		}

		count := 2
		if short == 0 || short == ^uint64(0) {
			count = 3
		}
		first := uint32(5)
		if short == 0 {
			first = 4
		}
		if len(got) != count || got[0] != first {
			t.Errorf("%x: heights = %v, want %d of them, beginning with %d", short, got, count, first)
		}
	}
}

func TestBucketFormat(t *testing.T) {
	bucket := packBucket([]PrunedHeader{{0x0102030405060708, 9, 10}})
	if got, want := hex.EncodeToString(bucket), "0102030405060708"+"00000009"+"0000000a"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if err := FindPrunedHeaders(bucket[:15], sum(1), func(PrunedHeader) bool { return true }); err == nil {
		t.Error("a bucket that is cut off was accepted")
	}
}

func FuzzPrunedHeaders(f *testing.F) {
	_, err := PackBuckets([]PrunedHeader{{1, 2, 3}, {4 << 40, 5, 6}, {7 << 50, 8, 9}}, func(_ int, raw []byte) error { f.Add(raw); return nil })
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, bucket []byte) {
		n := 0
		_ = FindPrunedHeaders(bucket, sum(1), func(PrunedHeader) bool { n++; return true })
		if n*prunedHeaderSize > len(bucket) {
			t.Errorf("%d pruned headers in %d bytes", n, len(bucket))
		}
	})
}
