package volunteer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

var firstCheckIn = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func tallyOf(t *testing.T, store ds.Datastore, placementKeys ...pinset.PlacementKey) *tally {
	t.Helper()
	tl, err := loadTally(t.Context(), store)
	if err == nil {
		err = tl.setUnits(t.Context(), placementKeys)
	}
	if err != nil {
		t.Fatal(err)
	}
	return tl
}

func advance(t *testing.T, tl *tally, d time.Duration) {
	t.Helper()
	if err := tl.advance(t.Context(), d); err != nil {
		t.Fatal(err)
	}
}

func peerNamed(name string) peer.ID {
	hash, _ := multihash.Sum([]byte(name), multihash.SHA2_256, -1)
	return peer.ID(hash)
}

func bitsetOf(units int, rows ...int) bitset {
	b := newBitset(units)
	for _, row := range rows {
		b.add(row)
	}
	return b
}

func tryClaim(t *testing.T, tl *tally, name string, rows ...int) (bitset, error) {
	id := peerNamed(name)
	set := bitsetOf(len(tl.rows), rows...)
	return tl.record(t.Context(), id, claims{time: tl.volunteers[id].Sent + 1, claim: set, have: set}, firstCheckIn)
}

func claimRows(t *testing.T, tl *tally, name string, rows ...int) bitset {
	t.Helper()
	needed, err := tryClaim(t, tl, name, rows...)
	if err != nil {
		t.Fatal(err)
	}
	return needed
}

func wantRows(t *testing.T, got bitset, want ...int) {
	t.Helper()
	if rows := slices.Collect(got.all()); !slices.Equal(rows, want) {
		t.Errorf("got the rows %v, want %v", rows, want)
	}
}

type fullStore struct{ ds.Datastore }

func (fullStore) Put(context.Context, ds.Key, []byte) error { return errors.New("no space left") }

func TestOnlyRecordedVolunteersSeeGaps(t *testing.T) {
	store := ds.NewMapDatastore()
	tl := tallyOf(t, store, 10, 20, 30)
	claimRows(t, tl, "ann", 0)

	tl.store = fullStore{store}
	if needed, err := tryClaim(t, tl, "ann", 1); err == nil || needed != nil {
		t.Errorf("with a full disk: %v, %v", needed, err)
	}
	tl.store = store
	wantRows(t, claimRows(t, tl, "ben", 0), 1, 2)

	for i := range maxVolunteers - 2 {
		claimRows(t, tl, fmt.Sprint(i))
	}
	if needed, err := tryClaim(t, tl, "one too many"); !errors.Is(err, refusedFull) || needed != nil {
		t.Errorf("with a full tally: %v, %v", needed, err)
	}
	wantRows(t, claimRows(t, tl, "ann", 0), 0, 1, 2)
}

func TestFirstVolunteerStaysUntilItsClaimEnds(t *testing.T) {
	store := ds.NewMapDatastore()
	tl := tallyOf(t, store, 10, 20, 30)
	wantRows(t, claimRows(t, tl, "ann", 0, 1), 0, 1, 2)
	advance(t, tl, maxSilence)

	tl = tallyOf(t, store, 10, 20, 30) // a restart
	wantRows(t, claimRows(t, tl, "ben", 0), 2)

	advance(t, tl, time.Hour)
	wantRows(t, claimRows(t, tl, "ben", 0), 0, 1, 2)
	wantRows(t, claimRows(t, tl, "ann", 0), 1, 2)
}

func TestClaimsFollowTheirUnitsIntoNewLists(t *testing.T) {
	store := ds.NewMapDatastore()
	claimRows(t, tallyOf(t, store, 10, 20, 30), "ann", 0, 1)

	// Unit 5 gets the number of unit 20, but not its claim.
	for range 2 {
		wantRows(t, claimRows(t, tallyOf(t, store, 5, 7, 10, 30), "ben"), 0, 1, 3)
	}

	tl := tallyOf(t, store, 5, 7, 10, 30)
	claimRows(t, tl, "ben", 0)
	wantRows(t, claimRows(t, tl, "ann", 0, 2), 1, 2, 3)
	if got := tl.copiesOf(5); got != 2 {
		t.Errorf("got %d copies, want 2", got)
	}
}

func TestLargeListHasFewerVolunteers(t *testing.T) {
	for units, want := range map[int]int{0: 2000, 400_000: 2000, 1_000_000: 800} {
		if got := (&tally{totals: make([]unitTotal, units)}).capacity(); got != want {
			t.Errorf("%d units allow %d volunteers, want %d", units, got, want)
		}
	}
}
