package allocation

import (
	"math"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
)

var samePlacement = cmp.Options{cmpopts.EquateEmpty(), cmpopts.IgnoreFields(Placement{}, "Reason", "Shortage")}

// cases calls f with random clusters, policies and items.
func cases(t *testing.T, clusters, items int, f func(d *dice, members []Member, p Policy, v *View, it Item)) {
	t.Helper()
	for seed := range tiertest.Seeds(0, clusters) {
		d := dice(seed)
		n := 1 + d.below(14)
		if seed%10 == 9 {
			n = 15 + d.below(60)
		}

		members := d.motley(n)
		if seed%3 == 0 {
			members = d.plain(n)
		}

		switch seed % 9 {
		case 5:
			members = d.following(d.motley(n))
		case 7:
			members = d.regions(n)
		}

		p := Policy{}
		if seed%5 == 4 {
			p.FillDays = uint64(1 + d.below(60))
		}

		v := NewView(members, p)
		for range items {
			f(&d, members, p, v, d.item(members))
		}
	}
}

func TestAllocateEqualsTheTwin(t *testing.T) {
	clusters := amount(t, 60, 400, 4000)
	cases(t, clusters, 8, func(d *dice, members []Member, p Policy, v *View, it Item) {
		want := naiveAllocate(members, p, it)
		if diff := cmp.Diff(want, v.Allocate(it), samePlacement); diff != "" {
			t.Fatalf("%d members, item %+v: twin against package:\n%s", len(members), it, diff)
		}
	})
}

func TestUsableEqualsTheTwin(t *testing.T) {
	for seed := range tiertest.Seeds(0, 300) {
		d := dice(seed)
		members := d.flat(1 + d.below(12))
		for r := 1; r < 8; r++ {
			want := naiveUsable(naiveGroups(members, -1, 30), r).Uint64()
			if got := NewView(members, Policy{}).Usable(r); got != want {
				t.Fatalf("seed %d, %d copies on %d members: usable %d, want %d", seed, r, len(members), got, want)
			}
		}
	}
}

func TestLogarithm(t *testing.T) {
	var d dice
	for _, x := range append(edges(), d.uniform(), d.uniform(), 1-1e-9*d.uniform()) {
		if got, want := negLog(x), -math.Log(x); math.Abs(got-want) > 1e-13*want {
			t.Errorf("negLog(%g) = %g, want %g", x, got, want)
		}
	}
}

// edges returns numbers at which a logarithm is often wrong.
func edges() []float64 {
	out := []float64{1, 1 - 0x1p-53, 0x1p-53, math.Sqrt2 / 2, math.Nextafter(math.Sqrt2/2, 0)}
	for i := 1; i < 64; i++ {
		out = append(out, float64(i)/64, math.Ldexp(1, -i), 1-math.Ldexp(1, -min(i, 53)))
	}
	return out
}

func TestHoldsEqualsAllocate(t *testing.T) {
	clusters := amount(t, 60, 300, 3000)
	cases(t, clusters, 20, func(d *dice, members []Member, p Policy, v *View, it Item) {
		checkHolds(t, v, it, v.Members())
	})
	for _, n := range tiertest.Pick(t, []int{100, 300}, []int{100, 300, 1000}) {
		d := dice(n)
		for _, members := range [][]Member{d.plain(n), d.flat(n)} {
			v := NewView(members, Policy{})
			for range 40 {
				checkHolds(t, v, d.item(members), members)
			}
		}
	}
}

func checkHolds(t *testing.T, v *View, it Item, members []Member) {
	t.Helper()
	pl := v.Allocate(it)
	for _, m := range members {
		want := slices.Contains(pl.Holders, m.ID)
		if got := v.Holds(m.ID, it); got != want {
			t.Fatalf("%d members, item %+v: Holds(%s) = %v, Allocate says %v", len(members), it, m.ID, got, want)
		}
	}
	if v.Holds(peer.ID("stranger"), it) {
		t.Fatal("a stranger holds an item")
	}
}
