package allocation

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/libp2p/go-libp2p/core/peer"
)

func TestExplainAgreesWithAllocate(t *testing.T) {
	cases(t, 120, 5, func(d *dice, members []Member, p Policy, v *View, it Item) {
		var ranked, holders, mirrors []peer.ID
		binding := 0
		seen := map[peer.ID]bool{}
		for _, r := range v.Explain(it) {
			if seen[r.Peer] {
				t.Fatalf("row %+v repeats a member", r)
			}
			if r.Rule == "" {
				t.Fatalf("row %+v has no rule", r)
			}
			if r.Rank > 0 && r.Rank != len(ranked)+1 {
				t.Fatalf("row %+v: Rank = %d, want %d", r, r.Rank, len(ranked)+1)
			}
			seen[r.Peer] = true
			if r.Rank > 0 {
				ranked = append(ranked, r.Peer)
			}

			switch r.Role {
			case Named, Required, Extra:
				holders = append(holders, r.Peer)
			case Mirroring, OffSite:
				mirrors = append(mirrors, r.Peer)
			}

			if r.Role == Required || r.Role == Named && r.Rank <= v.Allocate(it).Required {
				binding++
			}
		}

		if !slices.Equal(ranked, v.Ranked(it)) {
			t.Fatalf("rows in line %v, Ranked %v", ranked, v.Ranked(it))
		}
		pl := v.Allocate(it)
		appended := sortedSet(pl.Holders[len(pl.Chosen()):])
		slices.Sort(mirrors)
		if diff := cmp.Diff([][]peer.ID{pl.Chosen(), appended}, [][]peer.ID{holders, mirrors}, cmpopts.EquateEmpty()); diff != "" || binding != pl.Required {
			t.Fatalf("binding %d, want %d: %s", binding, pl.Required, diff)
		}

		for _, m := range v.Members() {
			if seen[m.ID] == (m.State == Left) {
				t.Fatalf("%s is %v and has a row: %v", m.ID, m.State, seen[m.ID])
			}
		}
	})
}

func TestExplainSaysWhy(t *testing.T) {
	var d dice
	members := d.flat(12)
	for i := range members {
		members[i].Cap = 1 << 20
		members[i].Domains = []string{string(rune('a' + i/2))}
	}

	members[0].State = Draining
	members[1].Mirror = true
	members[2].Cap = 0
	members[1].Cap = 4096
	members[4].Cap = 4096
	members[6].Cap = 1 << 21 // site d has half of the capacity
	members[7].Cap = 1 << 21
	it := Item{Hash: d.hash(), Size: 1 << 30, Include: []peer.ID{members[8].ID}}
	v := NewView(members, Policy{})
	got := map[string]int{}
	for _, r := range v.Explain(it) {
		got[r.Role+": "+r.Rule]++
		isRuleOfSite := r.Rule == whyCertain || r.Rule == whyNotFirst
		if isRuleOfSite && r.Site != "d" && r.Role != Spare {
			t.Errorf("row %+v: want this rule only in site d, or for a spare", r)
		}
	}

	want := map[string]int{
		"named: the user chose this member for the item": 1, "required: " + whyCertain: 1, "spare: " + whyNotFirst: 2, "extra: chosen by rendezvous hashing, which every peer repeats; more capacity means a larger share": 1,
		"spare: gets a copy if a holder leaves": 2, "mirror: mirrors everything": 1, "none: draining": 1, "none: lending no space": 1,
		"none: in the same household or region as a member that the user chose for the item, so it keeps only temporary copies": 1,
		"none: lending less than 8 GiB, the minimum for an item of this size":                                                   1,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("rows by role and rule (-want +got):\n%s", diff)
	}
}
