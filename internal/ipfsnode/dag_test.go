package ipfsnode

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// modelDAG is a simple model of a DAG, to compare the node with.
type modelDAG struct {
	links map[cid.Cid][]cid.Cid
	size  map[cid.Cid]int // of the blocks on disk
}

func (p modelDAG) order(c cid.Cid, seen map[cid.Cid]bool) (out []cid.Cid) {
	if seen[c] {
		return nil
	}
	seen[c] = true
	if _, here := p.size[c]; !here {
		return nil
	}
	out = append(out, c)
	for _, l := range p.links[c] {
		out = append(out, p.order(l, seen)...)
	}
	return out
}

// whole reports whether no block below c is missing.
func (p modelDAG) whole(c cid.Cid) bool {
	for _, c := range p.order(c, map[cid.Cid]bool{}) {
		for _, l := range p.links[c] {
			if _, here := p.size[l]; !here {
				return false
			}
		}
	}
	return true
}

// The DAGs are random, have many shared blocks, and then a missing one.
func TestDAGWalksAgainstAModel(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	n := testNode(t)
	for round := range 20 {
		p := modelDAG{map[cid.Cid][]cid.Cid{}, map[cid.Cid]int{}}
		ss := n.store.NewSession()
		var all []cid.Cid
		for i := range 15 {
			var links []cid.Cid
			for range min(i, 1+rnd.IntN(4)) {
				links = append(links, all[rnd.IntN(len(all))])
			}

			leaf := merkledag.NewRawNode(fmt.Appendf(nil, "leaf %d of DAG %d", i, round))
			b := cborNode(t, append(links, leaf.Cid())...)
			for _, b := range []blocks.Block{leaf, b} {
				if err := ss.Put(t.Context(), b); err != nil {
					t.Fatal(err)
				}
				p.size[b.Cid()] = len(b.RawData())
			}

			p.links[b.Cid()] = append(links, leaf.Cid())
			all = append(all, b.Cid())
		}

		ss.End()
		root := all[len(all)-1]
		n.compare(t, p, root)
		if err := n.Pin(t.Context(), root, pinset.PinOptions{}); err != nil {
			t.Fatal(err)
		}

		n.comparePinned(t, p, root)
		gone := p.links[root][0]
		deleteFile(t, n, gone)
		delete(p.size, gone)
		n.compare(t, p, root)
		if err := n.Unpin(t.Context(), root, pinset.Recursive); err != nil {
			t.Fatal(err)
		}
	}
}

func (n *Node) compare(t *testing.T, p modelDAG, root cid.Cid) {
	t.Helper()
	var got []cid.Cid
	missing := false
	for b, err := range n.DAG(n.Offline(t.Context()), root) {
		switch {
		case pinset.KindOf(err) == pinset.KindNotFound:
			missing = true
		case err != nil:
			t.Fatal(err)
		default:
			got = append(got, b.Cid())
		}
	}

	want := p.order(root, map[cid.Cid]bool{})
	if missing { // the walk ends at the first missing block
		want = want[:min(len(got), len(want))]
	}
	if !slices.Equal(got, want) {
		t.Errorf("order\n got %v\nwant %v", got, want)
	}
	if whole := p.whole(root); missing == whole {
		t.Errorf("missing blocks: %v, want %v", missing, !whole)
	}
}

func every(cid.Cid) bool { return true }

func (n *Node) comparePinned(t *testing.T, p modelDAG, root cid.Cid) {
	t.Helper()
	var got []cid.Cid
	for c, err := range n.IndirectPins(t.Context(), every) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, c)
	}

	if want := p.order(root, map[cid.Cid]bool{})[1:]; !slices.Equal(got, want) {
		t.Errorf("indirect\n got %v\nwant %v", got, want)
	}
	for c := range p.size {
		below := slices.Contains(got, c)
		if above, err := n.PinAbove(t.Context(), c, every); below != (err == nil) || below != above.Equals(root) {
			t.Errorf("above %s: %s, %v", c, above, err)
		}
	}
}
