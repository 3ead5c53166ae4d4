package allocation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func viewInHomes(members, homes int) *View {
	var list []Member
	for i := range members {
		list = append(list, Member{ID: peer.ID(fmt.Sprint(i%homes, "/", i)), Cap: 1000, Domains: []string{fmt.Sprint(i % homes)}})
	}
	return NewView(list, Policy{})
}

func shardItem(stripe, shard int) Item {
	return Item{PlacementKey: placementKeyFor(fmt.Sprint(stripe)), Raid: pinset.UsualRaid, Shard: uint8(shard + 1), Replication: pinset.Replication{Min: 1, Max: 1}}
}

func stripeHolders(v *View, stripe int) (out []peer.ID) {
	for shard := range 6 {
		out = append(out, v.Allocate(shardItem(stripe, shard)).Holders...)
	}
	return out
}

func TestShardsAreAsFarApartAsPossible(t *testing.T) {
	for _, c := range []struct{ members, homes, perMember, perHome int }{{6, 6, 1, 1}, {12, 7, 1, 1}, {9, 3, 1, 2}, {4, 4, 2, 2}, {1, 1, 6, 6}} {
		v := viewInHomes(c.members, c.homes)
		for stripe := range 100 {
			onMember := map[peer.ID]int{}
			inHome := map[byte]int{}
			holders := stripeHolders(v, stripe)
			for shard, id := range holders {
				onMember[id]++
				inHome[id[0]]++
				it := shardItem(stripe, shard)
				switch {
				case len(holders) != 6:
					t.Fatalf("%+v: stripe %d is on %q, want 6 holders", c, stripe, holders)
				case onMember[id] > c.perMember:
					t.Fatalf("%+v: stripe %d is on %q, want at most %d shards on a member", c, stripe, holders, c.perMember)
				case inHome[id[0]] > c.perHome:
					t.Fatalf("%+v: stripe %d is on %q, want at most %d shards in a home", c, stripe, holders, c.perHome)
				case v.Ranked(it)[0] != id:
					t.Fatalf("%+v: stripe %d, shard %d: Ranked = %q, want %q first", c, stripe, shard, v.Ranked(it), id)
				case v.Explain(it)[0].Role != Required:
					t.Fatalf("%+v: stripe %d, shard %d: first role = %s, want %s", c, stripe, shard, v.Explain(it)[0].Role, Required)
				}
				for _, m := range v.Members() {
					if v.Holds(m.ID, it) != (m.ID == id) {
						t.Fatalf("%+v: Holds and Allocate disagree", c)
					}
				}
			}
		}
	}
}

func TestFewShardsMoveWhenAMemberLeaves(t *testing.T) {
	before := viewInHomes(10, 10)
	after := before.Without("0/0")
	moved := 0
	lost := 0
	for stripe := range 500 {
		was, is := stripeHolders(before, stripe), stripeHolders(after, stripe)
		for shard := range was {
			if was[shard] != is[shard] {
				moved++
			}
		}
		if slices.Contains(was, "0/0") {
			lost++
		}
	}

	if lost < 250 || lost > 350 || moved > lost*3/2 {
		t.Errorf("the member had %d of 3000 shards, and %d move", lost, moved)
	}
}

func TestTemporaryHoldersOfShardsHaveNoOtherShard(t *testing.T) {
	for members, want := range map[int]int{6: 0, 7: 1, 8: 2} {
		v := viewInHomes(members, members)
		for stripe := range 50 {
			all := stripeHolders(v, stripe)
			away := map[peer.ID]bool{all[0]: true, all[2]: true}
			for shard := range 6 {
				all = append(all, v.TemporaryHolders(shardItem(stripe, shard), away)...)
			}
			slices.Sort(all)
			if len(all) != 6+want || len(slices.Compact(all)) != 6+want {
				t.Fatalf("%d members: stripe %d is on %q", members, stripe, all)
			}
		}
	}
}

func TestCodeNeedsEnoughMembersAndHomes(t *testing.T) {
	for want, v := range map[string]*View{
		"<nil>": viewInHomes(8, 6),
		"needs 6 members, but the cluster has only 5":             viewInHomes(5, 5),
		"6 different households, but the 9 members are in only 3": viewInHomes(9, 3),
	} {
		if got := fmt.Sprint(v.CheckCode(Item{Split: true, Raid: pinset.UsualRaid})); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestIndexIsOnEveryMemberThatCanGetAPart(t *testing.T) {
	v := viewInHomes(9, 3)
	two := pinset.Replication{Min: 2, Max: 2}
	for name, c := range map[string]struct {
		item    Item
		holders int
	}{
		"two copies":         {Item{Replication: two}, 9},
		"the policy's":       {Item{}, 9},
		"one named member":   {Item{Replication: two, Include: []peer.ID{"0/0"}}, 9},
		"only named members": {Item{Replication: two, Include: []peer.ID{"0/0", "1/1"}}, 2},
		"a tag of nobody":    {Item{Replication: two, Tags: []string{"ssd"}}, 0},
	} {
		part := c.item
		part.PlacementKey = placementKeyFor(name)
		index := part
		index.Index = true
		got, want := v.Allocate(index), v.Allocate(part)
		if len(got.Holders) != c.holders || got.Required != want.Required || got.Short != want.Short {
			t.Errorf("%s: the index gets %+v, want %d holders and the minimum of %+v", name, got, c.holders, want)
		}

		for _, m := range v.Members() {
			if v.Holds(m.ID, index) != slices.Contains(got.Holders, m.ID) {
				t.Errorf("%s: Holds and Allocate disagree about %q", name, m.ID)
			}
		}
	}
}

// All members and versions must agree on the holder of each shard. With equal weights, the best
// pair of a shard and a member is that with the highest draw.
func TestShardsGoToTheBestFreePairs(t *testing.T) {
	v := viewInHomes(8, 8)
	for stripe := range 10 {
		placementKey := uint64(shardItem(stripe, 0).PlacementKey)
		want := make([]peer.ID, 6)
		for range want {
			var best float64
			var bestShard int
			var bestMember peer.ID
			for shard, holder := range want {
				for _, m := range v.members {
					x := draw(placementKey+uint64(shard)*0x9e3779b97f4a7c15, key(memberDomain, m.ID))
					isFree := holder == "" && !slices.Contains(want, m.ID)
					if isFree && x > best {
						best = x
						bestShard = shard
						bestMember = m.ID
					}
				}
			}
			want[bestShard] = bestMember
		}

		if got := stripeHolders(v, stripe); !slices.Equal(got, want) {
			t.Errorf("stripe %d: holders = %q, want %q", stripe, got, want)
		}
	}
}

func TestSixMembersAreEnoughForFourPlusTwo(t *testing.T) {
	v := viewInHomes(6, 6)
	it := Item{Split: true, Raid: pinset.UsualRaid}
	if err := v.CheckCode(it); err != nil {
		t.Error(err)
	}
	if got := v.UsableCoded(it); got != 4000 {
		t.Errorf("UsableCoded = %d MiB, want 4000 of 6000", got)
	}
}

// Only its parts can make a split pin safe.
func TestSplitPinLacksAllItsCopies(t *testing.T) {
	v := viewInHomes(6, 6)
	for raid, want := range map[pinset.Raid]pinset.Replication{0: {Min: 2, Max: 3}, pinset.UsualRaid: {Min: 3, Max: 3}} {
		it := Item{PlacementKey: 1, Split: true, Raid: raid}
		if got := v.CopiesOf(it); got != want {
			t.Errorf("code %q: CopiesOf = %s, want %s", raid, got, want)
		}
		if got := v.Allocate(it).Short; got != want.Min {
			t.Errorf("code %q: Short = %d, want %d", raid, got, want.Min)
		}

		ranked := v.Ranked(it)
		if got := v.TemporaryHolders(it, map[peer.ID]bool{ranked[0]: true, ranked[1]: true}); got != nil {
			t.Errorf("code %q: temporary holders = %q, want none", raid, got)
		}
	}
}

// placementKeyFor returns a placement key that depends only on a text.
func placementKeyFor(text string) pinset.PlacementKey {
	return pinset.PlacementKey(max(1, key("pinfold place ", []byte(text))))
}
