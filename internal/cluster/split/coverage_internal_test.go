package split

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	chunker "github.com/ipfs/boxo/chunker"
	"github.com/ipfs/boxo/ipld/merkledag"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipld/unixfs/hamt"
	"github.com/ipfs/boxo/ipld/unixfs/importer"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

func TestFilesAtRisk(t *testing.T) {
	ctx := t.Context()
	dag := mdtest.Mock()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	sharded, err := hamt.NewShard(dag, 8)
	must(err)
	var files []ipld.Node
	for i := range 30 {
		data := make([]byte, 1000)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(data)
		nd, err := importer.BuildDagFromReader(dag, chunker.NewSizeSplitter(bytes.NewReader(data), 300))
		must(err)
		must(sharded.Set(ctx, fmt.Sprint("f", i), nd))
		files = append(files, nd)
		for _, l := range nd.Links() {
			must(dag.Remove(ctx, l.Cid)) // the walk must not need the leaves
		}
	}

	folder, err := sharded.Node()
	must(err)
	root := ft.EmptyDirNode()
	must(root.AddNodeLink("dir", folder))
	must(dag.Add(ctx, root))

	a := &pinset.SplitStatus{}
	blocks := map[string][]byte{}
	addPart := func(c pinset.PartCopies, entry cid.Cid) {
		nd := merkledag.NodeWithData([]byte("pinfold/part/1"))
		must(nd.AddRawLink("", &ipld.Link{Cid: entry}))
		c.CID = nd.Cid()
		c.Want = 2
		blocks[string(nd.Cid().Hash())] = nd.RawData()
		a.Each = append(a.Each, c)
	}

	addPart(pinset.PartCopies{Copies: 1, Online: 1}, files[3].Links()[2].Cid)
	addPart(pinset.PartCopies{}, files[7].Cid())
	addPart(pinset.PartCopies{Copies: 2, Online: 2}, files[8].Cid())
	addPart(pinset.PartCopies{Copies: 2}, files[9].Links()[0].Cid)
	a.Each = append(a.Each, pinset.PartCopies{CID: root.Cid(), Want: 2})
	block := func(_ context.Context, k cid.Cid) ([]byte, error) {
		if data := blocks[string(k.Hash())]; data != nil {
			return data, nil
		}
		return nil, pinset.NotFound("no block")
	}

	var got []string
	for f, err := range filesAtRisk(ctx, a, root.Cid(), dag, block) {
		if err != nil {
			got = append(got, "incomplete")
		} else {
			got = append(got, fmt.Sprint(f))
		}
	}

	slices.Sort(got)
	if !slices.Equal(got, []string{"incomplete", "{dir/f3 1 1 true}", "{dir/f7 0 0 false}", "{dir/f9 2 0 false}"}) {
		t.Errorf("got %q, want incomplete, and the entries of f3, f7 and f9", got)
	}
}
