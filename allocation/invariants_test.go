package allocation

import (
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func samePlaces(t *testing.T, what string, want, got Placement) {
	t.Helper()
	if diff := cmp.Diff(want, got, samePlacement); diff != "" {
		t.Fatalf("%s changes the placement:\n%s", what, diff)
	}
}

func TestOrderOfInputsDoesNotMatter(t *testing.T) {
	cases(t, 80, 4, func(d *dice, members []Member, p Policy, v *View, it Item) {
		again := shuffled(d, members)
		for i := range again {
			again[i].Tags = slices.Clone(again[i].Tags)
			slices.Reverse(again[i].Tags)
		}

		other := NewView(again, p)
		if v.Digest() != other.Digest() {
			t.Fatal("the digest depends on the order of records or tags")
		}

		turned := it
		turned.Tags = slices.Clone(it.Tags)
		turned.Include = slices.Clone(it.Include)
		slices.Reverse(turned.Tags)
		slices.Reverse(turned.Include)
		turned.Include = append(turned.Include, turned.Include...)
		samePlaces(t, "the order of inputs", v.Allocate(it), other.Allocate(turned))
	})
}

func TestViewIsItsOwn(t *testing.T) {
	var d dice
	members := d.motley(12)
	members[3].Tags = []string{"a", "b"}
	v := NewView(members, Policy{})
	it := Item{Hash: d.hash()}
	before := v.Allocate(it)
	got := v.Members()
	for i := range members {
		members[i].Cap = 1
		got[i].Cap = 1
		for j := range got[i].Tags {
			got[i].Tags[j] = "changed"
		}
		for j := range members[i].Domains {
			members[i].Domains[j] = "changed"
		}
	}

	samePlaces(t, "writing to what went in or came out", before, v.Allocate(it))
	if v.Digest() != NewView(v.Members(), Policy{}).Digest() {
		t.Error("writing to what went in or came out changes the members")
	}
}

func TestEveryFieldOfARecordIsInTheDigest(t *testing.T) {
	base := Member{ID: "id", Cap: 5, DailyCap: 6, Domains: []string{"a", "b"}, Tags: []string{"x", "y"}}
	seen := map[[32]byte]string{NewView(nil, Policy{}).Digest(): "nothing"}
	for name, edit := range map[string]func(*Member){
		"base": func(*Member) {}, "id": func(m *Member) { m.ID = "ie" }, "cap": func(m *Member) { m.Cap++ },
		"inCap":  func(m *Member) { m.DailyCap++ },
		"domain": func(m *Member) { m.Domains = []string{"a", "c"} }, "order of domains": func(m *Member) { m.Domains = []string{"b", "a"} },
		"one domain": func(m *Member) { m.Domains = []string{"ab"} }, "tag": func(m *Member) { m.Tags = []string{"x"} },
		"joined tags": func(m *Member) { m.Tags = []string{"xy"} }, "moved": func(m *Member) { m.Domains, m.Tags = []string{"a", "b", "x"}, []string{"y"} },
		"mirror": func(m *Member) { m.Mirror = true }, "draining": func(m *Member) { m.State = Draining },
		"mirror of one": func(m *Member) { m.Mirrors = []peer.ID{"a"} }, "mirror of two": func(m *Member) { m.Mirrors = []peer.ID{"b", "a"} },
		"mirror of both": func(m *Member) { m.Mirror, m.Mirrors = true, []peer.ID{"a"} },
		"left":           func(m *Member) { m.State = Left }, "incarnation": func(m *Member) { m.Incarnation++ },
	} {
		m := base
		edit(&m)
		d := NewView([]Member{m}, Policy{}).Digest()
		if other, dup := seen[d]; dup {
			t.Errorf("%q and %q have one digest", name, other)
		}
		seen[d] = name
		if d != naiveDigest([]Member{m}) {
			t.Errorf("%s: the digest is not as described", name)
		}
	}
}

func TestHoldersAreDistinctEligibleAndAsManyAsThereCanBe(t *testing.T) {
	cases(t, 200, 6, func(d *dice, members []Member, p Policy, v *View, it Item) {
		q := v.query(&it)
		eligible := v.eligible(&q)
		pl := v.Allocate(it)
		all := slices.Clone(pl.Holders)
		slices.Sort(all)
		if len(slices.Compact(all)) != len(pl.Holders) {
			t.Fatalf("somebody is named twice: %+v", pl)
		}

		pl.Holders = pl.Chosen()
		named := 0
		for _, id := range pl.Holders {
			i := v.index[id]
			if slices.Contains(it.Include, id) {
				named++
				if v.members[i].State == Left {
					t.Fatal("a member that left holds an item")
				}
			} else if !slices.Contains(eligible, i) {
				t.Fatalf("%+v is not eligible for %+v", v.members[i], it)
			}
		}

		others := 0
		for _, i := range eligible {
			if !slices.Contains(it.Include, v.members[i].ID) {
				others++
			}
		}

		want := named + others
		if !q.every {
			want = max(named, min(q.max, want))
		}
		if len(pl.Holders) != want {
			t.Fatalf("%d holders, want %d: %+v", len(pl.Holders), want, it)
		}
		if (pl.Short > 0) != (pl.Reason != "") {
			t.Fatalf("short by %d, reason %q", pl.Short, pl.Reason)
		}
		if ranked := v.Ranked(it); len(ranked) < want || !slices.Equal(ranked[:want], pl.Holders) {
			t.Fatalf("Ranked %v does not begin with %v", ranked, pl.Holders)
		}
	})
}

func TestNoTwoCopiesInOneSiteWhereThereAreEnough(t *testing.T) {
	for seed := range tiertest.Seeds(0, 100) {
		d := dice(seed)
		members := d.plain(8 + d.below(40))
		for i := range members {
			members[i].Domains = []string{members[i].Domains[1]}
			members[i].Cap = 100_000 + d.next()%50_000 // no site is so large that one copy per site would halve the usable capacity
		}

		v := NewView(members, Policy{})
		sites := map[string]bool{}
		for _, m := range members {
			sites[m.Domains[0]] = true
		}

		for r := 1; r <= min(4, len(sites)); r++ {
			if _, level := v.strictGroups(v.eligible(&query{}), r); level < 0 {
				continue // one copy per site would leave less than half of the capacity usable
			}
			for range 20 {
				used := map[string]bool{}
				for _, id := range v.Allocate(Item{Hash: d.hash(), Replication: pinset.Replication{Min: r, Max: r}}).Holders {
					site := v.members[v.index[id]].Domains[0]
					if used[site] {
						t.Fatalf("seed %d: two of %d copies in %s", seed, r, site)
					}
					used[site] = true
				}
			}
		}
	}
}

func TestDomainsAreIgnoredIfTheyCostTooMuchCapacity(t *testing.T) {
	var d dice
	members := d.flat(6) // two copies of 300 GiB fit if members can be chosen freely, and of 200 GiB if copies are in different regions
	for i := range members {
		members[i].Cap = 102_400
		members[i].Domains = []string{"large"}
	}

	members[0].Domains = []string{"small"}
	members[1].Domains = []string{"small"}
	for small, strict := range map[uint64]bool{102_400: true, 68_267: true, 68_266: false, 1: false} {
		members[0].Cap = small
		members[1].Cap = small
		v := NewView(members, Policy{})
		if _, level := v.strictGroups(v.eligible(&query{}), 2); (level == 0) != strict {
			t.Errorf("%d MiB: copies are apart at level %d, strict is %v", small, level, strict)
		}
		want := 204_800 + small
		if strict {
			want = 2 * small
		}
		if got := v.Usable(2); got != want {
			t.Errorf("%d MiB: %d MiB usable, want %d", small, got, want)
		}
	}
}

func TestReturningMemberGetsItsOldItems(t *testing.T) {
	cases(t, 60, 4, func(d *dice, members []Member, p Policy, v *View, it Item) {
		it.Include = nil
		i := d.below(len(members))
		gone := slices.Clone(members)
		gone[i].State = Left
		without := NewView(gone, p)
		removed := NewView(slices.Delete(slices.Clone(members), i, i+1), p)
		samePlaces(t, "a record that says left, against none,", removed.Allocate(it), without.Allocate(it))
		back := slices.Clone(gone)
		back[i] = members[i]
		back[i].Incarnation++
		samePlaces(t, "leaving and coming back", v.Allocate(it), NewView(back, p).Allocate(it))
		if without.Holds(members[i].ID, it) {
			t.Fatal("a member that left holds an item")
		}
	})
}

// I7: The result depends neither on the order in which members joined nor on earlier
// calls.
func TestOrderOfJoinsDoesNotMatter(t *testing.T) {
	cases(t, 60, 4, func(d *dice, members []Member, p Policy, v *View, it Item) {
		it.Include = nil
		now := NewView(nil, p)
		for _, m := range shuffled(d, members) {
			now = NewView(append(now.Members(), m), p)
			now.Allocate(it)
		}
		if now.Digest() != v.Digest() {
			t.Fatal("the digest depends on who joined first")
		}
		samePlaces(t, "the order of joining", v.Allocate(it), now.Allocate(it))
	})
}

// I11: Tags that the item does not require have no effect if they belong to members other
// than its holders.
func TestUnusedTagsDoNotMatter(t *testing.T) {
	cases(t, 60, 4, func(d *dice, members []Member, p Policy, v *View, it Item) {
		tagged := slices.Clone(members)
		for i := range tagged {
			tagged[i].Tags = append(slices.Clone(tagged[i].Tags), "nobody-asks-for-it")
		}
		samePlaces(t, "a tag that nobody asks for", v.Allocate(it), NewView(tagged, p).Allocate(it))
	})
}

func TestDrainingMemberHoldsNothingAndEmptyOneOnlyIfNamed(t *testing.T) {
	var d dice
	members := d.flat(10)
	members[0].State = Draining
	members[1].Mirror = true
	members[2].Cap = 0
	members[0].Mirror = true
	members[2].Mirror = true
	v := NewView(members, Policy{})
	for range 300 {
		it := Item{Hash: d.hash(), Replication: pinset.Replication{Min: 2, Max: 5}}
		pl := v.Allocate(it)
		for _, m := range []Member{members[0], members[2]} {
			if slices.Contains(pl.Holders, m.ID) {
				t.Fatalf("%+v was chosen", m)
			}
		}

		if !slices.Contains(pl.Holders, members[1].ID) || !v.Holds(members[1].ID, it) {
			t.Fatalf("the mirror is not among %v", pl.Holders)
		}
		it.Include = []peer.ID{members[0].ID, members[1].ID, members[2].ID}
		pl = v.Allocate(it)
		isRight := !slices.Contains(pl.Holders, members[0].ID) && slices.Contains(pl.Holders, members[2].ID)
		if len(pl.Holders) != 5 || !isRight || pl.Appended != 0 {
			t.Fatalf("a draining member, a mirror and an empty member that were named: %+v", pl)
		}
	}
}

// With fixed rates, this is plain rendezvous hashing. Removing a member that does not
// hold the item changes nothing, and a member with a higher weight only gains items.
func TestOnFixedRatesOnlyTheChangedMemberMoves(t *testing.T) {
	for seed := range tiertest.Seeds(0, 200) {
		d := dice(seed)
		n := 4 + d.below(30)
		r := 1 + d.below(3)
		v := NewView(d.flat(n), Policy{})
		p := v.newPlan(&query{}, r)
		certain := slices.IndexFunc(p.members, func(c candidate) bool { return c.weight < certainWeight })
		pos := certain + d.below(n-certain)
		changed := p.members[pos].member
		smaller, larger := *p, *p
		smaller.members = slices.Delete(slices.Clone(p.members), pos, pos+1)
		larger.members = slices.Clone(p.members)
		larger.members[pos].weight *= 3
		for range 50 {
			item := d.next()
			was := p.order(item, r)
			held := slices.Contains(was, changed)
			if got := smaller.order(item, r); !held && !slices.Equal(got, was) {
				t.Fatalf("seed %d: without a member that was not chosen: %v, want %v", seed, got, was)
			}
			for _, m := range larger.order(item, r) {
				if m != changed && !slices.Contains(was, m) {
					t.Fatalf("seed %d: a grown member moved an item to another", seed)
				}
			}
		}
	}
}

func TestConcurrentAllocation(t *testing.T) {
	d := dice(3)
	members := d.motley(40)
	items := make([]Item, 400)
	var want []Placement
	for i := range items {
		items[i] = d.item(members)
		want = append(want, NewView(members, Policy{}).Allocate(items[i]))
	}

	v := NewView(members, Policy{})
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			for i := range items {
				at := (i*7 + w*100) % len(items)
				if diff := cmp.Diff(want[at], v.Allocate(items[at]), samePlacement); diff != "" {
					t.Errorf("item %d: %s", at, diff)
				}
			}
		})
	}
	wg.Wait()
}

// A member that replaces another one draws the same random numbers.
func TestHoldsEqualsAllocateForEqualScores(t *testing.T) {
	d := dice(1)
	members := d.flat(6)
	for i := range members {
		members[i].Cap = 1 << 20
	}
	members[3].Replaces, members[5].Replaces = members[0].ID, members[0].ID
	v := NewView(members, Policy{})
	for range 200 {
		checkHolds(t, v, d.item(members), members)
	}
}

func TestInvalidReplicationIsHandled(t *testing.T) {
	var d dice
	v := NewView(d.flat(6), Policy{})
	for want, n := range map[pinset.Replication]int{{Min: 3, Max: 1}: 3, {Min: -7, Max: 2}: 2, {Min: -1, Max: 2}: 6, {Min: 0, Max: -3}: 0} {
		if pl := v.Allocate(Item{Hash: d.hash(), Replication: want}); len(pl.Holders) != n {
			t.Errorf("%+v: %d holders, want %d", want, len(pl.Holders), n)
		}
	}
}

func TestShortageIsExplained(t *testing.T) {
	var d dice
	members := d.flat(6)
	members[0].State = Left
	members[1].State = Draining
	members[2].Mirror = true
	members[3].Cap = 4096
	members[4].Cap = 0
	members[5].Tags = []string{"eu"}
	got := NewView(members, Policy{}).Allocate(Item{Hash: d.hash(), Size: 1 << 30, Tags: []string{"eu"}})
	const want = `too few members have the required tags: 1 of 5 members can hold it; 1 draining; 1 lending no space; 2 without the tags eu`
	if got.Reason != want || got.Short != 1 || len(got.Holders) != 1 {
		t.Errorf("got %d holders, short %d, %q\nwant %q", len(got.Holders), got.Short, got.Reason, want)
	}

	members[3].Tags = []string{"eu"}
	got = NewView(members, Policy{}).Allocate(Item{Hash: d.hash(), Size: 1 << 30, Tags: []string{"eu"}})
	if !strings.Contains(got.Reason, "1 lending less than 8 GiB") {
		t.Errorf("got %q", got.Reason)
	}
	if got := NewView(d.flat(1), Policy{}).Allocate(Item{Hash: d.hash()}); got.Reason != "the cluster has only 1 member" {
		t.Errorf("one member: %q", got.Reason)
	}
}

// Records with extreme values can lead to odd placements, but not to endless loops or
// overflows.
func TestExtremeRecordsAreSurvived(t *testing.T) {
	var d dice
	for _, caps := range [][]uint64{
		{1 << 63, 1<<64 - 1, 1}, {1 << 43, 1, 1 << 42, 1 << 41, 1 << 40}, {1 << 43, 1, 1 << 43, 1 << 43, 1 << 43},
		{1 << 44, 1 << 44, 1, 1, 1}, {1, 1, 1, 1 << 43}, {0, 0, 0}, {1 << 44, 1 << 43, 3, 2, 1}, {1}, {},
	} {
		members := d.flat(len(caps))
		for i, c := range caps {
			members[i].Cap = c
			if i < 2 && len(caps) > 4 {
				members[i].Domains = []string{"one site"}
			}
		}

		v := NewView(members, Policy{FillDays: 1<<64 - 1})
		for r := 1; r <= 6; r++ {
			it := Item{Hash: d.hash(), Replication: pinset.Replication{Min: r, Max: r}, Size: 1<<64 - 1}
			v.Allocate(it)
			it.Size = 0
			if p := v.newPlan(&query{}, r); slices.ContainsFunc(p.members, func(c candidate) bool { return !(c.weight > 0) }) {
				t.Errorf("%d, %d copies: members %+v", caps, r, p.members)
			}

			pl := v.Allocate(it)
			samePlaces(t, "not being the twin", naiveAllocate(v.Members(), Policy{FillDays: 1 << 40}, it), pl)
			want := 0
			for _, c := range caps {
				if c > 0 {
					want++
				}
			}

			if len(pl.Chosen()) != min(r, want) {
				t.Errorf("%d: %d copies asked, %d holders", caps, r, len(pl.Chosen()))
			}
		}
	}
}

// The package imports nothing from which it could read a clock, random numbers, the
// network or the disk. Its results can therefore not depend on them.
func TestPackageImportsNoClockOrNetwork(t *testing.T) {
	allowed := []string{
		"bytes", "cmp", "crypto/sha256", "encoding/binary", "fmt", "math", "math/bits", "slices", "strconv", "strings", "sync",
		"github.com/hashicorp/golang-lru/v2", "github.com/pinfold/pinfold/internal/work/cache", "github.com/libp2p/go-libp2p/core/peer", "github.com/multiformats/go-multihash", "github.com/pinfold/pinfold/pinset",
	}
	files, err := os.ReadDir(".")
	if err != nil {
		t.Skip("no source here: ", err)
	}

	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".go") || strings.HasSuffix(f.Name(), "_test.go") {
			continue
		}
		tree, err := parser.ParseFile(token.NewFileSet(), f.Name(), nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}

		for _, imp := range tree.Imports {
			path := strings.Trim(imp.Path.Value, `"`)
			if f.Name() == "versions.go" && slices.Contains([]string{"iter", "time", "github.com/ipfs/go-cid"}, path) {
				continue // this file makes pins from its arguments, and takes no part in the allocation
			}
			if !slices.Contains(allowed, path) {
				t.Errorf("%s imports %s: allocation is a pure function of records and item", f.Name(), path)
			}
		}
	}
}

// A size below pinset.LargeDAG does not affect placement, so peers can ignore such sizes
// when they become known.
func TestSmallSizesAreOneClass(t *testing.T) {
	if a, b := sizeClass(pinset.LargeDAG-1), sizeClass(pinset.LargeDAG); a != sizeClass(0) || b == a {
		t.Errorf("classes %d and %d around %d bytes, want the first to be that of an unknown size", a, b, pinset.LargeDAG)
	}
}
