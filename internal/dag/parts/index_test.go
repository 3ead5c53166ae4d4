package parts

import (
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// chooseLeaves puts every tenth leaf of a folder into the index, and returns these.
func chooseLeaves(a *archive, c *Cutter) (chosen []cid.Cid) {
	for i, l := range a.files {
		nd, err := readerOf(a.blocks).Get(a.Context(), l.Cid)
		check(a.T, err)
		if i%10 == 0 && len(nd.Links()) == 0 {
			check(a.T, c.AddToIndex(a.Context(), nd))
			chosen = append(chosen, Raw(l.Cid))
		}
	}
	return chosen
}

func wantInIndex(t *testing.T, made []Part, chosen []cid.Cid) {
	for _, k := range chosen {
		has := func(p Part) bool {
			return p.Index && slices.ContainsFunc(p.Entries, func(e Entry) bool { return e.CID == k })
		}
		if !slices.ContainsFunc(made, has) {
			t.Errorf("the index lacks %s", k)
		}
	}
}

func TestMovingBlocksToTheIndexSendsNoOtherData(t *testing.T) {
	a := newArchive(t, 1)
	root := a.edit(0, 300)
	last, _ := a.cut(root, nil, a.add)

	var chosen []cid.Cid
	_, made := a.cut(root, last, func(c *Cutter, root cid.Cid) {
		chosen = chooseLeaves(a, c)
		a.add(c, root)
	})
	wantInIndex(t, made, chosen)
	for _, p := range made {
		if !p.Index && slices.ContainsFunc(p.Entries, func(e Entry) bool { return e.Data != nil }) {
			t.Errorf("the data part %s has data to send", p.CID)
		}
	}
}

func TestMovingBlocksToTheIndexKeepsAllStripes(t *testing.T) {
	a := newArchive(t, 2)
	root := a.edit(0, 300)
	parent := pinset.Pin{Scale: pinset.MaxScale, Raid: pinset.UsualRaid}

	var made []Part
	emit := func(unit []Part) error {
		for _, p := range unit {
			a.blocks[string(p.CID.Hash())] = p.Block
		}
		made = append(made, unit...)
		return nil
	}
	first := NewCutter(parent, emit)
	a.add(first, root)
	last, err := first.Finish()
	check(t, err)

	made = nil
	c := NewCutter(parent, emit)
	block := func(k cid.Cid) ([]byte, error) { return a.blocks[string(k.Hash())], nil }
	c.Continue(NewPrior(parent.Raid, last, block, func([]Listing) bool { return true }))
	chosen := chooseLeaves(a, c)
	a.add(c, root)
	_, err = c.Finish()
	check(t, err)

	wantInIndex(t, made, chosen)
	if i := slices.IndexFunc(made, func(p Part) bool { return !p.Index }); i >= 0 {
		t.Errorf("the shard %s is new", made[i].CID)
	}
}
