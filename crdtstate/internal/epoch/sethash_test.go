package epoch

import (
	"encoding/hex"
	"fmt"
	"testing"
)

func TestSetHashIgnoresOrder(t *testing.T) {
	var a, b SetHash
	for i := range 100 {
		a.Add(HashEntry(fmt.Sprint(i), []byte("v")))
	}

	for i := 99; i >= 0; i-- {
		b.Add(HashEntry(fmt.Sprint(i), []byte("v")))
		b.Add(HashEntry(fmt.Sprint(i), []byte("w")))
		b.Remove(HashEntry(fmt.Sprint(i), []byte("w")))
	}

	var c SetHash
	for _, key := range []string{"x", "y", "z"} {
		c.Add(HashEntry(key, nil))
	}

	for _, key := range []string{"y", "x", "z"} {
		c.Remove(HashEntry(key, nil))
	}
	if c != (SetHash{}) {
		t.Error("the hash is not that of the empty set after all entries were removed")
	}
	if a != b {
		t.Error("equal sets have different hashes")
	}

	b.Remove(HashEntry("3", []byte("v")))
	if a == b {
		t.Error("different sets have equal hashes")
	}
	if HashEntry("ab", []byte("c")) == HashEntry("a", []byte("bc")) {
		t.Error("the boundary between key and value is not hashed")
	}
}

func TestSetHashGolden(t *testing.T) {
	var s SetHash
	s.Add(HashEntry("/p/a/-", []byte{0xa0}))
	s.Add(HashEntry("/p/b/-", []byte{0xa0}))
	d := s.Digest()
	const want = "ff0366f1adb35e16677c6e63daf66b337b6dc49ef574e54ee25cc8882e4b2350"
	if got := hex.EncodeToString(d[:]); got != want {
		t.Errorf("digest %s, want %s: every peer must compute the same", got, want)
	}
}

func BenchmarkAdd(b *testing.B) {
	var s SetHash
	v := make([]byte, 100)
	for b.Loop() {
		s.Add(HashEntry("/p/bafybeihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku/-", v))
	}
}
