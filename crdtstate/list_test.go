package crdtstate_test

import (
	"context"
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// line formats a pin as one line of a list.
func line(p pinset.Pin) string { return fmt.Sprintf("%q %d %s", p.Name, p.Created.Unix(), p.Key()) }

// plain returns the expected list for a query. It sorts all pins at once.
func plain(t testing.TB, s *crdtstate.State, q pinset.PinQuery) (out []string) {
	t.Helper()
	var pins []pinset.Pin
	for p, err := range s.Pins(context.Background(), "") {
		if err != nil {
			t.Fatal(err)
		}
		if at := pinset.CursorAt(q.Order, &p); q.Match(&p) && (q.After.IsZero() || at.Compare(q.After) > 0) {
			pins = append(pins, p)
		}
	}

	slices.SortFunc(pins, func(a, b pinset.Pin) int {
		return pinset.CursorAt(q.Order, &a).Compare(pinset.CursorAt(q.Order, &b))
	})
	for _, p := range pins {
		out = append(out, line(p))
	}
	return out
}

func listed(t testing.TB, s *crdtstate.State, q pinset.PinQuery) (out []string) {
	t.Helper()
	for p, err := range s.QueryPins(context.Background(), q) {
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, line(p))
	}
	return out
}

// checkOrders compares the lists in every order with the results of plain.
func checkOrders(t testing.TB, s *crdtstate.State) {
	t.Helper()
	for o := pinset.ByCID; o <= pinset.ByDate; o++ {
		q := pinset.PinQuery{Order: o}
		if diff := cmp.Diff(plain(t, s, q), listed(t, s, q)); diff != "" {
			t.Fatalf("list by %s (-scan +list)\n%s", o, diff)
		}
	}
	checkIndex(t, s)
}

func someName(rng *rand.Rand) string {
	return []string{"", "a", "a", "ab", "b", "a\x00", "a\x00b", "\x00", "\x01", "a\xc3\xa9", "z"}[rng.Intn(11)]
}

func someOp(rng *rand.Rand) pinset.Op {
	p := crdtstatetest.Pin(rng.Intn(15))
	p.Owner = []string{"", "", "ann", "ann", pinset.PartOwner + "1"}[rng.Intn(5)]
	if rng.Intn(4) == 0 { // these keys are short, or begin alike
		p.CID = cid.NewCidV1(cid.Raw, [][]byte{{0, 0}, {0, 1, 0}, []byte("\x00\x0cidentical, a"), []byte("\x00\x0cidentical, b")}[rng.Intn(4)])
	}
	if rng.Intn(4) == 0 {
		return crdtstatetest.UnpinOp(p)
	}

	p.Name = someName(rng)
	p.Created = time.Unix(int64(rng.Intn(7)-2)*1000, 0)
	if rng.Intn(5) == 0 {
		p.Created = time.Time{}
	}
	if rng.Intn(4) == 0 {
		p.ExpireAt = time.Unix(1<<32, 0)
	}

	p.Split = rng.Intn(4) == 0 && !p.IsPart()
	p.Tags = [][]string{nil, {"x"}, {"y"}, {"x", "y"}}[rng.Intn(4)]
	p.Normalise()
	return crdtstatetest.PinOp(p)
}

func someQuery(rng *rand.Rand) pinset.PinQuery {
	q := pinset.PinQuery{Order: pinset.Order(rng.Intn(3))}
	at := func() time.Time { return time.Unix(int64(rng.Intn(7)-2)*1000, int64(rng.Intn(2)*7)) }
	switch rng.Intn(8) {
	case 0:
		q.Name = someName(rng)
	case 1:
		q.Name = someName(rng) + "*"
	case 2:
		q.Prefix = someName(rng)
	case 3:
		q.Since = at()
	case 4:
		q.Before = at()
	case 5:
		q.Since, q.Before = at(), at()
	case 6:
		q.Kind = pinset.PinKind(1 + rng.Intn(2))
	}

	if rng.Intn(4) == 0 {
		q.Owner = []string{"", "ann", "o"}[rng.Intn(3)]
		q.Owned = true
	}
	if rng.Intn(3) == 0 {
		q.Tags = [][]string{{"x"}, {"y"}, {"x", "y"}, {"z"}}[rng.Intn(4)]
	}
	return q
}

// Lists for random queries match the results of plain. Two members write at the same
// time, so the removal of a value can make an older value visible again.
func TestListsMatchAScan(t *testing.T) {
	for seed := range tiertest.Seeds(0, tiertest.Pick[int64](t, 25, 200)) {
		rng := rand.New(rand.NewSource(seed))
		c := crdtstatetest.New(t, 2)
		s := c.All()
		for range 60 {
			at := rng.Intn(2)
			switch rng.Intn(5) {
			case 0, 1, 2:
				var ops []pinset.Op
				for range 1 + rng.Intn(4) {
					ops = append(ops, someOp(rng))
				}
				if _, err := s[at].Commit(t.Context(), ops...); err != nil && pinset.KindOf(err) != pinset.KindInvalid {
					t.Fatal(err)
				}
			case 3:
				c.Pull(s[at], s[1-at])
			case 4:
				q := someQuery(rng)
				var places []pinset.Cursor
				for p, err := range s[at].Pins(t.Context(), "") {
					if err != nil {
						t.Fatal(err)
					}
					places = append(places, pinset.CursorAt(q.Order, &p))
				}
				if len(places) > 0 && rng.Intn(2) == 0 {
					q.After = places[rng.Intn(len(places))]
				}
				if diff := cmp.Diff(plain(t, s[at], q), listed(t, s[at], q)); diff != "" {
					t.Fatalf("seed %d: %+v (-scan +list)\n%s", seed, q, diff)
				}
			}
		}

		checkOrders(t, s[0])
		checkOrders(t, s[1])
	}
}

// A pin that does not change is listed exactly once, even if other pins change and the
// list is continued later.
func TestListContinuesDuringChanges(t *testing.T) {
	for o := pinset.ByCID; o <= pinset.ByDate; o++ {
		rng := rand.New(rand.NewSource(int64(o)))
		c := crdtstatetest.New(t, 1)
		s := c.Founded()
		stays := map[string]bool{}
		for i := range 40 {
			p := crdtstatetest.Pin(100 + i)
			p.Name = someName(rng)
			p.Created = time.Unix(int64(rng.Intn(5)), 0)
			p.Normalise()
			c.Commit(s, crdtstatetest.PinOp(p))
			stays[p.Key()] = true
		}

		seen := map[string]int{}
		q := pinset.PinQuery{Order: o}
		for more := true; more; {
			more = false
			n := 0
			for p, err := range s.QueryPins(t.Context(), q) {
				if err != nil {
					t.Fatal(err)
				}
				seen[p.Key()]++
				q.After = pinset.CursorAt(o, &p)
				n++
				if n == 3 {
					more = true
					break
				}
			}

			_, _ = s.Commit(t.Context(), someOp(rng)) // change another pin between two pages
			again, err := pinset.ParseCursor(q.After.String())
			if err != nil {
				t.Fatal(err)
			}
			q.After = again
		}

		for k := range stays {
			if seen[k] != 1 {
				t.Errorf("by %s: %s was seen %d times", o, k, seen[k])
			}
		}

		q.Order = (o + 1) % 3
		for _, err := range s.QueryPins(t.Context(), q) {
			if pinset.KindOf(err) != pinset.KindInvalid {
				t.Errorf("a cursor of another order: %v", err)
			}
		}
	}
}

// A pin has two values, and the visible one is removed. The pin is then listed with its
// other value, although no new delta has set that value.
func TestRestoredValueIsListed(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	p := crdtstatetest.Pin(1)
	p.Name = "a"
	c.Commit(s[0], crdtstatetest.PinOp(p))
	p.Name = "z" // if both values have the same height, the greater one is visible
	c.Commit(s[1], crdtstatetest.PinOp(p))
	c.Pull(s[0], s[1])
	checkOrders(t, s[0])
	if got := listed(t, s[0], pinset.PinQuery{Order: pinset.ByName, Name: "z"}); len(got) != 1 {
		t.Fatalf("listed %q", got)
	}

	c.Commit(s[1], crdtstatetest.UnpinOp(p)) // only removes "z", because s[1] does not have the other value
	c.Pull(s[0], s[1])
	if got := listed(t, s[0], pinset.PinQuery{Order: pinset.ByName, Name: "a"}); len(got) != 1 {
		t.Errorf("listed %q, want the value that is left", got)
	}
	checkOrders(t, s[0])
}

// A list that is longer than the first page is complete and in the right order.
func TestSortedListHasSeveralPages(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	for at := range 5 {
		c.Commit(s, various(500*at, 500*at+500)...)
	}
	checkOrders(t, s)
}

// various returns pins in a thousand collections. One in 20,000 pins has another owner,
// and one in 20,000 has a rare tag.
func various(from, to int) (ops []pinset.Op) {
	for n := from; n < to; n++ {
		p := crdtstatetest.Pin(n)
		p.Name = fmt.Sprintf("collection %04d item %08d", n%1000, n)
		p.Created = p.Created.Add(time.Duration(n*7919%1_000_000) * time.Second)
		p.Tags = []string{fmt.Sprintf("tag%d", n%50)}
		switch n % 20_000 {
		case 1:
			p.Owner = "few"
		case 2:
			p.Tags = append(p.Tags, "few")
		}
		p.Normalise()
		ops = append(ops, crdtstatetest.PinOp(p))
	}
	return ops
}

func TestSizedPinsContainPublishedSizes(t *testing.T) {
	tiertest.Second(t, "writes thousands of changes")
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	want := map[string]uint64{}
	for i := range 3000 { // several pages
		p := pinset.Pin{CID: crdtstatetest.CID(i), Created: time.Unix(1, 0), Size: uint64(i % 7)}
		ops := []pinset.Op{crdtstatetest.PinOp(p)}
		if i%3 == 0 {
			ops = append(ops, crdtstate.SizeOp(p.CID, 5))
			p.Size = 5
		}
		c.Commit(s, ops...)
		want[p.Key()] = p.Size
	}

	c.Commit(s, crdtstate.SizeOp(crdtstatetest.CID(5000), 9)) // not pinned
	got := map[string]uint64{}
	for p, err := range s.SizedPins(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		got[p.Key()] = p.Size
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("sizes differ (-want +got):\n%s", diff)
	}
}
