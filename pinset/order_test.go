package pinset

import (
	"cmp"
	"math/rand"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

// someCIDs returns a random CID. The CIDs have several codecs, hashes and lengths, and
// some begin with the bytes of others.
func someCIDs(t *testing.T, rnd *rand.Rand) cid.Cid {
	t.Helper()
	digest := make([]byte, 4+rnd.Intn(5))
	for i := range digest {
		digest[i] = byte(rnd.Intn(3)) // few different values, so that many digests have the same beginning
	}

	kind := uint64(multihash.IDENTITY)
	if rnd.Intn(2) == 0 {
		kind = multihash.SHA2_256
		digest = append(make([]byte, 32-len(digest)), digest...)
	}

	h, err := multihash.Encode(digest, kind)
	if err != nil {
		t.Fatal(err)
	}
	if kind == multihash.SHA2_256 && rnd.Intn(2) == 0 {
		return cid.NewCidV0(h)
	}
	return cid.NewCidV1([]uint64{cid.Raw, cid.DagProtobuf, cid.DagCBOR}[rnd.Intn(3)], h)
}

func TestCompareCIDsMatchesKeyOrder(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	for range 20_000 {
		a, b := someCIDs(t, rnd), someCIDs(t, rnd)
		if got, want := CompareCIDs(a, b), strings.Compare(Key(a, ""), Key(b, "")); got != want {
			t.Fatalf("%s and %s: %d, their keys %d", a, b, got, want)
		}
	}

	long, err := multihash.Encode(make([]byte, 9), multihash.IDENTITY)
	if err != nil {
		t.Fatal(err)
	}

	for range 2000 { // let the CIDs differ at every position
		x, y := []byte(string(long)), []byte(string(long))
		x[2+rnd.Intn(9)] = byte(rnd.Intn(256))
		y[2+rnd.Intn(9)] = byte(rnd.Intn(256))
		a, b := cid.NewCidV1(cid.Raw, x), cid.NewCidV1(cid.Raw, y)
		if got, want := CompareCIDs(a, b), cmp.Compare(Key(a, ""), Key(b, "")); got != want {
			t.Fatalf("%s and %s: %d, their keys %d", a, b, got, want)
		}
	}
}

func TestParseCID(t *testing.T) {
	rnd := rand.New(rand.NewSource(2))
	for range 2000 {
		c := someCIDs(t, rnd)
		if got, err := ParseCID(c.String()); err != nil || got != c {
			t.Fatalf("ParseCID(%s) = %s, %v; want the same CID", c, got, err)
		}
	}

	for _, text := range []string{"", "b", "bafy", "Qm", "b!", "baaaa\n", "bAFY"} {
		_, want := cid.Decode(text)
		if _, err := ParseCID(text); (err == nil) != (want == nil) {
			t.Errorf("%q: %v, go-cid %v", text, err, want)
		}
	}
}
