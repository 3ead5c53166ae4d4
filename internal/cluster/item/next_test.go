package item

import (
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

func TestEveryWayHasAllAnswers(t *testing.T) {
	for way := Disk; way < wayCount; way++ {
		for question, answer := range reflect.ValueOf(ways[way]).Fields() {
			if answer.IsZero() {
				t.Errorf("way %d has no answer for %s", way, question.Name)
			}
		}
	}
}

func TestNext(t *testing.T) {
	p := newPeople(t)
	tagged := func(v pinset.Pin) pinset.Pin { v.Tags = []string{"old"}; return v }
	two := versions{}.then(p.ann, tagged, fromDisk(p.ann, "")).then(p.bob)
	asked := pinset.Pin{CID: root(9), Name: "Photos", Tags: []string{"asked"}}

	type outcome struct {
		Number    int
		Tag       string
		Conflicts []int
		IsOfItem  bool
	}
	for name, c := range map[string]struct {
		in     Intent
		root   pinset.Pin
		unused uint64
		want   outcome
	}{
		"an add inherits":                {in: Intent{Way: Disk}, want: outcome{3, "old", nil, true}},
		"its options can win":            {in: Intent{Way: Disk, Options: func(_, asked pinset.Pin) pinset.Pin { return asked }}, want: outcome{3, "asked", nil, true}},
		"the same data is no change":     {in: Intent{Way: Disk}, root: two[1], want: outcome{2, "old", nil, true}},
		"a removed number stays free":    {in: Intent{Way: Edit}, unused: 5, want: outcome{6, "old", nil, true}},
		"what it has not seen stays":     {in: Intent{Way: Disk, IsPartial: true, Heads: two[:1]}, want: outcome{3, "old", []int{1}, true}},
		"a source has its own options":   {in: Intent{Way: Source}, want: outcome{3, "asked", nil, true}},
		"a CID inherits":                 {in: Intent{Way: CID, Base: two[0]}, want: outcome{3, "old", nil, true}},
		"a replacement keeps its number": {in: Intent{Way: Replacement, Base: two[0]}, want: outcome{1, "old", nil, true}},
		"a drop is another item":         {in: Intent{Way: Drop}, want: outcome{1, "asked", nil, false}},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.root.CID.Defined() {
				c.root = asked
			}
			it := Item{Item: two.item(), self: p.self, isMember: p.authority.IsMember, unused: max(c.unused, 2)}
			next := Next(it, c.in, c.root, noon.Add(time.Hour))

			after := two
			if next.Key() != two[1].Key() {
				after = append(versions{next}, two...)
			}
			got := outcome{next.VersionNumber(), next.Tags[0], after.item().Conflicts, next.ItemKey() == it.Key}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
			if !next.BelongsTo(it.Key) {
				t.Error("the item's withdrawals would not apply to it")
			}
			if inherits := ways[c.in.Way].options == inherited; inherits && allocation.PlacementKeyOf(next) != allocation.PlacementKeyOf(baseOf(it, c.in)) {
				t.Error("it has other holders than its base")
			}
		})
	}
}

func TestMergedVersionComesFromTheDiskOfEither(t *testing.T) {
	p := newPeople(t)
	for name, c := range map[string]struct {
		history     versions
		want        pinset.Adders
		wantCarried string
	}{
		"the older one":          {versions{}.then(p.ann, fromDisk(p.ann, "x")).then(p.ann), pinset.AddersOf(p.ann), "x"},
		"the newer one":          {versions{}.then(p.bob).then(p.ann, fromDisk(p.ann, "x")), pinset.AddersOf(p.ann), "x"},
		"both":                   {versions{}.then(p.ann, fromDisk(p.ann, "")).then(p.bob, fromDisk(p.bob, "")), pinset.AddersOf(p.ann, p.bob), ""},
		"both, with other files": {versions{}.then(p.ann, fromDisk(p.ann, "x")).then(p.bob, fromDisk(p.bob, "")), pinset.AddersOf(p.bob), ""},
		"neither":                {versions{}.then(p.ann).then(p.bob), nil, ""},
	} {
		merged := Merged(replacementOf(c.history[0], c.history[1]), c.history[1])
		if by, carried := merged.FromDisk(); !cmp.Equal(by, c.want) || carried != c.wantCarried {
			t.Errorf("%s: FromDisk = %v, %q, want %v, %q", name, by, carried, c.want, c.wantCarried)
		}
		if merged.VersionNumber() != 2 {
			t.Errorf("%s: number = %d, want 2", name, merged.VersionNumber())
		}
	}
}
