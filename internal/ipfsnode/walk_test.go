package ipfsnode

import (
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/ipld/go-ipld-prime"
	"github.com/ipld/go-ipld-prime/codec/dagcbor"
	"github.com/ipld/go-ipld-prime/fluent"
	cidlink "github.com/ipld/go-ipld-prime/linking/cid"
	basicnode "github.com/ipld/go-ipld-prime/node/basic"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

func cborNode(t *testing.T, links ...cid.Cid) blocks.Block {
	t.Helper()
	nd := fluent.MustBuildMap(basicnode.Prototype.Map, 1, func(m fluent.MapAssembler) {
		m.AssembleEntry("links").CreateList(int64(len(links)), func(l fluent.ListAssembler) {
			for _, c := range links {
				l.AssembleValue().AssignLink(cidlink.Link{Cid: c})
			}
		})
	})

	data, err := ipld.Encode(nd, dagcbor.Encode)
	if err != nil {
		t.Fatal(err)
	}

	h, err := multihash.Sum(data, multihash.SHA2_256, -1)
	if err != nil {
		t.Fatal(err)
	}

	b, err := blocks.NewBlockWithCid(data, cid.NewCidV1(cid.DagCBOR, h))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The DAG has a dag-cbor node, an inline node, and a block that is linked to under two
// codecs.
func TestPinOtherCodecs(t *testing.T) {
	a, b := testNode(t), testNode(t)
	connect(t, b, a)
	leaf := merkledag.NewRawNode([]byte("leaf"))
	below := merkledag.NewRawNode([]byte("below"))
	pb := new(merkledag.ProtoNode)
	if err := pb.AddNodeLink("below", below); err != nil {
		t.Fatal(err)
	}

	asRaw := cid.NewCidV1(cid.Raw, pb.Cid().Hash())
	inlined := new(merkledag.ProtoNode)
	if err := inlined.AddNodeLink("leaf", leaf); err != nil {
		t.Fatal(err)
	}

	id, err := multihash.Sum(inlined.RawData(), multihash.IDENTITY, -1)
	if err != nil {
		t.Fatal(err)
	}

	root := cborNode(t, asRaw, cid.NewCidV1(cid.DagProtobuf, id), pinset.V1(pb.Cid()))
	ss := a.store.NewSession()
	defer ss.End()
	for _, blk := range []blocks.Block{leaf, below, pb, root} {
		if err := ss.Put(t.Context(), blk); err != nil {
			t.Fatal(err)
		}
	}

	if err := b.Pin(t.Context(), root.Cid(), pinset.PinOptions{}); err != nil {
		t.Fatal(err)
	}
	if n := collect(t, b); n != 0 {
		t.Errorf("collected %d blocks of a pin", n)
	}

	size, err := b.DAGSize(t.Context(), root.Cid(), pinset.Recursive)
	if err != nil || size.Blocks != 6 || size.Bytes != used(t, b)+uint64(len(pb.RawData())+len(inlined.RawData())) {
		t.Errorf("size %+v, %v, used %d", size, err, used(t, b))
	}
	if got := string(read(t, b, root.Cid().String()+"/links/1/leaf")); got != "leaf" {
		t.Errorf("read %q through cbor and an inlined node", got)
	}
}
