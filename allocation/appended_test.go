package allocation

import (
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// following returns the members with random lists of members to mirror. The lists can
// contain the member itself and unknown peers.
func (d *dice) following(members []Member) []Member {
	out := slices.Clone(members)
	for i := range out {
		if !d.chance(30) {
			continue
		}
		for range 1 + d.below(3) {
			of := members[d.below(len(members))].ID
			if d.chance(10) {
				of = "nobody"
			}
			out[i].Mirrors = append(out[i].Mirrors, of)
		}
	}
	return out
}

func TestMirrorTakesNoCopyFromAnybody(t *testing.T) {
	cases(t, 200, 6, func(d *dice, members []Member, p Policy, v *View, it Item) {
		it.By = pinset.AddersOf(members[d.below(len(members))].ID)
		if d.chance(20) {
			it.Raid = pinset.UsualRaid
			it.Shard = uint8(1 + d.below(6))
		}

		more := d.following(normalised(members))
		more[d.below(len(more))].Mirror = true
		with := NewView(more, p)
		before, after := v.Allocate(it), with.Allocate(it)

		if !slices.Equal(before.Chosen(), after.Chosen()) || before.Required != after.Required || before.Short != after.Short {
			t.Fatalf("mirrors have changed the draw from %+v to %+v", before, after)
		}
		for _, m := range members {
			holds := slices.Contains(after.Holders, m.ID)
			if slices.Contains(before.Holders, m.ID) && !holds || with.Holds(m.ID, it) != holds {
				t.Fatalf("%s: the holders were %v, and are %v", m.ID, before.Holders, after.Holders)
			}
		}
	})
}

func TestMutualMirrorsBothHoldEverything(t *testing.T) {
	var d dice
	v := NewView([]Member{{ID: "ann", Cap: 1000, Mirrors: []peer.ID{"ben"}}, {ID: "ben", Cap: 1000, Mirrors: []peer.ID{"ann"}}}, Policy{})
	for copies := 1; copies <= 2; copies++ {
		pl := v.Allocate(Item{Hash: d.hash(), Replication: pinset.Replication{Min: copies, Max: copies}})
		if len(pl.Holders) != 2 || pl.Required != copies || pl.Short != 0 {
			t.Errorf("%d copies: %+v", copies, pl)
		}
	}
}

func TestMirrorHoldsWhatTheOtherHoldsOrHasAdded(t *testing.T) {
	alice := Member{ID: "alice", Cap: 1000}
	laptop := Member{ID: "laptop", Cap: 1000, Replaces: "alice"}
	for name, tc := range map[string]struct {
		member        Member
		holder, adder peer.ID
		want          bool
	}{
		"she holds it":                 {alice, "alice", "nas", true},
		"she has added it":             {alice, "nas", "alice", true},
		"it is not hers":               {alice, "nas", "nas", false},
		"she is gone":                  {Member{ID: "bob"}, "nas", "alice", true},
		"her replacement holds it":     {laptop, "laptop", "nas", true},
		"her replacement has added it": {laptop, "nas", "laptop", true},
	} {
		v := NewView([]Member{
			tc.member, {ID: "nas", Cap: 1 << 20},
			{ID: "mirror", Cap: 1, Mirrors: []peer.ID{"alice"}}, {ID: "echo", Cap: 1, Mirrors: []peer.ID{"mirror"}},
		}, Policy{Replication: pinset.Replication{Min: 1, Max: 1}})

		it := Item{PlacementKey: 1, Size: 10 << 30, Include: []peer.ID{tc.holder}, By: pinset.AddersOf(tc.adder)}
		if v.Holds("mirror", it) != tc.want || v.Holds("echo", it) != tc.want || v.InPinsetOf("alice")(it) != tc.want {
			t.Errorf("%s: the holders are %q", name, v.Allocate(it).Holders)
		}
	}
}

func TestOffSiteCopy(t *testing.T) {
	home := []string{"", "one"}
	region := []string{"fr", ""}
	for name, tc := range map[string]struct {
		large []string // domains of the three large members
		item  Item
		want  bool
	}{
		"the holders share a household": {home, Item{}, true},
		"the size class is ignored":     {home, Item{Size: 10 << 30}, true},
		"they share only a region":      {region, Item{}, false},
		"they have no household":        {nil, Item{}, false},
		"the user has named them all":   {home, Item{Include: []peer.ID{"a", "b"}}, false},
		"one copy is wanted":            {home, Item{Replication: pinset.Replication{Min: 1, Max: 1}}, false},
		"a shard":                       {home, Item{Raid: pinset.UsualRaid, Shard: 1}, false},
	} {
		members := []Member{{ID: "small", Cap: 1}}
		for _, id := range []peer.ID{"a", "b", "c"} {
			members = append(members, Member{ID: id, Cap: 2 << 20, Domains: tc.large})
		}
		v := NewView(members, Policy{Replication: pinset.Replication{Min: 2, Max: 2}})

		tc.item.PlacementKey = 1
		pl := v.Allocate(tc.item)
		if isAppended := pl.Appended == 1; isAppended != tc.want {
			t.Errorf("%s: Appended = %d; want one appended holder: %v", name, pl.Appended, tc.want)
			continue
		}
		if tc.want && pl.Holders[2] != "small" {
			t.Errorf("%s: Holders = %q, want the small member third", name, pl.Holders)
		}
		if tc.want && pl.Required != 2 {
			t.Errorf("%s: Required = %d, want 2", name, pl.Required)
		}
	}
}

func TestHouseholdWithoutARegionGetsOneCopy(t *testing.T) {
	var d dice
	home := []string{"", "one"}
	v := NewView([]Member{
		{ID: "a", Cap: 1000, Domains: home}, {ID: "b", Cap: 1000, Domains: home},
		{ID: "c", Cap: 1000, Domains: []string{"one", ""}}, {ID: "d", Cap: 1000},
	}, Policy{})

	for range 100 {
		if it := (Item{Hash: d.hash()}); v.Holds("a", it) == v.Holds("b", it) {
			t.Fatalf("the holders are %q", v.Allocate(it).Holders)
		}
	}
}

// An item of 1 GiB is drawn among members with 8 GiB. Without that limit, the other one would often come first.
func TestMemberJustTooSmallForTheDrawGetsTheOffSiteCopy(t *testing.T) {
	var d dice
	home := []string{"", "one"}
	v := NewView([]Member{{ID: "a", Cap: 8192, Domains: home}, {ID: "b", Cap: 8192, Domains: home}, {ID: "other", Cap: 8191}}, Policy{})

	for range 20 {
		it := Item{Hash: d.hash(), Size: 1 << 30}
		if got := v.Allocate(it); len(got.Holders) != 3 || got.Appended != 1 {
			t.Fatalf("placement = %+v, want 3 holders, of which 1 is appended", got)
		}
		if got := v.Explain(it)[2].Role; got != OffSite {
			t.Fatalf("role of the last member = %s, want %s", got, OffSite)
		}
	}
}

func TestDrawAvoidsTheRegionOfANamedMemberWithoutAHousehold(t *testing.T) {
	v := NewView([]Member{
		{ID: "named", Cap: 1000, Domains: []string{"fr", ""}},
		{ID: "near", Cap: 1 << 20, Domains: []string{"fr", "one"}},
		{ID: "far", Cap: 1},
	}, Policy{Replication: pinset.Replication{Min: 2, Max: 2}})

	got := v.Allocate(Item{PlacementKey: 1, Include: []peer.ID{"named"}}).Holders
	if want := []peer.ID{"named", "far"}; !slices.Equal(got, want) {
		t.Errorf("holders = %q, want %q", got, want)
	}
}

func TestWhoSharesAHousehold(t *testing.T) {
	v := viewInHomes(3, 2)
	for other, want := range map[peer.ID]bool{"0/2": true, "1/1": false, "stranger": false} {
		if got := v.SameHousehold("0/0", other); got != want {
			t.Errorf("%s: SameHousehold = %t, want %t", string(other), got, want)
		}
	}
	if v.Without("0/2").HasSharedHousehold() {
		t.Error("HasSharedHousehold is true, although each member has its own")
	}
}

func TestWhoMirrorsAPin(t *testing.T) {
	v := NewView([]Member{
		{ID: "all", Mirror: true},
		{ID: "of ann", Mirrors: []peer.ID{"ann"}},
		{ID: "of ben", Mirrors: []peer.ID{"ben"}},
		{ID: "ann", Cap: 1000},
	}, Policy{})
	for id, want := range map[peer.ID]bool{"all": true, "of ann": true, "of ben": false, "ann": false} {
		if got := v.Mirrors(id, Item{PlacementKey: 1}); got != want {
			t.Errorf("%s: Mirrors = %t, want %t", string(id), got, want)
		}
	}
}
