package overview

import "testing"

func TestItemWithoutACopyIsNeverShortOfCopies(t *testing.T) {
	full := []MissingCopy{{Cause: CauseFull}}
	for want, it := range map[Word]Item{
		ShortOfCopies: {State: ItemShort, Copies: 1, Missing: full},
		Refused:       {State: ItemShort, Missing: full},
		Waiting:       {State: ItemShort, Missing: []MissingCopy{{Cause: CauseOffline}}},
		NotFound:      {State: ItemFailed},
		Lost:          {State: ItemFailed, Had: true},
		NoCopyOnline:  {State: ItemLost},
	} {
		if got := it.Word(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWordOfAListDoesNotDependOnTheOrderOfItsRows(t *testing.T) {
	states := map[Word]ItemState{Safe: ItemSafe, NotFound: ItemIncomplete, Lost: ItemFailed}
	for want, rows := range map[Word][2]Word{PartlyFound: {Safe, NotFound}, NotFound: {NotFound, NotFound}, Lost: {Safe, Lost}} {
		for first := range rows {
			all := listItems{}
			for _, w := range []Word{rows[first], rows[1-first]} {
				all.add("list:art", states[w], w, 0)
			}
			if got := all["list:art"].Word(); got != want {
				t.Errorf("%q: got %q, want %q", rows, got, want)
			}
		}
	}
}
