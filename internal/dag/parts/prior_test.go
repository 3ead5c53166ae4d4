package parts

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

func listingsOf(made []Part) (listed []Listing) {
	for _, p := range made {
		listed = append(listed, p.Listing)
	}
	return listed
}

func TestOnlyChangedStripesAreRead(t *testing.T) {
	parent := pinset.Pin{Scale: 8, Raid: pinset.UsualRaid}
	_, old, oldBlocks := cutTree(t, parent, pinset.Layout{}, func(int) bool { return false })
	root, want, blocks := cutTree(t, parent, pinset.Layout{}, func(n int) bool { return n == 777 })
	maps.Copy(blocks, oldBlocks)
	for _, keep := range []bool{true, false} {
		var reads atomic.Int64
		dag := unixfs.NewReader(1, func(_ context.Context, k cid.Cid) ([]byte, error) {
			reads.Add(1)
			return blocks[string(k.Hash())], nil
		})
		c := NewCutter(parent, func(unit []Part) error {
			entries, err := Loaded(unit[0].Entries)
			if i := slices.IndexFunc(entries, func(e Entry) bool { return !e.Matches(e.Data) }); i >= 0 {
				t.Errorf("the data of %s is wrong", entries[i].CID)
			}
			return err
		})

		block := func(k cid.Cid) ([]byte, error) { return oldBlocks[string(k.Hash())], nil }
		c.Continue(NewPrior(parent.Raid, listingsOf(old), block, func([]Listing) bool { return keep }))
		if err := c.Walk(t.Context(), dag, root); err != nil {
			t.Fatal(err)
		}
		if listed, err := c.Finish(); err != nil || !slices.Equal(listed, listingsOf(want)) {
			t.Errorf("keep %t: the parts differ from those without a Prior: %v", keep, err)
		}
		if n := reads.Load(); (n < 300) != keep {
			t.Errorf("keep %t: %d blocks of 2,000 files were read", keep, n)
		}
	}
}
