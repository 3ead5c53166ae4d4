package parts

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// cutTree imports 40 folders of 50 files, of which some are edited, and cuts them as `add` does.
func cutTree(t testing.TB, parent pinset.Pin, layout pinset.Layout, edited func(n int) bool) (root cid.Cid, made []Part, blocks map[string][]byte) {
	folders := map[string]files.Node{}
	blocks = map[string][]byte{}
	for d := range 40 {
		folder := map[string]files.Node{}
		for n := 50 * d; n < 50*(d+1); n++ {
			data := make([]byte, 8<<10)
			seed := [32]byte{byte(n), byte(n >> 8)}
			if edited(n) {
				seed[2] = 1
			}
			_, _ = rand.NewChaCha8(seed).Read(data)
			folder[fmt.Sprint(n)] = files.NewBytesFile(data)
		}
		folders[fmt.Sprint(d)] = files.NewMapDirectory(folder)
	}

	c := NewCutter(parent, func(unit []Part) error { made = append(made, unit...); return nil })
	im, _ := unixfs.NewImporter(pinset.AddOptions{Layout: layout}, func(pinset.Added) error { return nil })
	added, err := im.Import(t.Context(), unixfs.NewSink(c.Add), "tree", files.NewMapDirectory(folders))
	if err == nil {
		_, err = c.Finish()
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range made {
		blocks[string(p.CID.Hash())] = p.Block
		for _, e := range p.Entries {
			blocks[string(e.CID.Hash())] = e.Data
		}
	}
	return added.CID, made, blocks
}

func readerOf(blocks map[string][]byte) ipld.DAGService {
	return unixfs.NewReader(1, func(_ context.Context, k cid.Cid) ([]byte, error) {
		if data, ok := blocks[string(k.Hash())]; ok {
			return data, nil
		}
		return nil, pinset.NotFound("no part has %s", k)
	})
}

func TestPartsContainTheDAGAndTheManifestListsThem(t *testing.T) {
	root, made, blocks := cutTree(t, pinset.Pin{Scale: 8}, pinset.Layout{}, func(int) bool { return false })

	// With a code, the walk reads every block.
	walker := NewCutter(pinset.Pin{Scale: 8, Raid: 4<<8 | 2}, func([]Part) error { return nil })
	if err := walker.Walk(t.Context(), readerOf(blocks), root); err != nil {
		t.Error(err)
	}

	parent := pinset.Pin{Manifest: made[len(made)-1].CID.String(), Parts: uint32(len(made))}
	listed, err := ReadManifest(t.Context(), readerOf(blocks), parent)
	if err != nil || !slices.EqualFunc(listed, made, func(l Listing, p Part) bool { return l == p.Listing }) {
		t.Errorf("the manifest lists %d of %d parts: %v", len(listed), len(made), err)
	}

	for _, l := range listed {
		if got := ListingOf(l.Pin(parent)); got != l {
			t.Errorf("the pin of the part %+v describes it as %+v", l, got)
		}
	}

	parent.Parts--
	if _, err := ReadManifest(t.Context(), readerOf(blocks), parent); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("with a wrong number of parts: %v", err)
	}
}

// fetchedPercent returns how much of a tree the holders fetch after 1 % of its files have changed.
func fetchedPercent(t testing.TB, raid pinset.Raid, layout pinset.Layout) float64 {
	parent := pinset.Pin{Scale: 8, Raid: raid, Replication: pinset.Replication{Min: 2, Max: 2}}
	var members []allocation.Member
	for i := range 10 {
		members = append(members, allocation.Member{ID: peer.ID(fmt.Sprint(i)), Cap: 1000})
	}

	view := allocation.NewView(members, allocation.Policy{})
	held := map[string]bool{}
	fetch := func(made []Part) (bytes uint64) {
		for _, p := range made {
			placed := view.Allocate(allocation.ItemOf(p.Pin(parent), 0))
			for _, id := range placed.Holders[:placed.Required] { // without the extra copies of the index
				for _, e := range p.Entries {
					if key := string(id) + e.CID.KeyString(); !held[key] {
						held[key] = true
						bytes += e.Size
					}
				}
			}
		}
		return bytes
	}

	_, first, _ := cutTree(t, parent, layout, func(int) bool { return false })
	_, second, _ := cutTree(t, parent, layout, func(n int) bool { return n%100 == 7 })
	all := fetch(first)
	return 100 * float64(fetch(second)) / float64(all)
}

func TestNewVersionMovesLittleData(t *testing.T) {
	if share := fetchedPercent(t, 0, pinset.Layout{}); share > 5 {
		t.Errorf("after 1 %% of scattered edits, each copy fetches %.1f %%", share)
	}
}

func BenchmarkNewVersion(b *testing.B) {
	b.ReportMetric(fetchedPercent(b, 0, pinset.Layout{}), "%-plain")
	b.ReportMetric(fetchedPercent(b, 0, pinset.Layout{DirectoryLinks: 10}), "%-sharded")
	b.ReportMetric(fetchedPercent(b, pinset.UsualRaid, pinset.Layout{}), "%-coded")
}

func TestOnlyBlocksThatWereReadGetRawCIDs(t *testing.T) {
	for _, raid := range []pinset.Raid{0, 2<<8 | 1} {
		leaf := merkledag.NodeWithData([]byte("leaf"))
		liar := new(merkledag.ProtoNode)
		root := new(merkledag.ProtoNode)
		_ = liar.AddNodeLink("", leaf)
		_ = root.AddRawLink("a", &ipld.Link{Cid: leaf.Cid()})
		_ = root.AddRawLink("b", &ipld.Link{Cid: liar.Cid(), Size: uint64(len(liar.RawData()))})

		linked := map[cid.Cid]bool{}
		c := NewCutter(pinset.Pin{Scale: 1, Raid: raid}, func(unit []Part) error {
			for _, p := range unit {
				for _, e := range p.Entries {
					linked[e.CID] = true
				}
			}
			return nil
		})
		check(t, c.Walk(t.Context(), readerOf(blocksOf(leaf, liar, root)), root.Cid()))
		_, err := c.Finish()
		check(t, err)

		if !linked[Raw(leaf.Cid())] || linked[liar.Cid()] != (raid == 0) {
			t.Errorf("with the code %s, the parts link to %v", raid, linked)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func blocksOf(nodes ...ipld.Node) map[string][]byte {
	blocks := map[string][]byte{}
	for _, nd := range nodes {
		blocks[string(nd.Cid().Hash())] = nd.RawData()
	}
	return blocks
}

func TestNewPartChangesOnePageOfTheManifest(t *testing.T) {
	listed := make([]Listing, 5000)
	for i := range listed {
		listed[i] = Listing{CID: rawEntry(fmt.Append(nil, i)).CID, Size: 1, PlacementKey: 1}
	}
	before, err := newManifest(listed[1:])
	check(t, err)
	after, err := newManifest(listed)
	check(t, err)

	isSame := func(a, b Entry) bool { return a.CID == b.CID }
	if len(after.Entries) < 10 || !slices.EqualFunc(before.Entries[1:], after.Entries[1:], isSame) {
		t.Errorf("more than the first of %d pages has changed", len(after.Entries))
	}

	// Readers refuse a manifest whose pages end elsewhere.
	if got := after.CID.String(); got != "bafybeigz2xv66b5nnvzqw4kstxici4n56vemqb6jujz6zuagyk4dcgmjd4" {
		t.Errorf("the manifest is %s", got)
	}
}
