//go:build secondtier

package volunteer

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// lie reports whether false volunteers claim a unit on a day. position says where the unit is in
// the archive, from 0 to 1, and held whether an honest volunteer has it.
type lie func(day int, position float64, held bool) bool

func TestVolunteersCoverAnArchiveForAYear(t *testing.T) {
	tiertest.Second(t, "models several years")
	random := coverageOfYears(t, false, nil)
	honest := coverageOfYears(t, true, nil)
	t.Logf("random choice covers %.1f %%, and gaps first %.1f %%", random, honest)
	if honest < 95 {
		t.Error("want at least 95 %")
	}

	for name, lie := range map[string]lie{
		"all":                    func(int, float64, bool) bool { return true },
		"half":                   func(_ int, position float64, _ bool) bool { return position < 0.5 },
		"nine tenths":            func(_ int, position float64, _ bool) bool { return position < 0.9 },
		"another half each week": func(day int, position float64, _ bool) bool { return int(2*position) == day/7%2 },
		"what others hold":       func(_ int, _ float64, held bool) bool { return held },
	} {
		t.Run("liars claim "+name, func(t *testing.T) {
			if name != "all" {
				tiertest.Release(t, "each lie takes another year")
			}
			covered := coverageOfYears(t, true, lie)
			t.Logf("%.1f %% are covered", covered)
			if covered < random-2 {
				t.Errorf("want at least %.1f %%", random-2)
			}
		})
	}
}

// coverageOfYears returns the percent of an archive that honest volunteers have, averaged from day 60.
func coverageOfYears(t *testing.T, checksIn bool, lie lie) float64 {
	var sum, days float64
	for seed := range tiertest.Pick(t, 1, 3) {
		y := modelYear{t: t, dice: rand.New(rand.NewPCG(uint64(seed), 0)), checksIn: checksIn, lie: lie}
		for range tiertest.Pick(t, 500, 1000) {
			y.placementKeys = append(y.placementKeys, pinset.PlacementKey(y.dice.Uint64()))
		}
		y.tally = tallyOf(t, ds.NewMapDatastore(), y.placementKeys...)

		for day := range 365 {
			y.live(day)
			if day >= 60 {
				sum += 100 * float64(len(slices.Collect(y.held().all()))) / float64(len(y.placementKeys))
				days++
			}
		}
	}
	return sum / days
}

// modelYear is an archive of equal units, of which a thousandth is replaced each day. About 50
// volunteers together lend its size, in unequal amounts. Half of them stay for a month on average,
// and half for two years. Each is online on four days of five, and away for three weeks a year.
// Downloads take no time.
type modelYear struct {
	t        *testing.T
	dice     *rand.Rand
	checksIn bool
	lie      lie // of ten false volunteers, or nil

	placementKeys []pinset.PlacementKey
	tally         *tally
	crowd         []*modelVolunteer
}

type modelVolunteer struct {
	offer    offer
	standing standing
	has      bitset
	leaves   float64 // the day
	returns  int     // the day
}

func (y *modelYear) live(day int) {
	now := firstCheckIn.AddDate(0, 0, day)
	y.crowd = slices.DeleteFunc(y.crowd, func(v *modelVolunteer) bool { return v.leaves <= float64(day) })
	y.replaceUnits()
	advance(y.t, y.tally, 24*time.Hour)

	var online []*modelVolunteer
	var lent uint64
	for _, v := range y.crowd {
		lent += v.offer.space
		if y.dice.IntN(365) == 0 {
			v.returns = day + 21
		}
		if y.dice.IntN(5) > 0 && day >= v.returns {
			online = append(online, v)
		}
	}
	for int(lent) < len(y.placementKeys)*min(day+1, 30)/30 {
		v := y.arrive(day)
		lent += v.offer.space
		online = append(online, v)
	}

	if y.lie != nil {
		y.tellLie(day, now)
	}
	y.dice.Shuffle(len(online), func(i, j int) { online[i], online[j] = online[j], online[i] })
	for _, v := range online {
		y.visit(v, now)
	}
}

func (y *modelYear) replaceUnits() {
	for i := range y.placementKeys {
		if y.dice.IntN(1000) > 0 {
			continue
		}
		y.placementKeys[i] = pinset.PlacementKey(y.dice.Uint64())
		for _, v := range y.crowd {
			v.offer.units[i] = candidate{placementKey: y.placementKeys[i], size: 1, allowed: true}
		}
	}
	if err := y.tally.setUnits(y.t.Context(), y.placementKeys); err != nil {
		y.t.Fatal(err)
	}
}

func (y *modelYear) arrive(day int) *modelVolunteer {
	units := float64(len(y.placementKeys))
	space := math.Round(units / 50 * math.Exp(0.8*y.dice.NormFloat64()-0.32))
	stay := []float64{30, 730}[y.dice.IntN(2)] * y.dice.ExpFloat64()

	id := peer.ID(fmt.Sprint(y.dice.Uint64()))
	v := &modelVolunteer{offer: emptyOffer(id, uint64(max(1, min(space, units/5))), y.placementKeys...), leaves: float64(day) + stay}
	y.crowd = append(y.crowd, v)
	return v
}

func (y *modelYear) tellLie(day int, now time.Time) {
	held := y.held()
	told := newBitset(len(y.placementKeys))
	for i := range y.placementKeys {
		if y.lie(day, float64(i)/float64(len(y.placementKeys)), held.has(i)) {
			told.add(i)
		}
	}

	for i := range 10 {
		if _, err := y.tally.record(y.t.Context(), peer.ID(fmt.Sprint("liar", i)), claims{time: now.UnixMicro(), claim: told, have: told}, now); err != nil {
			y.t.Fatal(err)
		}
	}
}

func (y *modelYear) visit(v *modelVolunteer, now time.Time) {
	for i := range v.has.all() {
		v.offer.units[i].arrived = v.offer.units[i].pinned
	}

	if y.checksIn {
		v.has = negotiateWith(y.t, y.tally, &v.standing, v.offer, now)
	} else {
		v.has = choose(v.offer, needs{}).units
	}

	if kept := len(slices.Collect(v.has.all())); kept > int(v.offer.space) {
		y.t.Fatalf("a volunteer with space for %d units keeps %d", v.offer.space, kept)
	}
	pinChosen(v.offer, v.has)
}

// held returns the units that an honest volunteer has.
func (y *modelYear) held() bitset {
	held := newBitset(len(y.placementKeys))
	for _, v := range y.crowd {
		for i := range v.has.all() {
			if v.offer.units[i].pinned { // not replaced since
				held.add(i)
			}
		}
	}
	return held
}
