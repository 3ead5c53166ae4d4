package pinset

import (
	"slices"
	"testing"
	"time"
)

func TestQuerySelectsPins(t *testing.T) {
	at := time.Unix(1000, 0).UTC()
	p := Pin{CID: testCID(t, 1), Name: "films/alien", Owner: "alice", Tags: []string{"eu", "ssd"}, Created: at}
	for name, tc := range map[string]struct {
		q    PinQuery
		want bool
	}{
		"all":             {PinQuery{}, true},
		"name":            {PinQuery{Name: "films/alien"}, true},
		"other name":      {PinQuery{Name: "films/alie"}, false},
		"open name":       {PinQuery{Name: "films/*"}, true},
		"other open name": {PinQuery{Name: "books/*"}, false},
		"prefix":          {PinQuery{Prefix: "films/a"}, true},
		"other prefix":    {PinQuery{Prefix: "films/b"}, false},
		"owner":           {PinQuery{Owner: "alice", Owned: true}, true},
		"default owner":   {PinQuery{Owned: true}, false},
		"tags":            {PinQuery{Tags: []string{"ssd"}}, true},
		"one tag of two":  {PinQuery{Tags: []string{"eu", "hdd"}}, false},
		"since":           {PinQuery{Since: at}, true},
		"later":           {PinQuery{Since: at.Add(time.Second)}, false},
		"before":          {PinQuery{Before: at.Add(time.Second)}, true},
		"not before":      {PinQuery{Before: at}, false},
	} {
		if got := tc.q.Match(&p); got != tc.want {
			t.Errorf("%s: Match = %v, want %v", name, got, tc.want)
		}
	}
}

func TestCursorRoundTripAndOrder(t *testing.T) {
	var pins []Pin
	for i := range 20 {
		pins = append(pins, Pin{CID: testCID(t, i), Name: []string{"", "a", "a\x00b", "č"}[i%4], Created: time.Unix(int64(i%3), 0)})
	}

	for o := ByCID; o <= ByDate; o++ {
		at := make([]Cursor, len(pins))
		for i := range pins {
			at[i] = CursorAt(o, &pins[i])
			back, err := ParseCursor(at[i].String())
			if err != nil || back != at[i] {
				t.Fatalf("ParseCursor(%v) = %+v, %v; want the same cursor", at[i], back, err)
			}
		}

		slices.SortFunc(at, Cursor.Compare)
		for i := 1; i < len(at); i++ {
			if o == ByName && at[i].Name < at[i-1].Name {
				t.Errorf("the name %q comes after %q, want it before", at[i].Name, at[i-1].Name)
			}
			if o == ByDate && at[i].Created > at[i-1].Created {
				t.Errorf("the date %v comes after %v, want the newest first", at[i].Created, at[i-1].Created)
			}
			if got := at[i].Compare(at[i-1]); got <= 0 {
				t.Errorf("%v: Compare(%+v, %+v) = %d, want more than 0", o, at[i], at[i-1], got)
			}
		}

		if again, err := ParseOrder(o.String()); err != nil || again != o {
			t.Errorf("order %v: %v, %v", o, again, err)
		}
	}

	if c, err := ParseCursor(""); err != nil || !c.IsZero() || c.String() != "" {
		t.Errorf("the beginning: %v, %v", c, err)
	}
	for _, text := range []string{"x", "!", "oWFrYA", CursorAt(ByCID, &pins[0]).String() + "AA", Cursor{Order: 9, Key: pins[0].Key()}.String()} {
		if _, err := ParseCursor(text); KindOf(err) != KindInvalid {
			t.Errorf("ParseCursor(%q): %v, want KindInvalid", text, err)
		}
	}

	if _, err := ParseOrder("size"); KindOf(err) != KindInvalid {
		t.Errorf("an unknown order: %v", err)
	}
}
