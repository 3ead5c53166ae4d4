package allocation

import (
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// naiveTemporaryHolders computes the same as TemporaryHolders, from the full rank order.
func naiveTemporaryHolders(v *View, it Item, away map[peer.ID]bool) []peer.ID {
	pl := v.Allocate(it)
	q := v.query(&it)
	near := 0

	var out []peer.ID
	for at, id := range v.RankedWithReserve(it) {
		if near < q.min && !away[id] && !q.every {
			near++
			if at >= len(pl.Chosen()) {
				out = append(out, id)
			}
		}
	}
	return out
}

func TestTemporaryHoldersAreNextInRankOrder(t *testing.T) {
	some := 0
	cases(t, 150, 8, func(d *dice, members []Member, p Policy, v *View, it Item) {
		away := map[peer.ID]bool{}
		for _, m := range members {
			away[m.ID] = d.chance(50)
		}
		got := v.TemporaryHolders(it, away)
		some += len(got)
		if diff := cmp.Diff(naiveTemporaryHolders(v, it, away), got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("%d members, item %+v: %s", len(members), it, diff)
		}
		if got := v.TemporaryHolders(it, map[peer.ID]bool{}); len(got) > 0 {
			t.Fatalf("nobody is away, and %v stand in", got)
		}
	})
	if some < 200 && !tiertest.Searching() {
		t.Errorf("only %d stand-ins: nothing was tested", some)
	}
}

// A network of 100 members is split 60 to 40 for a day while both sides keep pinning.
// Then it heals. Every peer holds what Allocate assigns to it, and during the split also
// what TemporaryHolders assigns to it.
func TestNetworkPartitionMovesNothing(t *testing.T) {
	d := dice(60)
	members := shuffled(&d, d.plain(100))
	v := NewView(members, Policy{})
	other := NewView(shuffled(&d, members), Policy{})
	away := [2]map[peer.ID]bool{{}, {}} // for each side, the members on the other side
	for i, m := range members {
		side := min(1, i/60)
		away[1-side][m.ID] = true
	}

	var canonical, interim, uncovered int
	for n := range 6000 {
		it := Item{Hash: d.hash(), Replication: pinset.Replication{Min: 2, Max: 3}}
		before := v.Allocate(it)
		samePlaces(t, "the cut", before, other.Allocate(it)) // both sides know the records of all members
		side := n % 2                                        // the side on which the pin is made
		stands := v.TemporaryHolders(it, away[side])
		reachable := len(stands)
		for _, id := range before.Holders {
			if away[side][id] {
				uncovered++
			} else {
				reachable++
			}
		}

		for _, id := range stands {
			if away[side][id] || slices.Contains(before.Holders, id) {
				t.Fatalf("%v stands in on side %d for %v", id, side, before.Holders)
			}
		}

		if reachable < before.Required || len(stands) > 0 && reachable != before.Required {
			t.Fatalf("%d copies on side %d, %d of them interim: want %d", reachable, side, len(stands), before.Required)
		}
		canonical += len(before.Holders)
		interim += len(stands)
		if left := v.TemporaryHolders(it, nil); len(left) > 0 { // after the network has healed
			t.Fatalf("%v go on standing in", left)
		}
	}

	t.Logf("6000 new pins in a cut of 60 to 40: %d copies, %d out of reach of their side, %d interim; 0 moved, all interim ones released",
		canonical, uncovered, interim)
	if interim < 1000 {
		t.Error("too few interim copies: nothing was tested")
	}
}

// Only TemporaryHolders takes a set of offline members, and Without, which forecasts use. Records, items, policies and the
// other methods have no field or parameter for it.
func TestBeingOnlineIsNotAnInput(t *testing.T) {
	fields := func(v any) (out []string) {
		for typ, i := reflect.TypeOf(v), 0; i < typ.NumField(); i++ {
			out = append(out, typ.Field(i).Name)
		}
		return out
	}

	got := [][]string{fields(Member{}), fields(Item{}), fields(Policy{})}
	want := [][]string{
		{"ID", "Cap", "DailyCap", "Domains", "Tags", "Mirror", "Mirrors", "State", "Incarnation", "Replaces", "SharesNode"},
		{"Hash", "Salt", "PlacementKey", "Replication", "Tags", "Include", "By", "Size", "Split", "Raid", "Shard", "Index"},
		{"FillDays", "Replication"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("an input that is none of the function's?\n%s", diff)
	}

	view := reflect.TypeFor[*View]()
	for i := range view.NumMethod() {
		m := view.Method(i)
		for in := 1; in < m.Type.NumIn(); in++ {
			kind := m.Type.In(in)
			isExempt := m.Name == "TemporaryHolders" || m.Name == "Without" || m.Name == "SaltFor" // its result is stored in a new pin, and places nothing by itself
			isAllowed := kind == reflect.TypeFor[Item]() || kind == reflect.TypeFor[peer.ID]() || kind.Kind() == reflect.Int
			if !isExempt && !isAllowed {
				t.Errorf("%s takes a %v", m.Name, kind)
			}
		}
	}
}

func TestNoPinLacksItsMinimumWhileASuitableMemberIsOnline(t *testing.T) {
	cases(t, 150, 16, func(d *dice, members []Member, _ Policy, v *View, it Item) {
		away := map[peer.ID]bool{}
		for _, m := range members {
			away[m.ID] = d.chance(85)
		}
		isAway := func(id peer.ID) bool { return away[id] }

		q := v.query(&it)
		suitable := slices.DeleteFunc(sortedSet(v.ids(slices.Concat(q.include, v.eligible(&q)))), isAway)
		holders := slices.DeleteFunc(sortedSet(slices.Concat(v.Allocate(it).Holders, v.TemporaryHolders(it, away))), isAway)
		if len(holders) < min(q.min, len(suitable)) {
			t.Fatalf("%d copies, although %d suitable members are online: %+v", len(holders), len(suitable), it)
		}
	})
}
