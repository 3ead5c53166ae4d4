package pinset

import (
	"math"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multibase"
)

// TestCheckAcceptsOnlyWhatEncodeWrites uses random pins, and encoded pins in which some
// bytes were changed. Decode must read everything that Check accepts as the same pin.
func TestCheckAcceptsOnlyWhatEncodeWrites(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	passed := 0
	check := func(p Pin, value []byte) error {
		t.Helper()
		checked, err := Check(p.Key(), value)
		if err != nil {
			return err
		}

		passed++
		if again, err := checked.Encode(); err != nil || !slices.Equal(again, value) {
			t.Fatalf("%x is encoded again as %x, %v", value, again, err)
		}

		decoded, err := Decode(V1(p.CID), p.Owner, value)
		if diff := cmp.Diff(checked, decoded, cmpopts.IgnoreUnexported(Pin{}), cmpopts.EquateComparable(cid.Cid{})); diff != "" || err != nil {
			t.Fatalf("%x: %v (-Check +Decode)\n%s", value, err, diff)
		}
		return nil
	}

	for range 1000 {
		p := anyPin(t, rng)
		value, err := p.Encode()
		if err == nil {
			err = check(p, value)
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			_ = check(p, mutate(rng, value))
		}
	}

	if passed < 1300 {
		t.Errorf("%d records passed: the test looks at too little", passed)
	}
}

// TestCIDText checks that keys contain CIDs in the same form as the multibase
// library writes them.
func TestCIDText(t *testing.T) {
	for i := range 50 {
		c := testCID(t, i)
		for _, c := range []cid.Cid{c, cid.NewCidV0(c.Hash()), cid.NewCidV1(cid.Raw, c.Hash()), cid.NewCidV1(0x300000, c.Hash())} {
			want, err := V1(c).StringOfBase(multibase.Base32)
			if got := CIDText(c); err != nil || got != want {
				t.Errorf("%s is spelled %s, want %s, %v", c, got, want, err)
			}
			if got := Key(c, "bob"); got != "/p/"+want+"/omjxwe" {
				t.Errorf("key %s, want that of %s", got, want)
			}
		}
	}
}

func mutate(rng *rand.Rand, value []byte) []byte {
	b := slices.Clone(value)
	for range 1 + rng.Intn(2) {
		i := rng.Intn(len(b))
		switch rng.Intn(4) {
		case 0:
			b[i] = byte(rng.Intn(256))
		case 1:
			b[i]++
		case 2:
			b = slices.Insert(b, i, byte(rng.Intn(256)))
		case 3:
			if b = slices.Delete(b, i, i+1); len(b) == 0 {
				return []byte{0xa0}
			}
		}
	}
	return b
}

func anyPin(t *testing.T, rng *rand.Rand) Pin {
	p := Pin{CID: testCID(t, rng.Intn(100))}
	maybe := func(f func()) {
		if rng.Intn(3) == 0 {
			f()
		}
	}

	maybe(func() { p.CID = cid.NewCidV0(p.CID.Hash()) })
	maybe(func() { p.Owner = "alice" })
	maybe(func() { p.Name = []string{"x", "a name of more than twenty-four letters", "\u00e4\u00f6"}[rng.Intn(3)] })
	maybe(func() { p.Mode = Direct })
	maybe(func() { p.Replication = Replication{1 + rng.Intn(3), 4 + rng.Intn(400)} })
	maybe(func() { p.Replication = Replication{Everywhere, Everywhere} })
	maybe(func() { p.Size = rng.Uint64() >> rng.Intn(64) })
	maybe(func() { p.Salt = uint8(rng.Intn(256)) })
	maybe(func() { p.Tags = []string{"eu", "ssd"}[:1+rng.Intn(2)] })
	maybe(func() { p.Created = time.Unix(rng.Int63n(math.MaxInt32), 0).UTC() })
	maybe(func() { p.ExpireAt = time.Unix(rng.Int63n(math.MaxInt32), 0).UTC() })
	if rng.Intn(10) == 0 {
		p.Priority = PriorityBulk
	}
	if rng.Intn(10) == 0 {
		p.Metadata = map[string]string{"a": "b"}
	}
	return p
}

func BenchmarkCheck(b *testing.B) {
	p := Pin{CID: testCID(b, 1), Name: "holiday pictures 2019", Created: time.Unix(1.7e9, 0).UTC(), Size: 123456789}
	v, _ := p.Encode()
	k := p.Key()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Check(k, v); err != nil {
			b.Fatal(err)
		}
	}
}
