package parts

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

// stripeOf returns the shards of random blocks with the given sizes.
func stripeOf(t *testing.T, sizes ...int) []Part {
	t.Helper()
	random := rand.NewChaCha8([32]byte{})
	var entries []Entry
	for _, size := range sizes {
		data := make([]byte, size)
		_, _ = random.Read(data) // never fails
		entries = append(entries, rawEntry(data))
	}

	p, err := newPart(entries, "")
	if err != nil {
		t.Fatal(err)
	}

	shards, err := encodeStripe(p, pinset.UsualRaid)
	if err != nil {
		t.Fatal(err)
	}
	return shards
}

func bytesWithout(shards []Part, lost ...int) [][]byte {
	out := make([][]byte, len(shards))
	for i, p := range shards {
		out[i] = join(p.Entries, sizeOf(p.Entries))
	}
	for _, i := range lost {
		out[i] = nil
	}
	return out
}

// Members must compute the same parity in all versions, whatever the library does.
func TestParityVector(t *testing.T) {
	shards := stripeOf(t, 1000, 900, 0, 300, 800, 1100)
	if got := shards[4].CID.String() + " " + shards[5].CID.String(); got != "bafybeicuksibxkoufxw7ovb3a3klbveoypkftj7ebp5tyjc42twkjaw7ay bafybeibz374fugrhv4mynnswaesqzv3got5iwptau2eg4aurdvgkc7jyhm" {
		t.Errorf("the parity shards are %s", got)
	}
}

func TestAnyTwoShardsAreRebuilt(t *testing.T) {
	for _, sizes := range [][]int{{0}, {5}, {300_000, 1, 0, 70_000, 262_144, 9, 100_000, 100_000}} {
		shards := stripeOf(t, sizes...)
		for a := range shards {
			s, err := DecodeShard(shards[a].Block)
			if err != nil || s.Number != a+1 || s.Raid != pinset.UsualRaid {
				t.Fatalf("shard %d is %+v: %v", a+1, s, err)
			}
			for b := range shards {
				got, err := s.Rebuild(bytesWithout(shards, a, b))
				if err != nil || !bytes.Equal(join(got, s.Size()), join(shards[a].Entries, s.Size())) {
					t.Errorf("blocks of %v bytes, without shards %d and %d: %v", sizes, a+1, b+1, err)
				}
			}
		}
	}
}

func TestRebuildReturnsNoWrongBlocks(t *testing.T) {
	shards := stripeOf(t, 100, 100, 100, 100)
	s, _ := DecodeShard(shards[0].Block)
	if _, err := s.Rebuild(bytesWithout(shards, 0, 1, 2)); err == nil {
		t.Error("three shards were enough")
	}
	wrong := bytesWithout(shards, 0, 1)
	wrong[4][7]++
	if _, err := s.Rebuild(wrong); err == nil {
		t.Error("a wrong byte was not noticed")
	}
}
