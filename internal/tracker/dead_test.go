//go:build secondtier

package tracker

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const (
	deadOnes = 10_000
	goodOnes = 100
	goodFrom = 1_000_000 // number of the first CID that has a provider
)

// goodTime returns how long it takes to fetch items that have a provider if many CIDs
// without one are queued before them. Each fetch runs at 1 MB/s.
func (r *rig) goodTime(dead int, before time.Duration, sizes []uint64) time.Duration {
	r.world.SimulatedDAG = func(c cid.Cid) (pinset.Progress, bool) {
		for i, size := range sizes {
			if c == testCID(goodFrom+uint64(i)) {
				return pinset.Progress{Blocks: 1 + size/262144, Bytes: size}, true
			}
		}
		return pinset.Progress{}, false
	}

	r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: 1_000_000})
	r.start()
	defer r.stop()
	settle(time.Second) // later pins count as new, not as found at the start
	r.pinMany(dead)
	settle(before)
	var good []pinset.Pin
	for i := range sizes {
		good = append(good, pinAt(testCID(goodFrom+uint64(i)), "good"))
	}

	begin := time.Now()
	r.sets.pin(good...)
	for r.Stats().Assigned < uint64(len(sizes)) {
		settle(10 * time.Millisecond)
		if time.Since(begin) > 24*time.Hour {
			r.t.Fatalf("after a day %+v", r.Stats())
		}
	}
	return time.Since(begin)
}

// 10,000 CIDs without a provider delay 100 CIDs with one by less than a tenth, whenever
// they were pinned.
func TestDeadCIDsDelayGoodOnesByLessThanATenth(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	t.Parallel()
	rng := rand.New(rand.NewPCG(7, 8))
	for i := range tiertest.Pick[int64](t, 1, 6) {
		before := time.Duration(i * rng.Int64N(int64(2*time.Minute))) // 0 in the first round
		sizes := make([]uint64, goodOnes)
		most := 2_000_000 + rng.Int64N(20_000_000)
		for i := range sizes { // similar sizes, because otherwise the result depends on when the largest item is fetched
			sizes[i] = uint64(most - rng.Int64N(most/10))
		}

		var alone, behind time.Duration
		synctest.Test(t, func(t *testing.T) { alone = newRig(t).goodTime(0, before, sizes) })
		synctest.Test(t, func(t *testing.T) { behind = newRig(t).goodTime(deadOnes, before, sizes) })
		t.Logf("up to %d kB each, %s after the dead ones: %s alone, %s behind them", most/1000, before.Round(time.Second), alone, behind)
		if behind > alone*11/10 {
			t.Errorf("up to %d kB each, %s after the dead ones: %s alone, %s behind them", most/1000, before.Round(time.Second), alone, behind)
		}
	}
}
