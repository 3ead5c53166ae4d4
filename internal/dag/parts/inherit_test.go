package parts

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// archive is a folder that changes, with the blocks and parts of all its versions.
type archive struct {
	*testing.T
	r             *rand.Rand
	files         []*ipld.Link
	blocks        map[string][]byte
	placementKeys map[cid.Cid]pinset.PlacementKey

	// Faults for the next cut:
	lost, unreadable map[cid.Cid]bool // parts
	heldLimit        int
}

func newArchive(t *testing.T, seed uint64) *archive {
	return &archive{T: t, r: rand.New(rand.NewPCG(seed, 0)), blocks: map[string][]byte{}, placementKeys: map[cid.Cid]pinset.PlacementKey{}}
}

func (a *archive) store(nd ipld.Node) *ipld.Link {
	maps.Copy(a.blocks, blocksOf(nd))
	l, err := ipld.MakeLink(nd)
	check(a.T, err)
	return l
}

func (a *archive) parentOf(links ...*ipld.Link) *ipld.Link {
	nd := new(merkledag.ProtoNode)
	for _, l := range links {
		check(a.T, nd.AddRawLink("", l))
	}
	return a.store(nd)
}

// edit removes and inserts files at random, and returns the new root.
func (a *archive) edit(remove, insert int) cid.Cid {
	for range min(remove, len(a.files)) {
		i := a.r.IntN(len(a.files))
		a.files = slices.Delete(a.files, i, i+1)
	}

	for range insert {
		var leaves []*ipld.Link
		for range 1 + a.r.IntN(3) {
			leaves = append(leaves, a.store(merkledag.NodeWithData(fmt.Append(make([]byte, a.r.IntN(8000)), a.r.Uint64()))))
		}
		file := leaves[0]
		if len(leaves) > 1 {
			file = a.parentOf(leaves...)
		}
		file.Size *= a.r.Uint64N(2) // a walk must read the links without a size
		a.files = slices.Insert(a.files, a.r.IntN(len(a.files)+1), file)
	}
	return a.parentOf(a.files...).Cid
}

// feed passes a DAG to a Cutter.
type feed func(c *Cutter, root cid.Cid)

func (a *archive) add(c *Cutter, root cid.Cid) {
	nd, err := readerOf(a.blocks).Get(a.Context(), root)
	check(a.T, err)
	for _, l := range nd.Links() {
		a.add(c, l.Cid)
	}
	check(a.T, c.Add(nd))
}

func (a *archive) walk(c *Cutter, root cid.Cid) {
	check(a.T, c.Walk(a.Context(), readerOf(a.blocks), root))
}

func (a *archive) rescue(c *Cutter, root cid.Cid) {
	living := withoutSome(a.r, a.blocks, root)
	check(a.T, c.Rescue(a.Context(), readerOf(withoutSome(a.r, living, root)), readerOf(living), root))
}

// cut cuts a version, and checks that its parts keep exactly its blocks. last can be nil.
func (a *archive) cut(root cid.Cid, last []Listing, feed feed) (listed []Listing, made []Part) {
	a.Helper()
	c := NewCutter(pinset.Pin{Scale: pinset.MaxScale}, func(unit []Part) error {
		made = append(made, unit...)
		return nil
	})
	if last != nil {
		c.Inherit(a.Context(), Predecessor{Listed: last, Progress: func() {}, Read: func(l Listing) (func() ([]byte, error), bool) {
			if a.unreadable[l.CID] {
				return nil, true
			}
			return func() ([]byte, error) { return a.blocks[string(l.CID.Hash())], nil }, !a.lost[l.CID]
		}})
		c.old.heldLimit = cmp.Or(a.heldLimit, maxHeldBlocks)
	}
	feed(c, root)
	listed, err := c.Finish()
	check(a.T, err)

	want, got := map[string]bool{}, map[string]bool{}
	reach(a.T, a.blocks, root, want)
	for _, p := range made[:len(made)-1] {
		if placementKey, known := a.placementKeys[p.CID]; known && placementKey != p.PlacementKey {
			a.Fatalf("part %s has two places", p.CID)
		}
		a.placementKeys[p.CID] = p.PlacementKey
		if !p.IsHole() {
			a.blocks[string(p.CID.Hash())] = p.Block
			want[string(p.CID.Hash())] = true
		}
	}

	for _, l := range listed[:len(listed)-1] {
		reach(a.T, a.blocks, l.CID, got)
	}
	if !maps.Equal(got, want) {
		a.Fatalf("the parts keep %d blocks, which are not the %d of the version", len(got), len(want))
	}
	return listed, made
}

func TestBlocksStayInTheirPlaces(t *testing.T) {
	a := newArchive(t, 1)
	first, made := a.cut(a.edit(0, 60), nil, a.add)
	last := first
	for version := range 30 {
		before := map[cid.Cid]pinset.PlacementKey{}
		for _, p := range made {
			for _, e := range p.Entries {
				before[e.CID] = p.PlacementKey
			}
		}

		last, made = a.cut(a.edit(6, 6), last, a.add)
		for _, p := range made {
			for _, e := range p.Entries {
				if placementKey, isOld := before[e.CID]; isOld && placementKey != p.PlacementKey || isOld == (e.Data != nil) {
					t.Fatalf("version %d: block %s has moved, or comes with data although it is old", version, e.CID)
				}
			}
		}
	}
	if len(last) > 2*len(first) {
		t.Errorf("%d parts have become %d", len(first), len(last))
	}

	for _, feed := range []feed{a.add, a.walk} {
		if again, _ := a.cut(a.edit(0, 0), last, feed); !slices.Equal(again, last) {
			t.Error("the same data has got other parts")
		}
	}
	if got := last[len(last)-1].CID.String(); got != "bafybeifwnztpdnqof6kdwahatcutz3esakp2xtwc45wcd4c3dgnxssgzg4" {
		t.Errorf("the last manifest is %s", got)
	}
}

// Each version is added, split by its CID, or has holes. Its predecessor is one of the latest three, as
// if members cut at the same time, and some parts of that are lost or cannot be read.
func TestNoVersionLosesABlock(t *testing.T) {
	for seed := range uint64(tiertest.Pick(t, 6, 60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			a := newArchive(t, seed)
			a.edit(0, 30)
			versions := [][]Listing{nil}
			for range 15 {
				last := versions[max(0, len(versions)-1-a.r.IntN(3))]
				a.lost = map[cid.Cid]bool{}
				a.unreadable = map[cid.Cid]bool{}
				a.heldLimit = 20_000 * a.r.IntN(2)
				for _, l := range last {
					a.lost[l.CID] = a.r.IntN(4) == 0
					a.unreadable[l.CID] = a.r.IntN(10) == 0
				}

				way := a.r.IntN(3)
				listed, made := a.cut(a.edit(a.r.IntN(10), a.r.IntN(12)), last, []feed{a.add, a.walk, a.rescue}[way])
				versions = append(versions, listed)
				for _, p := range made {
					if way == 0 || way == 2 && !p.Unread {
						a.expectSources(p)
					}
				}
			}
		})
	}
}

// expectSources checks that each block of a part comes with it, or is in a part that members have.
func (a *archive) expectSources(p Part) {
	inBase := map[string]bool{}
	if p.Base.Defined() && !a.lost[p.Base] {
		reach(a.T, a.blocks, p.Base, inBase)
	}
	for _, e := range p.Entries {
		if !e.Matches(e.Data) && !inBase[string(e.CID.Hash())] {
			a.Fatalf("nobody has block %s", e.CID)
		}
	}
}

func TestLostPartsAreMendedUnderTheirCIDs(t *testing.T) {
	a := newArchive(t, 2)
	last, _ := a.cut(a.edit(0, 30), nil, a.add)
	last, _ = a.cut(a.edit(10, 10), last, a.add)
	a.lost = map[cid.Cid]bool{}
	for _, l := range last {
		a.lost[l.CID] = true
	}

	again, made := a.cut(a.edit(0, 0), last, a.add)
	if !slices.Equal(again, last) {
		t.Error("the same data has got other parts")
	}
	for _, p := range made {
		a.expectSources(p)
	}
}

func TestCutFailsIfAnOldPartIsDamagedMeanwhile(t *testing.T) {
	a := newArchive(t, 4)
	root := a.edit(0, 30)
	last, _ := a.cut(root, nil, a.add)

	c := NewCutter(pinset.Pin{Scale: pinset.MaxScale}, func([]Part) error { return nil })
	c.Inherit(t.Context(), Predecessor{Listed: last, Progress: func() {}, Read: func(l Listing) (func() ([]byte, error), bool) {
		return func() ([]byte, error) { return a.blocks[string(l.CID.Hash())], nil }, true
	}})
	a.blocks[string(last[0].CID.Hash())][20]++ // in the hash of the first link

	err := c.Walk(t.Context(), readerOf(a.blocks), root)
	if err == nil {
		_, err = c.Finish()
	}
	if err == nil {
		t.Error("the cutter has used the damaged block")
	}
}

// A file contains the bytes of a block. The next version links to that block, and hides its children
// behind a false size.
func TestRawBlockDoesNotStandForASubtree(t *testing.T) {
	a := newArchive(t, 3)
	inner := a.parentOf(a.store(merkledag.NodeWithData([]byte("leaf"))))
	file := a.store(merkledag.NewRawNode(a.blocks[string(inner.Cid.Hash())]))
	last, _ := a.cut(a.parentOf(file).Cid, nil, a.add)

	inner.Size = file.Size
	a.cut(a.parentOf(inner).Cid, last, a.walk)
}
