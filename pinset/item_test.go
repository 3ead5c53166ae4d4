package pinset_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func contentNumber(n byte) cid.Cid { return cid.NewCidV1(cid.Raw, []byte{0, 1, n}) }

func sequenceOf(pins []pinset.Pin) func(func(pinset.Pin, error) bool) {
	return func(yield func(pinset.Pin, error) bool) {
		for _, p := range pins {
			if !yield(p, nil) {
				return
			}
		}
	}
}

func TestWhichPinsFormAnItem(t *testing.T) {
	now := time.Unix(1e9, 0)
	first := pinset.Pin{CID: contentNumber(9), Name: "Photos", Created: now}
	second := pinset.Pin{CID: contentNumber(8), Name: "Renamed"}.After([]pinset.Pin{first}, "bob", now.AddDate(-5, 0, 0))
	unfinished := pinset.Pin{CID: pinset.PlaceholderCID("x"), Name: "Photos", Split: true, Item: first.ID(), Created: now}
	sameName := pinset.Pin{CID: contentNumber(7), Name: "Photos", Created: now}
	ofToken, ofRule := second, second
	ofToken.Owner = "carol"
	ofRule.Owner = pinset.RuleOwner + "more"
	pins := []pinset.Pin{second, unfinished, first, sameName, ofToken, ofRule}

	items := pinset.GroupItems(pins)
	if len(items) != 3 {
		t.Fatalf("items = %+v, want 3", items)
	}
	if got := items[0].Versions; len(got) != 2 {
		t.Errorf("Versions = %+v, want 2", got)
	}
	if got := items[0].Unfinished; len(got) != 1 {
		t.Errorf("Unfinished = %+v, want one", got)
	}
	if items[0].Name != "Renamed" {
		t.Errorf("Name = %q, want Renamed", items[0].Name)
	}

	streamed := 0
	for it, err := range pinset.Items(sequenceOf(pins)) {
		i := slices.IndexFunc(items, func(o pinset.Item) bool { return o.Key == it.Key })
		if err != nil || i < 0 || len(it.Versions) != len(items[i].Versions) {
			t.Errorf("Items yields %+v, %v", it, err)
		}
		streamed++
	}
	if streamed != len(items) {
		t.Errorf("Items yields %d items, want %d", streamed, len(items))
	}

	newest, err := pinset.FindNewest(sequenceOf(pins))
	for _, p := range pins {
		if got := newest.Replaces(p); err != nil || got != (p.CID == first.CID) {
			t.Errorf("%+v has a newer version: %v, %v", p, got, err)
		}
	}
}

func TestPinStaysTheSameVersionWhenItIsWrittenAgain(t *testing.T) {
	first := pinset.Pin{CID: contentNumber(1), Created: time.Unix(1e9, 0)}
	second := pinset.Pin{CID: contentNumber(2)}.After([]pinset.Pin{first}, "alice", first.Created)
	for _, old := range []pinset.Pin{first, second} {
		for _, created := range []time.Time{{}, time.Unix(2e9, 0)} {
			p := pinset.Pin{CID: old.CID, Created: created}.InPlaceOf(old)
			if p.ID() != first.ID() || p.Number != old.Number || len(p.Seen) != len(old.Seen) {
				t.Errorf("%+v in place of %+v", p, old)
			}
		}
	}
}

func TestNumberDoesNotOverflow(t *testing.T) {
	forged := pinset.Pin{CID: contentNumber(1), Item: 1, Number: math.MaxUint64}
	if p := (pinset.Pin{}).After([]pinset.Pin{forged}, "alice", time.Now()); p.Number != forged.Number {
		t.Errorf("the next number is %d", p.Number)
	}
}

func TestConflicts(t *testing.T) {
	// Each word is a version, its member, and the versions that this member has known.
	for _, row := range []struct{ name, versions, removed, conflicts, base string }{
		{name: "changed twice", versions: "a1 b1a c2ab"},
		{name: "changed at the same time", versions: "a1 b1a c2a", conflicts: "b", base: "a"},
		{name: "one side went on", versions: "a1 b1a c2ab d1ab e2abc", conflicts: "d", base: "b"},
		{name: "three sides", versions: "a1 b1a c2a d3a", conflicts: "bc", base: "a"},
		{name: "merged", versions: "a1 b1a c2a d3abc"},
		{name: "the merge was removed", versions: "a1 b1a c2a d3abc", removed: "d", conflicts: "b", base: "a"},
		{name: "the common base was removed", versions: "a1 b1a c2a", removed: "a", conflicts: "b"},
		{name: "a version between was removed", versions: "a1 b1a c2ab d3abc", removed: "c"},
		{name: "a member's version is back from the trash", versions: "a1 b1a c1a", conflicts: "b", base: "a"},
	} {
		made := map[rune]pinset.Pin{}
		var pins []pinset.Pin
		for word := range strings.FieldsSeq(row.versions) {
			var known []pinset.Pin
			for _, letter := range word[2:] {
				known = append(known, made[letter])
			}
			p := pinset.Pin{CID: contentNumber(word[0]), Name: word[:1]}.After(known, peer.ID(word[1:2]), time.Unix(1e9, 0))
			made[rune(word[0])] = p
			if !strings.Contains(row.removed, p.Name) {
				pins = append(pins, p)
			}
		}

		item := pinset.GroupItems(pins)[0]
		got := ""
		for _, i := range item.Conflicts {
			got += item.Versions[i].Name
			if want := made[rune((row.base + " ")[0])].CID; item.CommonBase(i) != want {
				t.Errorf("%s: the base is %s, want %s", row.name, item.CommonBase(i), want)
			}
		}
		if got != row.conflicts || item.IsInConflict(item.Newest()) != (got != "") {
			t.Errorf("%s: the conflicts are %q, want %q", row.name, got, row.conflicts)
		}
	}
}

// The twin remembers the set of all changes that each version contains.
func TestConflictsAgreeWithSetsOfChanges(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		first := pinset.Pin{CID: contentNumber(0), Created: time.Unix(1e9, 0)}
		known := [][]pinset.Pin{{first}, {first}, {first}}
		changes := map[cid.Cid]uint64{}
		for step := range byte(40) {
			member, other := random.IntN(3), random.IntN(3)
			if random.IntN(2) == 0 {
				p := pinset.Pin{CID: contentNumber(step + 1)}.After(known[member], peer.ID(rune('a'+member)), time.Unix(random.Int64N(2e9), 0))
				changes[p.CID] = 1 << step
				for _, v := range known[member] {
					changes[p.CID] |= changes[v.CID]
				}
				known[member] = append(known[member], p)
				continue
			}

			all := slices.SortedFunc(slices.Values(slices.Concat(known[member], known[other])), pinset.CompareVersions)
			item := pinset.GroupItems(slices.CompactFunc(all, func(a, b pinset.Pin) bool { return a.CID == b.CID }))[0]
			known[member] = item.Versions
			for i, v := range item.Versions[:len(item.Versions)-1] {
				hasAll := func(o pinset.Pin) bool { return o.CID != v.CID && changes[v.CID]&^changes[o.CID] == 0 }
				if slices.Contains(item.Conflicts, i) == slices.ContainsFunc(item.Versions, hasAll) {
					t.Fatalf("seed %d, step %d: version %d, conflicts %v", seed, step, i, item.Conflicts)
				}
			}
		}
	}
}

func TestBasesAreTheLatestCommonVersions(t *testing.T) {
	version := func(name string, n uint64, seen map[string]uint64) pinset.Pin {
		return pinset.Pin{Name: name, Number: n, Seen: seen}
	}
	first := version("first", 0, nil)
	a1 := version("a1", 1, map[string]uint64{"a": 1})
	b1 := version("b1", 1, map[string]uint64{"b": 1})
	a2 := version("a2", 2, map[string]uint64{"a": 2})
	b2 := version("b2", 2, map[string]uint64{"a": 1, "b": 2})
	a2WithB1 := version("a2", 2, map[string]uint64{"a": 2, "b": 1})

	for name, tc := range map[string]struct {
		versions []pinset.Pin // the last two are the sides
		want     []string
	}{
		"both come from the first":      {[]pinset.Pin{first, a1, b1}, []string{"first"}},
		"both come from a later one":    {[]pinset.Pin{first, a1, a2, b2}, []string{"a1"}},
		"that one was removed":          {[]pinset.Pin{first, a2, b2}, nil},
		"the first was removed":         {[]pinset.Pin{a1, b1}, nil},
		"both have merged one conflict": {[]pinset.Pin{first, a1, b1, a2WithB1, b2}, []string{"b1", "a1"}},
	} {
		var got []string
		sides := tc.versions[len(tc.versions)-2:]
		for _, base := range (pinset.Item{Versions: tc.versions}).Bases(sides[0], sides[1]) {
			got = append(got, base.Name)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: bases = %q, want %q", name, got, tc.want)
		}
	}
}
