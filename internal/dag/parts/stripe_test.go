package parts

import (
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

// Members must compute the same parity in all versions, whatever the library does.
func TestParityVector(t *testing.T) {
	shards := stripeOf(t, 1000, 900, 0, 300, 800, 1100)
	if got := shards[4].CID.String() + " " + shards[5].CID.String(); got != "bafybeicuksibxkoufxw7ovb3a3klbveoypkftj7ebp5tyjc42twkjaw7ay bafybeibz374fugrhv4mynnswaesqzv3got5iwptau2eg4aurdvgkc7jyhm" {
		t.Errorf("the parity shards are %s", got)
	}
}
