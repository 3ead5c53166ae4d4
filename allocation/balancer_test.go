package allocation

import (
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// twenty returns twenty members with capacities in the proportion 1:2:4:8.
func twenty(d *dice) []Member {
	members := d.flat(20)
	for i := range members {
		members[i].Cap = 1 << 20 << (i % 4)
	}
	return members
}

// placed returns items that the given number of peers have pinned in turn under a view.
func placed(d *dice, v *View, authors, items, copies int) []Item {
	choices := make([]Balancer, authors)
	out := make([]Item, items)
	for i := range out {
		it := Item{Hash: d.hash(), Replication: pinset.Replication{Min: copies, Max: copies}}
		it.Salt = choices[d.below(authors)].ChooseSalt(v, it)
		out[i] = it
	}
	return out
}

// unevenness returns the largest relative difference between a member's number of items
// and its share.
func unevenness(v *View, items []Item, copies int) (worst float64) {
	count := make(map[string]float64)
	for _, it := range items {
		for _, id := range v.Allocate(it).Holders {
			count[string(id)]++
		}
	}
	for id, share := range chances(v, copies) {
		want := share * float64(len(items))
		worst = max(worst, math.Abs(count[string(id)]-want)/want)
	}
	return worst
}

// The smallest of twenty members have 400 of 30,000 copies. With random placement alone,
// the worst member is 5 to 12 % away from its share. With a Balancer
// it is at most 5 %, also when many peers pin and when a member has joined since.
func TestChoicesFillTwentyPeersEvenly(t *testing.T) {
	tiertest.Second(t, "allocates very many pins")
	const copies, within = 3, 0.05
	for _, authors := range []int{1, 5, 20} {
		for seed := range amount(t, 1, 3, 100) {
			d := dice(seed)
			members := twenty(&d)
			v := NewView(members, Policy{})
			items := placed(&d, v, authors, 10_000, copies)
			worst := unevenness(v, items, copies)
			joined := NewView(append(slices.Clone(members), Member{ID: d.peerID(), Cap: 4 << 20}), Policy{})
			after := unevenness(joined, items, copies)
			t.Logf("%d authors: %.2f %% off, %.2f %% when one has joined", authors, 100*worst, 100*after)
			if worst > within || after > 2*within {
				t.Errorf("seed %d, %d authors: %.1f %% off, at most 5 %%; %.1f %% when one has joined", seed, authors, 100*worst, 100*after)
			}
		}
	}
}

// Even if each household gets a copy of every pin, the members of a household share the
// pins evenly.
func TestChoicesFillHouseholdsEvenly(t *testing.T) {
	d := dice(1)
	members := d.flat(6)
	for i := range members {
		members[i].Cap = 1 << 20
		members[i].Domains = []string{[]string{"north", "south"}[i%2]}
	}
	v := NewView(members, Policy{})
	if worst := unevenness(v, placed(&d, v, 1, 2000, 2), 2); worst > 0.01 {
		t.Errorf("%.1f %% off", 100*worst)
	}
}

// If sizes are known, the Balancer counts bytes. A member that received a large item gets
// fewer items for a while.
func TestChoicesFitItemsOfKnownSize(t *testing.T) {
	tiertest.Second(t, "allocates very many pins")
	const r, fill = 3, 0.85
	alone := 0.0
	chosen := 0.0
	clusters := amount(t, 4, 10, 400)
	for seed := range clusters {
		d := dice(seed)
		v := NewView(d.plain(10), Policy{})
		var c Balancer
		var free, even = make([]uint64, 10), make([]uint64, 10)
		for _, size := range d.sizes(20_000, fill*float64(v.Usable(r))*(1<<20)) {
			it := Item{Hash: d.hash(), Replication: pinset.Replication{Min: r, Max: r}, Size: size}
			for _, id := range v.Allocate(it).Holders {
				free[v.index[id]] += size
			}
			it.Salt = c.ChooseSalt(v, it)
			for _, id := range v.Allocate(it).Holders {
				even[v.index[id]] += size
			}
		}

		for m := range v.members {
			if lent := v.members[m].Cap << 20; free[m] > lent {
				alone++
			}
			if lent := v.members[m].Cap << 20; even[m] > lent {
				chosen++
			}
		}
	}

	n := float64(10 * clusters)
	t.Logf("%.2f %% of members get more than they lend, %.2f %% by draws alone", 100*chosen/n, 100*alone/n)
	if chosen > alone/2 {
		t.Errorf("%.0f of %.0f members get more than they lend, by draws alone %.0f", chosen, n, alone)
	}
}

func TestWhereThereIsNoChoiceTheSaltIsZero(t *testing.T) {
	d := dice(1)
	members := d.flat(5)
	var c Balancer
	for name, it := range map[string]Item{
		"everywhere":      {Replication: pinset.Replication{Min: pinset.Everywhere, Max: pinset.Everywhere}},
		"more than can":   {Replication: pinset.Replication{Min: 5, Max: 9}},
		"all are named":   {Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{members[2].ID}},
		"tags nobody has": {Tags: []string{"none"}},
	} {
		v := NewView(members, Policy{})
		for range 100 {
			it.Hash = d.hash()
			if c.ChooseSalt(v, it) != 0 {
				t.Errorf("%s: a salt", name)
				break
			}
		}
	}
}

func TestChoicesBeginAnewWithOtherMembers(t *testing.T) {
	d := dice(2)
	members := twenty(&d)
	before, after := NewView(members, Policy{}), NewView(members[:19], Policy{})
	var used, fresh Balancer
	for range 1000 {
		used.ChooseSalt(before, Item{Hash: d.hash()})
	}

	for range 1000 {
		it := Item{Hash: d.hash()}
		if a, b := used.ChooseSalt(after, it), fresh.ChooseSalt(after, it); a != b {
			t.Fatalf("salt %d, and %d for who begins", a, b)
		}
	}
}

func TestConcurrentChoices(t *testing.T) {
	d := dice(3)
	v := NewView(twenty(&d), Policy{})
	items := placed(&d, v, 1, 4000, 3)
	var c Balancer
	var g sync.WaitGroup
	for part := range slices.Chunk(items, 1000) {
		g.Go(func() {
			for i := range part {
				part[i].Salt = c.ChooseSalt(v, part[i])
			}
		})
	}

	g.Wait()
	sum := 0.0
	for _, l := range c.load {
		sum += l
	}

	if want := float64(4000*3) * (1 << 20); sum != want {
		t.Errorf("%g bytes are counted, want %g", sum, want)
	}
	if worst := unevenness(v, items, 3); worst > 0.05 {
		t.Errorf("%.1f %% off", 100*worst)
	}
}
