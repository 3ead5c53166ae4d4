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

// Every tombstone is found by its hash. No tombstone is found for other hashes.
func TestTombstonesAreFound(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	for _, n := range []int{0, 1, 2, 511, 513, 5000, 60_000} {
		tombstones := make([]Tombstone, n)
		for i := range tombstones {
			tombstones[i] = Tombstone{Hash: ShortHash(sum(uint64(i))), Height: 7 + uint32(rng.Intn(n)), Set: uint32(rng.Intn(1 + n/1000))}
		}

		want := map[uint64]Tombstone{}
		for _, s := range tombstones {
			want[s.Hash] = s
		}

		root := Root{Epoch: 1, Heads: []uint64{0}, Sets: PackSets(NewSet(0)), Chunks: make([]byte, 32), Counts: []uint64{1}}
		var buckets [][]byte
		size := 0
		if err := PackTombstones(tombstones, &root, func(raw []byte) error {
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
			got := Tombstone{}
			err := FindTombstones(buckets[Bucket(h, g.Bits)], h, func(t Tombstone) bool { got, found = t, true; return false })
			s, there := want[ShortHash(h)]
			switch {
			case err != nil:
				t.Fatalf("%d tombstones: block %d: %v", n, i, err)
			case found != there:
				t.Fatalf("%d tombstones: block %d: found = %v, want %v", n, i, found, there)
			case found && got != s:
				t.Fatalf("%d tombstones: block %d: tombstone = %+v, want %+v", n, i, got, s)
			}
		}

		for i := range len(buckets) - 1 {
			if err := g.CheckPiece(len(g.Counts)+i, buckets[i]); err != nil {
				t.Fatal(err)
			}
		}

		if size != 16*n {
			t.Errorf("%d tombstones take %d bytes, want 16 each", n, size)
		}
	}
}

// Tombstones can have the same short hash, and can have the lowest and the highest
// possible hash.
func TestTombstoneLimits(t *testing.T) {
	for _, short := range []uint64{0, 1, 1 << 63, ^uint64(0)} {
		var raw []byte
		tombstones := []Tombstone{{short, 9, 1}, {short, 5, 2}, {0, 4, 4}, {^uint64(0), 1 << 31, 1 << 31}}
		_, err := PackBuckets(tombstones, func(_ int, b []byte) error { raw = b; return nil })
		if err != nil {
			t.Fatal(err)
		}

		var got []uint32
		h := append(binary.BigEndian.AppendUint64(nil, short), make([]byte, 24)...)
		if err := FindTombstones(raw, h, func(s Tombstone) bool { got = append(got, s.Height); return true }); err != nil {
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
	bucket := packBucket([]Tombstone{{0x0102030405060708, 9, 10}})
	if got, want := hex.EncodeToString(bucket), "0102030405060708"+"00000009"+"0000000a"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if err := FindTombstones(bucket[:15], sum(1), func(Tombstone) bool { return true }); err == nil {
		t.Error("a bucket that is cut off was accepted")
	}
}

func FuzzTombstones(f *testing.F) {
	_, err := PackBuckets([]Tombstone{{1, 2, 3}, {4 << 40, 5, 6}, {7 << 50, 8, 9}}, func(_ int, raw []byte) error { f.Add(raw); return nil })
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, bucket []byte) {
		n := 0
		_ = FindTombstones(bucket, sum(1), func(Tombstone) bool { n++; return true })
		if n*tombstoneSize > len(bucket) {
			t.Errorf("%d tombstones in %d bytes", n, len(bucket))
		}
	})
}
