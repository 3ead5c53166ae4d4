package merge

import (
	"bytes"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multibase"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
)

func someCID(rng *rand.Rand) cid.Cid {
	data := make([]byte, rng.Intn(40))
	rng.Read(data)
	codes := []uint64{multihash.SHA2_256, multihash.SHA2_512, multihash.IDENTITY, multihash.SHA1}
	mh, err := multihash.Sum(data, codes[rng.Intn(len(codes))], -1)
	if err != nil {
		panic(err)
	}
	codecs := []uint64{cid.Raw, cid.DagProtobuf, cid.DagCBOR, 0x300000}
	return cid.NewCidV1(codecs[rng.Intn(len(codecs))], mh)
}

func TestStoreKeysKeepOrder(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	var keys []string
	for range 2000 {
		s, _ := someCID(rng).StringOfBase(multibase.Base32)
		for _, owner := range []string{"-", "oaa", "oaaa"} {
			keys = append(keys, "/p/"+s+"/"+owner)
		}
	}

	slices.Sort(keys)
	keys = slices.Compact(keys)
	var last []byte
	for _, k := range keys {
		b, err := StoreKey(k)
		if err != nil {
			t.Fatalf("StoreKey(%q): %v", k, err)
		}

		of, owner, _ := strings.Cut(k[3:], "/")
		if from, _ := PinsOf(cid.MustParse(of)); string(b) != string(from)+owner {
			t.Fatalf("code of %s is %x: want the owner after what PinsOf begins with, %x", k, b, from)
		}
		if bytes.Compare(last, b) >= 0 {
			t.Fatalf("code of %s does not sort after the one before", k)
		}

		last = b
		if back, err := ParseStoreKey(b); err != nil || back != k {
			t.Fatalf("ParseStoreKey(StoreKey(%s)) = %s, %v", k, back, err)
		}
	}
}

func TestOtherStoreKeys(t *testing.T) {
	s, _ := someCID(rand.New(rand.NewSource(2))).StringOfBase(multibase.Base32)
	for _, k := range []string{"/s/" + s, "/m/12D3KooW", "/c/policy", "/f/x"} {
		b, err := StoreKey(k)
		if err != nil {
			t.Fatalf("StoreKey(%q): %v", k, err)
		}
		if back, err := ParseStoreKey(b); err != nil || back != k {
			t.Errorf("ParseStoreKey(StoreKey(%s)) = %s, %v", k, back, err)
		}
	}

	if c, err := ReadSize(sizes(t, "/s/"+s, []byte("7")), cid.MustParse(s)); err != nil || string(c.Value) != "7" {
		t.Errorf("size of %s: %q, %v; want 7", s, c.Value, err)
	}
	for _, k := range []string{"/p/bafy", "/p/BAFY/-", "/p/zabc/-", "/s/b1"} {
		if b, err := StoreKey(k); err == nil {
			if back, err := ParseStoreKey(b); err == nil && back == k {
				t.Errorf("StoreKey(%s) = %x: want an error", k, b)
			}
		}
	}
}

// sizes returns a store that contains one key state.
func sizes(t *testing.T, key string, value []byte) store.DB {
	db := storetest.NewMemory()
	k, err := StoreKey(key)
	if err != nil {
		t.Fatal(err)
	}
	var b store.Batch
	b.Put(k, (&KeyState{Value: value, Priority: 1, Live: []uint64{0}}).encode())
	if err := db.Apply(&b, false); err != nil {
		t.Fatal(err)
	}
	return db
}

func FuzzUnpack(f *testing.F) {
	f.Add([]byte("kpabc"))
	f.Fuzz(func(t *testing.T, b []byte) { _, _ = ParseStoreKey(b) })
}
