package remnant_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/pinset"
)

// node has blocks by their hashes.
type node map[string][]byte

func (n node) LocalBlock(_ context.Context, k cid.Cid) ([]byte, error) {
	if data, ok := n[string(k.Hash())]; ok {
		return data, nil
	}
	return nil, pinset.NotFound("no block %s", k)
}

func (n node) LocalLinks(ctx context.Context, k cid.Cid) ([]pinset.Link, uint64, error) {
	data, err := n.LocalBlock(ctx, k)
	if err != nil {
		return nil, 0, err
	}
	links, err := dagwalk.Links(k, data)
	return links, uint64(len(data)), err
}

func (n node) put(blocks ...ipld.Node) {
	for _, b := range blocks {
		n[string(b.Cid().Hash())] = b.RawData()
	}
}

// archive is a folder with 600 small files, a film of two blocks, and a folder with one file.
type archive struct {
	t               *testing.T
	all             node
	root, film, sub *merkledag.ProtoNode
	small, chunks   []ipld.Node
}

func newArchive(t *testing.T) *archive {
	a := &archive{t: t, all: node{}, root: ft.EmptyDirNode(), film: ft.EmptyFileNode(), sub: ft.EmptyDirNode()}
	link := func(from *merkledag.ProtoNode, name string, to ipld.Node) ipld.Node {
		if err := from.AddNodeLink(name, to); err != nil {
			t.Fatal(err)
		}
		a.all.put(to)
		return to
	}

	for i := range 600 {
		a.small = append(a.small, link(a.root, fmt.Sprint(i), merkledag.NewRawNode(fmt.Append(nil, i))))
	}
	for _, text := range []string{"first", "second"} {
		a.chunks = append(a.chunks, link(a.film, "", merkledag.NewRawNode([]byte(text))))
	}
	link(a.sub, "note", merkledag.NewRawNode([]byte("note")))
	link(a.root, "film", a.film)
	link(a.root, "sub", a.sub)
	a.all.put(a.root)
	return a
}

// without returns the remnant of a node that lacks some blocks, and adds its own blocks to a.all.
func (a *archive) without(root cid.Cid, dead ...ipld.Node) remnant.Found {
	n := maps.Clone(a.all)
	for _, b := range dead {
		delete(n, string(b.Cid().Hash()))
	}
	found, err := remnant.Find(a.t.Context(), n, root)
	if err != nil {
		a.t.Fatal(err)
	}
	a.all.put(found.Blocks...)
	return found
}

func TestRemnantCountsAndNamesWhatIsMissing(t *testing.T) {
	a := newArchive(t)
	for _, c := range []struct {
		root cid.Cid
		dead []ipld.Node
		kept string
		gaps []remnant.Gap
	}{
		{a.root.Cid(), a.small[:2], "600 of 602 files", []remnant.Gap{{Path: "0"}, {Path: "1"}}},
		{a.root.Cid(), a.chunks, "601 of 602 files", []remnant.Gap{{Path: "film", HasSome: true}}},
		{a.root.Cid(), []ipld.Node{a.sub}, "601 of at least 602 files", []remnant.Gap{{Path: "sub"}}},
		{a.film.Cid(), a.chunks[:1], "2 of 3 blocks", []remnant.Gap{{HasSome: true}}},
	} {
		found := a.without(c.root, c.dead...)
		gaps, err := remnant.Gaps(t.Context(), a.all.LocalBlock, found.Root, c.root)
		if err != nil || found.Kept.String() != c.kept || !slices.Equal(gaps, c.gaps) {
			t.Errorf("got %s and %v, want %s and %v: %v", found.Kept, gaps, c.kept, c.gaps, err)
		}

		shared, err := remnant.Shared(t.Context(), a.all, found.Root, c.root)
		if err != nil || shared != found.Bytes-found.Size() {
			t.Errorf("%s: %d bytes are shared, want %d: %v", c.kept, shared, found.Bytes-found.Size(), err)
		}
	}
}

func TestSameBlocksGiveTheSameRemnant(t *testing.T) {
	a := newArchive(t)
	first := a.without(a.root.Cid(), a.small[0])
	second := a.without(pinset.V1(a.root.Cid()), a.small[0])
	if first.Root != second.Root || len(first.Blocks) != 3 {
		t.Errorf("got %s with %d blocks, and %s", first.Root, len(first.Blocks), second.Root)
	}
	if _, err := remnant.Find(t.Context(), a.all, a.root.Cid()); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("the remnant of a complete DAG: %v", err)
	}
}

func TestContainsComparesBlocks(t *testing.T) {
	a := newArchive(t)
	remnants := []remnant.Found{
		a.without(a.root.Cid(), a.small[0]),
		a.without(a.root.Cid(), a.small[0], a.chunks[0]),
		a.without(a.root.Cid(), a.small[1], a.sub),
	}
	for i, large := range remnants {
		for j, small := range remnants {
			got, err := remnant.Contains(t.Context(), a.all.LocalBlock, large.Root, small.Root)
			want := i == j || i == 0 && j == 1
			if got != want || err != nil {
				t.Errorf("%d contains %d: %v, %v; want %v", i, j, got, err, want)
			}
		}
	}
}

func TestRemnantWithOtherDataIsInvalid(t *testing.T) {
	a := newArchive(t)
	smuggled, err := remnant.Wrap([]cid.Cid{merkledag.NewRawNode([]byte("other")).Cid()}, []cid.Cid{a.root.Cid()})
	if err != nil {
		t.Fatal(err)
	}

	a.all.put(smuggled.Blocks...)
	for _, k := range []cid.Cid{smuggled.Root, a.sub.Cid()} {
		if _, err := remnant.Gaps(t.Context(), a.all.LocalBlock, k, a.root.Cid()); err == nil || pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("Gaps(%s): error = %v, want KindInvalid", k, err)
		}
	}
}

// With a path for each link, a stranger's folder of 1.2 MB with a long name would take each writer above 2 GB of
// memory.
func TestLongNamesAreNotRepeated(t *testing.T) {
	a := newArchive(t)
	top := ft.EmptyDirNode()
	long := strings.Repeat("n", 500_000)
	if err := top.AddNodeLink(long, a.root); err != nil {
		t.Fatal(err)
	}
	a.all.put(top)
	found := a.without(top.Cid(), a.small[0])

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	gaps, err := remnant.Gaps(t.Context(), a.all.LocalBlock, found.Root, top.Cid())
	runtime.ReadMemStats(&after)
	if err != nil || !slices.Equal(gaps, []remnant.Gap{{Path: long + "/0"}}) {
		t.Errorf("got %d gaps: %v", len(gaps), err)
	}
	if n := after.TotalAlloc - before.TotalAlloc; n > 20<<20 {
		t.Errorf("allocated %d bytes", n)
	}

	// The list of all these paths is refused, but the remnant is not.
	found = a.without(top.Cid(), a.small...)
	if _, err := remnant.Gaps(t.Context(), a.all.LocalBlock, found.Root, top.Cid()); !errors.Is(err, dagblock.ErrTooLarge) {
		t.Errorf("600 long paths: %v", err)
	}
	if _, err := remnant.Check(t.Context(), a.all.LocalBlock, found.Root, top.Cid(), remnant.Figures{}); err != nil {
		t.Error(err)
	}
}

func TestCheckCorrectsFalseFigures(t *testing.T) {
	a := newArchive(t)
	found := a.without(a.root.Cid(), a.small[0])
	truth := remnant.Figures{Bytes: found.Bytes, Kept: found.Kept}
	lies := []remnant.Figures{{}, {Bytes: 1 << 50, Kept: pinset.Kept{Have: 9, Total: 9, Blocks: true}}}
	for _, claim := range append(lies, truth) {
		if got, err := remnant.Check(t.Context(), a.all.LocalBlock, found.Root, a.root.Cid(), claim); err != nil || got != truth {
			t.Errorf("%+v became %+v, want %+v: %v", claim, got, truth, err)
		}
	}

	// Without one of its blocks, the remnant cannot be counted again, like a large one.
	delete(a.all, string(a.small[1].Cid().Hash()))
	if got, err := remnant.Check(t.Context(), a.all.LocalBlock, found.Root, a.root.Cid(), truth); err != nil || got != truth {
		t.Errorf("the truth became %+v: %v", got, err)
	}
	for _, claim := range lies {
		got, err := remnant.Check(t.Context(), a.all.LocalBlock, found.Root, a.root.Cid(), claim)
		isNear := got.Bytes > truth.Bytes/2 && got.Bytes < 2*truth.Bytes
		switch {
		case err != nil:
			t.Errorf("claim %+v: %v", claim, err)
		case !isNear:
			t.Errorf("claim %+v: Bytes = %d, want within a factor of 2 of %d", claim, got.Bytes, truth.Bytes)
		case got.Kept.Have >= got.Kept.Total:
			t.Errorf("claim %+v: Kept.Have = %v, want less than %v", claim, got.Kept.Have, got.Kept.Total)
		case got.Kept.Blocks:
			t.Errorf("claim %+v: Kept.Blocks = true, want false", claim)
		}
	}
}
