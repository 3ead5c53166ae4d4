package store

import (
	"math/rand/v2"
	"testing"
)

func TestSortedSetIsLikeAMapButSmall(t *testing.T) {
	set := NewBlockSet().hashes
	twin := map[uint64]bool{}
	dice := rand.New(rand.NewPCG(1, 2))
	for i := range 100_000 {
		hash := dice.Uint64N(50_000) * 0x9e3779b97f4a7c15
		if set.has(hash) != twin[hash] || set.add(hash) == twin[hash] {
			t.Fatalf("step %d: wrong answer for %x", i, hash)
		}
		twin[hash] = true
		if i%10 == 0 {
			set.remove(hash)
			delete(twin, hash)
		}
	}

	bytes := 0
	for _, bucket := range set.buckets {
		bytes += 8 * cap(bucket)
	}
	if bytes > 9*len(twin) {
		t.Errorf("%d bytes for %d hashes", bytes, len(twin))
	}
}
