package wrapper

import (
	"context"
	"encoding/hex"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

const testMark = "abcdefghijklmnop"

type oneBlock []byte

func (b oneBlock) LocalBlock(context.Context, cid.Cid) ([]byte, error) { return b, nil }

func sum(t *testing.T, codec, hash uint64, size int) cid.Cid {
	t.Helper()
	c, err := cid.V1Builder{Codec: codec, MhType: hash}.Sum(make([]byte, size))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestEachPinHasItsOwnWrapper(t *testing.T) {
	file := sum(t, cid.DagProtobuf, multihash.SHA2_256, 1)
	items := []cid.Cid{file, cid.NewCidV0(file.Hash()), cid.NewCidV1(cid.Raw, file.Hash()), sum(t, cid.DagCBOR, multihash.SHA2_512, 1)}
	for size := 90; size <= 128; size++ {
		items = append(items, sum(t, cid.Raw, multihash.IDENTITY, size))
	}

	seen := map[cid.Cid]Wrapper{}
	for _, item := range items {
		for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
			w := Wrapper{Mark: testMark, Item: item, Mode: mode}
			block := w.Block()
			if other, ok := seen[block.Cid()]; ok {
				t.Errorf("%+v and %+v share a wrapper", w, other)
			}
			seen[block.Cid()] = w

			if fits := len(block.RawData()) <= 128; IsInline(block.Cid()) != fits {
				t.Errorf("a wrapper of %d bytes is inline: %t", len(block.RawData()), !fits)
			}
			if got, ok := Read(t.Context(), oneBlock(block.RawData()), block.Cid()); !ok || got != w {
				t.Errorf("Read = %+v, %t, want %+v", got, ok, w)
			}
		}
	}
}

// Nodes have stored these pins, so their form must never change.
func TestWrapperKeepsItsBytes(t *testing.T) {
	item := sum(t, cid.Raw, multihash.IDENTITY, 1)
	mark := "70" + hex.EncodeToString([]byte(testMark))
	for mode, want := range map[pinset.Mode]string{
		pinset.Recursive: "82" + mark + "d82a46000155000100",
		pinset.Direct:    "83" + mark + "d82a46000155000100" + "420155",
	} {
		if got := hex.EncodeToString(Wrapper{Mark: testMark, Item: item, Mode: mode}.Block().RawData()); got != want {
			t.Errorf("%s: block = %s, want %s", mode, got, want)
		}
	}
}

func TestOtherBlocksAreNoWrappers(t *testing.T) {
	whole := Wrapper{Mark: testMark, Item: sum(t, cid.DagProtobuf, multihash.SHA2_256, 1), Mode: pinset.Direct}.Block().RawData()
	blocks := [][]byte{Wrapper{Mark: testMark + "+", Item: sum(t, cid.Raw, multihash.SHA2_256, 1)}.Block().RawData()}
	for n := range whole {
		blocks = append(blocks, whole[:n])
	}

	for _, data := range blocks {
		c, err := cid.V1Builder{Codec: cid.DagCBOR, MhType: multihash.IDENTITY}.Sum(data)
		if w, ok := Parse(c); err != nil || ok || w.Item != c {
			t.Errorf("Parse of %x = %+v, %t, %v, want only the CID", data, w, ok, err)
		}
	}
}
