package dagblock

import (
	"bytes"
	"math"
	"slices"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	ipld "github.com/ipfs/go-ipld-format"
)

func TestProtobufIsThatOfMerkledag(t *testing.T) {
	v0, v1 := merkledag.NodeWithData(nil).Cid(), merkledag.NewRawNode(nil).Cid()
	all := []ipld.Link{{Cid: v1}, {Cid: v0, Size: 300}, {Cid: v1, Size: math.MaxInt64}, {Name: "a", Cid: v0, Size: 1}}
	for n := range len(all) + 1 {
		nd := merkledag.NodeWithData([]byte("data"))
		for _, l := range all[:n] {
			if err := nd.AddRawLink(l.Name, &l); err != nil {
				t.Fatal(err)
			}
		}

		if block, err := EncodeProtobuf(all[:n], nd.Data()); err != nil || !bytes.Equal(block, nd.RawData()) {
			t.Errorf("%d links: the block is %x: %v", n, block, err)
		}
		if links, data, err := Fields(nd.Cid(), nd.RawData()); err != nil || !slices.Equal(links, all[:n]) || string(data) != "data" {
			t.Errorf("%d links: the fields are %v and %q: %v", n, links, data, err)
		}
	}

	for _, l := range []ipld.Link{{}, {Cid: v1, Size: math.MaxInt64 + 1}} {
		if _, err := EncodeProtobuf([]ipld.Link{l}, nil); err == nil {
			t.Errorf("the link %v was accepted", l)
		}
	}
}
