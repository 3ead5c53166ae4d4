package parts

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// randomDAG adds a DAG to blocks. Half of its links declare no size, so a Cutter must read them.
func randomDAG(r *rand.Rand, depth int, blocks map[string][]byte) cid.Cid {
	nd := merkledag.NodeWithData(fmt.Append(nil, r.Uint64()))
	for i := range min(depth, 1) * (1 + r.IntN(5)) {
		link := &ipld.Link{Cid: randomDAG(r, r.IntN(depth), blocks), Size: 100 * r.Uint64N(2)}
		_ = nd.AddRawLink(fmt.Sprint(i), link)
	}
	blocks[string(nd.Cid().Hash())] = nd.RawData()
	return nd.Cid()
}

// reach adds the blocks that a recursive pin of a CID can fetch to found.
func reach(t *testing.T, blocks map[string][]byte, k cid.Cid, found map[string]bool) {
	nd, err := readerOf(blocks).Get(t.Context(), k)
	if err != nil {
		return
	}
	found[string(k.Hash())] = true
	for _, l := range nd.Links() {
		reach(t, blocks, l.Cid, found)
	}
}

// withoutSome returns the blocks without a fifth of them, but with the root.
func withoutSome(r *rand.Rand, blocks map[string][]byte, root cid.Cid) map[string][]byte {
	left := maps.Clone(blocks)
	for _, hash := range slices.Sorted(maps.Keys(blocks)) {
		if r.IntN(5) == 0 && hash != string(root.Hash()) {
			delete(left, hash)
		}
	}
	return left
}

func TestManifestCoversADAGWithHoles(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		all := map[string][]byte{}
		root := randomDAG(r, 5, all)
		living := withoutSome(r, all, root)
		quick := withoutSome(r, living, root)

		made := map[string][]byte{}
		c := NewCutter(pinset.Pin{Scale: pinset.MaxScale, Raid: []pinset.Raid{0, 2<<8 | 1}[seed%2]}, func(unit []Part) error {
			for _, p := range unit {
				if !p.IsHole() {
					made[string(p.CID.Hash())] = p.Block
				}
			}
			return nil
		})
		err := c.Rescue(t.Context(), readerOf(quick), readerOf(living), root)
		listed, errFinish := c.Finish()
		if err != nil || errFinish != nil {
			t.Fatalf("seed %d: Rescue: %v; Finish: %v", seed, err, errFinish)
		}

		// The parts keep what a whole pin would keep: now, and when the holes turn up.
		for _, existing := range []map[string][]byte{living, all} {
			maps.Copy(existing, made)
			whole := map[string]bool{}
			inParts := map[string]bool{}
			reach(t, existing, root, whole)
			for _, l := range listed {
				reach(t, existing, l.CID, inParts)
			}
			maps.DeleteFunc(whole, func(hash string, _ bool) bool { return inParts[hash] })
			if len(whole) > 0 {
				t.Fatalf("seed %d: the parts lack %d blocks", seed, len(whole))
			}
		}

		for _, l := range listed {
			if _, exists := living[string(l.CID.Hash())]; l.IsHole() == exists {
				t.Fatalf("seed %d: %+v exists: %v", seed, l, exists)
			}
		}
	}
}

func TestTooManyHolesAreRefused(t *testing.T) {
	nd := new(merkledag.ProtoNode)
	for i := range MaxHoles + 1 {
		_ = nd.AddRawLink("", &ipld.Link{Cid: rawEntry(fmt.Append(nil, i)).CID})
	}
	dag := readerOf(map[string][]byte{string(nd.Cid().Hash()): nd.RawData()})

	c := NewCutter(pinset.Pin{Scale: 1}, func([]Part) error { return nil })
	if err := c.Rescue(t.Context(), dag, dag, nd.Cid()); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("got %v, want a refusal", err)
	}
}
