package blocklog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/identity/identitytest"
)

func sample(t testing.TB) *Block {
	key := identitytest.Key(t, 0)
	b, err := Sign("cluster", key.Private(), Envelope{Author: key.ID(), Seq: 3},
		&pb.Delta{Priority: 9, Elements: []*pb.Element{{Key: "/p/a/-", Value: []byte("v")}}},
		[]cid.Cid{CIDOf([]byte("parent"))})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRoundTrip(t *testing.T) {
	b := sample(t)
	for name, open := range map[string]func() (*Block, error){
		"open": func() (*Block, error) { return Verify("cluster", b.Raw) },
		"read": func() (*Block, error) { return Decode(b.Raw) },
	} {
		got, err := open()
		if err != nil {
			t.Fatalf("%s the block: %v", name, err)
		}

		if got.CID != b.CID {
			t.Errorf("%s: CID = %v, want %v", name, got.CID, b.CID)
		}
		if got.Envelope != b.Envelope {
			t.Errorf("%s: Envelope = %+v, want %+v", name, got.Envelope, b.Envelope)
		}
		if got.Delta.Priority != 9 {
			t.Errorf("%s: Priority = %d, want 9", name, got.Delta.Priority)
		}
		if len(got.Parents) != 1 {
			t.Errorf("%s: Parents = %v, want one", name, got.Parents)
		}
		if value := got.Delta.Elements[0].Value; !bytes.Equal(value, []byte("v")) {
			t.Errorf("%s: Value = %q, want v", name, value)
		}
	}

	if _, err := Verify("another", b.Raw); !errors.Is(err, errMalformed) {
		t.Errorf("another cluster: %v", err)
	}
}

// The encoding of blocks must never change.
func TestGolden(t *testing.T) {
	const want = "122a0a2401701220e47125968b3b71049fbc4802d1e40a71ea1359decfabacf70b34588037d4ff0c120018000a82010a0b0a062f702f612f2d1a01761809a20670012600240801122010938c05a263d4c609445e64dbb93bba090db49c3658aa05851efd1783ce340c0000000000000003ed957bede40335169de74bdc6f5d4fb13df5bca2d1f8cc771f5dddf44a34feb7400c9031cf4096c1111d9fffea2223ac4afda906516d5288771f87270612020e"
	if got := hex.EncodeToString(sample(t).Raw); got != want {
		t.Errorf("block\n%s, want\n%s", got, want)
	}
}

// A block is refused if one bit is flipped or its end is missing.
func TestFlippedBitsAreRefused(t *testing.T) {
	b := sample(t)
	for i := range len(b.Raw) * 8 {
		raw := bytes.Clone(b.Raw)
		raw[i/8] ^= 1 << (i % 8)
		if _, err := Verify("cluster", raw); !errors.Is(err, errMalformed) {
			t.Errorf("bit %d flipped: %v", i, err)
		}
	}

	for n := range len(b.Raw) {
		if _, err := Verify("cluster", b.Raw[:n]); !errors.Is(err, errMalformed) {
			t.Errorf("cut to %d bytes: %v", n, err)
		}
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(sample(f).Raw)
	f.Fuzz(func(t *testing.T, raw []byte) {
		if b, err := Verify("cluster", raw); err == nil && b.CID != CIDOf(raw) {
			t.Error("opened under another CID")
		}
	})
}

func BenchmarkOpen(b *testing.B) {
	raw := sample(b).Raw
	for b.Loop() {
		if _, err := Verify("cluster", raw); err != nil {
			b.Fatal(err)
		}
	}
}
