package volunteer

import (
	"errors"
	"slices"
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// emptyOffer returns the offer of a new volunteer, for units of one byte.
func emptyOffer(self peer.ID, space uint64, placementKeys ...pinset.PlacementKey) offer {
	o := offer{self: self, space: space}
	for _, p := range placementKeys {
		o.units = append(o.units, candidate{placementKey: p, size: 1, allowed: true})
	}
	return o
}

func pinChosen(o offer, chosen bitset) {
	for i := range o.units {
		c := &o.units[i]
		c.pinned = chosen.has(i)
		c.arrived = c.arrived && c.pinned
	}
}

func negotiateWith(t *testing.T, tl *tally, s *standing, o offer, now time.Time) bitset {
	chosen, err := s.negotiate(o, "publisher", now, func(told claims) (bitset, error) { return tl.record(t.Context(), o.self, told, now) })
	if err != nil {
		t.Fatal(err)
	}
	return chosen.units
}

func TestGapDisplacesDataOnlyAfterAWeekWithThePublisher(t *testing.T) {
	tl := tallyOf(t, ds.NewMapDatastore(), 10, 20)
	claimRows(t, tl, "ann", 0)
	o := emptyOffer("ben", 1, 10, 20)
	o.units[0].pinned = true
	o.units[0].arrived = true

	s := &standing{Publisher: "former publisher", Met: firstCheckIn.AddDate(-1, 0, 0)}
	wantRows(t, negotiateWith(t, tl, s, o, firstCheckIn), 0)
	wantRows(t, negotiateWith(t, tl, s, o, firstCheckIn.Add(firstWeek-time.Hour)), 0)
	wantRows(t, negotiateWith(t, tl, s, o, firstCheckIn.Add(firstWeek)), 1)
}

func TestGapIsNotTakenWithoutARecordedClaim(t *testing.T) {
	o := emptyOffer("ben", 1, 10, 20)
	o.units[0].pinned = true

	chosen, err := new(standing).negotiate(o, "publisher", firstCheckIn, func(told claims) (bitset, error) {
		if told.claim.has(1) {
			return nil, refusedBusy
		}
		return bitsetOf(2, 1), nil
	})
	if !errors.Is(err, refusedBusy) {
		t.Errorf("got the error %v", err)
	}
	wantRows(t, chosen.units, 0)
}

func TestClaimEndsIfTheUnitDoesNotArrive(t *testing.T) {
	tl := tallyOf(t, ds.NewMapDatastore(), 10)
	o := emptyOffer("ben", 1, 10)
	s := new(standing)
	pinChosen(o, negotiateWith(t, tl, s, o, firstCheckIn))

	negotiateWith(t, tl, s, o, firstCheckIn.AddDate(0, 0, 30))
	wantRows(t, claimRows(t, tl, "ann"))

	wantRows(t, negotiateWith(t, tl, s, o, firstCheckIn.AddDate(0, 0, 31)), 0) // it keeps trying
	wantRows(t, claimRows(t, tl, "ann"), 0)

	o.units[0].arrived = true
	negotiateWith(t, tl, s, o, firstCheckIn) // with a clock that was set back
	wantRows(t, claimRows(t, tl, "ann"))
}

func TestArrivingShareCausesOnlyAFewCheckIns(t *testing.T) {
	placementKeys := make([]pinset.PlacementKey, 100)
	for i := range placementKeys {
		placementKeys[i] = pinset.PlacementKey(i + 1)
	}
	tl := tallyOf(t, ds.NewMapDatastore(), placementKeys...)
	o := emptyOffer("ben", 100, placementKeys...)
	s := new(standing)
	pinChosen(o, negotiateWith(t, tl, s, o, firstCheckIn))

	var reported []int
	for i := range o.units {
		o.units[i].arrived = true
		if s.hasNews(o) {
			negotiateWith(t, tl, s, o, firstCheckIn)
			reported = append(reported, i+1)
		}
	}
	if want := []int{50, 75, 88, 94, 99}; !slices.Equal(reported, want) {
		t.Errorf("checked in with %v units, want %v", reported, want)
	}
}
