package dagwalk

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

type block struct {
	links []pinset.Link
	size  uint64
}

// graph contains blocks without data.
type graph struct {
	blocks map[cid.Cid]block
	read   atomic.Uint64 // bytes
}

func newGraph() *graph { return &graph{blocks: map[cid.Cid]block{}} }

// put adds a block, and returns a link to it with the true size.
func (g *graph) put(content string, size uint64, links ...pinset.Link) pinset.Link {
	text := []byte(content)
	total := size
	for _, l := range links {
		text = append(text, l.CID.Bytes()...)
		total += l.Size
	}
	hash, _ := multihash.Sum(text, multihash.SHA2_256, -1) // never fails
	k := cid.NewCidV0(hash)
	g.blocks[k] = block{links, size}
	return pinset.Link{CID: k, Size: total}
}

func (g *graph) links(_ context.Context, k cid.Cid) ([]pinset.Link, uint64, error) {
	b, ok := g.blocks[k]
	if !ok {
		return nil, 0, pinset.NotFound("no block %s", k)
	}
	g.read.Add(b.size)
	return b.links, b.size, nil
}

func (g *graph) below(k cid.Cid, found map[cid.Cid]bool) map[cid.Cid]bool {
	if !found[k] {
		found[k] = true
		for _, l := range g.blocks[k].links {
			g.below(l.CID, found)
		}
	}
	return found
}

// randomPair returns two DAGs that share blocks. declare gives the size in a link.
func randomPair(r *rand.Rand, declare func(size uint64) uint64) (g *graph, root, base cid.Cid) {
	g = newGraph()
	var all []pinset.Link
	for i := range 4 + r.IntN(30) {
		var links []pinset.Link
		for range r.IntN(min(i+1, 5)) {
			l := all[r.IntN(i)]
			l.Size = declare(l.Size)
			links = append(links, l)
		}
		l := g.put(fmt.Sprint(i), 1+r.Uint64N(400_000), links...)
		l.Name = [...]string{"", "name"}[r.IntN(2)]
		all = append(all, l)
	}
	return g, all[len(all)-1-r.IntN(3)].CID, all[len(all)-1-r.IntN(3)].CID
}

func TestAddedIsNeverTooLow(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for name, declare := range map[string]func(uint64) uint64{
		"true sizes":    func(size uint64) uint64 { return size },
		"missing sizes": func(uint64) uint64 { return 0 },
		"false sizes":   func(uint64) uint64 { return r.Uint64() >> r.IntN(65) },
	} {
		for i := range tiertest.Pick(t, 1000, 10_000) {
			g, root, base := randomPair(r, declare)
			all := g.below(root, map[cid.Cid]bool{})
			old := g.below(base, map[cid.Cid]bool{})
			var least, most uint64
			var newBlock cid.Cid
			for k := range maps.Keys(all) {
				most += g.blocks[k].size
				if !old[k] {
					least += g.blocks[k].size
					newBlock = k
				}
			}

			if got, err := Added(t.Context(), root, base, g.links); err != nil || got < least || got > most {
				t.Fatalf("%s, DAG %d: %d bytes, %v; want %d to %d", name, i, got, err, least, most)
			}
			delete(g.blocks, newBlock)
			if _, err := Added(t.Context(), root, base, g.links); newBlock.Defined() && pinset.KindOf(err) != pinset.KindNotFound {
				t.Fatalf("%s, DAG %d: a missing block gives %v", name, i, err)
			}
		}
	}
}

func TestAddedReadsLittleOfALargeBase(t *testing.T) {
	const leaf = 256 << 10
	g := newGraph()
	named := func(l pinset.Link) pinset.Link {
		l.Name = "name"
		return l
	}
	photo := func(name string, last uint64, more ...string) pinset.Link {
		var leaves []pinset.Link
		for i := range 11 {
			leaves = append(leaves, g.put(fmt.Sprint(name, "/", i), leaf))
		}
		return named(g.put(fmt.Sprint(more), 600, append(leaves, g.put(fmt.Sprint(name, "/", last), last))...))
	}

	album := func(name string, first pinset.Link) pinset.Link {
		photos := []pinset.Link{first}
		for i := range 99 {
			photos = append(photos, photo(fmt.Sprint(name, "-", i), 1000))
		}
		return named(g.put("", 5000, photos...))
	}

	a := album("a", photo("1", 1000))
	b := album("b", photo("2", 1000))
	c := album("c", photo("3", 1000))
	base := g.put("", 200, a, b, c)
	for _, tc := range []struct {
		name string
		root pinset.Link
		want uint64
	}{
		{"a photo grows", g.put("", 200, album("a", photo("1", 1100)), b, c), 200 + 5000 + 600 + 1100},
		{"a photo shrinks", g.put("", 200, album("a", photo("1", 900)), b, c), 200 + 5000 + 600 + 900},
		{"a photo has another date", g.put("", 200, album("a", photo("1", 1000, "date")), b, c), 200 + 5000 + 600},
		{"albums move", g.put("", 200, named(g.put("", 100, a, b)), c), 200 + 100},
		{"an album goes, and a photo grows", g.put("", 200, album("a", photo("1", 1100)), c), 200 + 5000 + 600 + 1100},
	} {
		g.read.Store(0)
		got, err := Added(t.Context(), tc.root.CID, base.CID, g.links)
		if err != nil || got != tc.want || g.read.Load() > leaf {
			t.Errorf("%s: %d bytes, %v, after reading %d; want %d", tc.name, got, err, g.read.Load(), tc.want)
		}
	}
}
