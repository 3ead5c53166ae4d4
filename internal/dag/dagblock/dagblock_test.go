package dagblock_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	ipldlegacy "github.com/ipfs/go-ipld-legacy"
	_ "github.com/ipld/go-ipld-prime/codec/cbor"
	_ "github.com/ipld/go-ipld-prime/codec/dagcbor"
	_ "github.com/ipld/go-ipld-prime/codec/json"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

var (
	codecs = []uint64{cid.DagProtobuf, cid.DagCBOR, cid.DagJSON, 0x51, 0x0200}
	leaf   = merkledag.NewRawNode([]byte("leaf")).Cid()
)

func cidOf(codec uint64) cid.Cid { return cid.NewCidV1(codec, leaf.Hash()) }

func inline(codec uint64, data []byte) cid.Cid {
	hash, _ := multihash.Encode(data, multihash.IDENTITY) // never fails
	return cid.NewCidV1(codec, hash)
}

// head returns the head of a CBOR value in its shortest form.
func head(major byte, n int) string {
	switch {
	case n < 24:
		return string([]byte{major<<5 | byte(n)})
	case n < 1<<8:
		return string([]byte{major<<5 | 24, byte(n)})
	case n < 1<<16:
		return string(binary.BigEndian.AppendUint16([]byte{major<<5 | 25}, uint16(n)))
	}
	return string(binary.BigEndian.AppendUint32([]byte{major<<5 | 26}, uint32(n)))
}

func text(s string) string            { return head(3, len(s)) + s }
func link(k cid.Cid) string           { return "\xd8\x2a" + head(2, k.ByteLen()+1) + "\x00" + k.KeyString() }
func list(n int, value string) string { return head(4, n) + strings.Repeat(value, n) }

const tinyProtobufLink = "\x12\x06\x0a\x04\x01\x55\x00\x00"

func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// allowance limits all that Links allocates, also what it drops at once. A link of 8 bytes needs
// the most, except that the decoder of JSON leaves some garbage for each value.
func allowance(codec uint64, data []byte) uint64 {
	if codec == cid.DagJSON || codec == 0x0200 {
		return 512<<10 + 100*uint64(len(data))
	}
	return 512<<10 + 20*uint64(len(data))
}

func decodeWithPrime(k cid.Cid, data []byte) (ipld.Node, error) {
	b, _ := blocks.NewBlockWithCid(data, k) // does not check the hash
	if k.Type() == cid.DagProtobuf {
		return merkledag.DecodeProtobufBlock(b)
	}
	return ipldlegacy.NewDecoder().DecodeNode(context.Background(), b)
}

func FuzzLinksAreThoseOfPrime(f *testing.F) {
	folder := merkledag.NodeWithData([]byte{8, 1})
	if err := folder.AddRawLink("name", &ipld.Link{Cid: leaf, Size: 4}); err != nil {
		f.Fatal(err)
	}
	for codec, seeds := range [][]string{
		{"", string(folder.RawData()), "\x0a\x01x" + tinyProtobufLink + tinyProtobufLink},
		{
			link(leaf), "\x5a\x01\xff\xff\xff", "\xc1" + list(2, link(leaf)), "\x83\xf9\x00\x00\xf7\x20",
			"\xa2" + text("a") + list(2, "\xa1"+text("b")+link(leaf)) + text("c") + link(inline(cid.Raw, nil)),
		},
		{fmt.Sprintf(`{"a":[1.5,null,{"/":%q}],"b":{"/":{"bytes":"YQ"}},"c":{"/":"x","d":{"\u002f":%[1]q}}}`, leaf)},
		{list(2, text("a"))},
		{fmt.Sprintf(`[{"/":%q}]`, leaf)},
	} {
		for _, seed := range seeds {
			f.Add(uint8(codec), []byte(seed))
		}
	}

	f.Fuzz(func(t *testing.T, codec uint8, data []byte) {
		k := cidOf(codecs[int(codec)%len(codecs)])
		var got []pinset.Link
		var err error
		if n := allocated(func() { got, err = dagblock.Links(k, data) }); n > allowance(k.Type(), data) {
			t.Fatalf("allocated %d bytes for a block of %d", n, len(data))
		}

		want, primeErr := decodeWithPrime(k, data)
		if primeErr != nil {
			return
		}
		isSame := func(a pinset.Link, b *ipld.Link) bool { return a.CID == b.Cid && a.Name == b.Name && a.Size == b.Size }
		if err != nil || !slices.EqualFunc(got, want.Links(), isSame) {
			t.Fatalf("got %v, %v; want %v", got, err, want.Links())
		}
		if k.Type() != cid.DagProtobuf && len(data) < 4096 {
			comparePaths(t, want)
		}
	})
}

func comparePaths(t *testing.T, want ipld.Node) {
	got, err := dagblock.Decode(want.Cid(), want.RawData())
	if err != nil {
		t.Fatal(err)
	}
	for _, inside := range want.Tree("", -1) {
		path := append(strings.Split(inside, "/"), "more")
		wantLink, wantRest, wantErr := want.ResolveLink(path)
		if wantErr != nil || slices.Contains(path, "") { // go-ipld-prime takes an empty name for the number 0
			continue
		}
		if l, rest, err := got.ResolveLink(path); err != nil || l.Cid != wantLink.Cid || !slices.Equal(rest, wantRest) {
			t.Fatalf("%q: got %v, %q, %v; want %v, %q", path, l, rest, err, wantLink, wantRest)
		}
	}
}

// A stranger chooses these blocks. If decoding took much more than their size, they could stop one peer after the other.
func TestOddBlocksTakeLittleMemory(t *testing.T) {
	const n = 100_000
	for name, row := range map[string]struct {
		codec uint64
		data  string
		most  uint64 // bytes that are allocated for each byte of the block
	}{
		"empty maps":            {cid.DagCBOR, list(n, "\xa0"), 1},
		"a long key":            {cid.DagCBOR, "\xa1" + text(strings.Repeat("k", n)) + list(n, "\x00"), 1},
		"a false length":        {cid.DagCBOR, "\x5a\x01\xff\xff\xff", 1},
		"endless nesting":       {cid.DagCBOR, strings.Repeat("\x81", n), 1},
		"tiny links":            {cid.DagCBOR, list(n, link(inline(cid.Raw, nil))), 20},
		"tiny links in dag-pb":  {cid.DagProtobuf, strings.Repeat(tinyProtobufLink, n), 20},
		"empty maps in JSON":    {cid.DagJSON, "[" + strings.Repeat("{},", n) + "0]", 20},
		"deep nesting, in JSON": {cid.DagJSON, strings.Repeat("[", n), 5},
	} {
		k := cidOf(row.codec)
		data := []byte(row.data)
		got := allocated(func() {
			_, _ = dagblock.Links(k, data)
			_, _ = dagblock.Decode(k, data)
		})
		if got > 256<<10+row.most*uint64(len(data)) {
			t.Errorf("%s: allocated %d bytes for a block of %d", name, got, len(data))
		}
	}
}

func TestNamedLinks(t *testing.T) {
	names := func(data string) (names []string, err error) {
		for l, err := range dagblock.NamedLinks(cidOf(cid.DagCBOR), []byte(data)) {
			if err != nil {
				return names, err
			}
			names = append(names, l.Name)
		}
		return names, nil
	}

	got, err := names("\xa2" + text("a") + list(2, "\xa1"+text("b")+link(leaf)) + text("c") + link(leaf))
	if want := []string{"a/0/b", "a/1/b", "c"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if got, err := names("\xa1" + text(strings.Repeat("k", 500_000)) + list(10_000, link(leaf))); err == nil || len(got) > 100 {
		t.Errorf("got %d long names, and the error %v", len(got), err)
	}
}

func TestLongCIDsCannotBeNested(t *testing.T) {
	data := []byte(link(inline(cid.Raw, bytes.Repeat([]byte{1}, 1000))))
	if _, err := dagblock.Links(cidOf(cid.DagCBOR), data); err != nil {
		t.Errorf("in an ordinary block: %v", err)
	}
	if _, err := dagblock.Links(inline(cid.DagCBOR, data), data); err == nil {
		t.Error("an inline block can contain a long CID")
	}
}

func TestTreesShareOneBudget(t *testing.T) {
	k := cidOf(cid.DagCBOR)
	reserve := func(ctx context.Context, maps int) (func(), error) {
		return dagblock.Reserve(ctx, k, []byte(list(maps, "\xa0")))
	}
	if _, err := reserve(t.Context(), 1_000_000); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("a tree that is larger than the budget: %v", err)
	}

	release, err := reserve(t.Context(), 200_000)
	if err != nil {
		t.Fatal(err)
	}
	brief, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := reserve(brief, 200_000); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a second large tree did not wait: %v", err)
	}
	if _, err := reserve(brief, 10); err != nil {
		t.Errorf("a small tree: %v", err)
	}

	release()
	if release, err = reserve(t.Context(), 200_000); err != nil {
		t.Errorf("after the release: %v", err)
	}
	release()
}
