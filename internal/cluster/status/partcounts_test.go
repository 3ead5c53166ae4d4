package status_test

import (
	"math/rand"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestSumOfPartsEqualsFullCount(t *testing.T) {
	anyOrder := cmpopts.SortSlices(func(a, b pinset.PartCopies) int { return pinset.CompareCIDs(a.CID, b.CID) })
	for seed := range int64(tiertest.Pick(t, 2, 12)) {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, 5)
			me := r.Peers[0]
			events := clustertest.RandomEvents{Rig: r, Rand: rand.New(rand.NewSource(seed))}
			for step := range 120 {
				event := events.Next()
				for _, p := range memberstest.Value(me.SplitPins(t.Context())) {
					got := memberstest.Value(me.SplitOf(t.Context(), p))
					want := memberstest.Value(me.CountAllParts(t.Context(), p))
					memberstest.Must(t, 0, me.AddEachPart(t.Context(), pinset.Summary{Pins: []pinset.Pin{p}, Split: got}))
					if diff := cmp.Diff(want, got, clustertest.Same(), anyOrder, cmpopts.EquateEmpty()); diff != "" {
						t.Fatalf("seed %d, step %d, %s:\n%s", seed, step, event, diff)
					}
				}
			}
		})
	}
}
