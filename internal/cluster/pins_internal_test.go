package cluster

import (
	"testing"
	"time"
)

func TestRemovingMuchOfThePinsetIsRefused(t *testing.T) {
	start := time.Unix(1e9, 0)
	type removal struct {
		at      time.Duration
		times   int // number of pins that are removed one by one, and allowed
		pins    uint64
		percent uint64
		planned uint64
		refused bool // the next one
	}

	for _, tc := range []struct {
		name     string
		removals []removal
	}{
		{"one of many", []removal{{0, 0, 1000, 20, 0, false}}},
		{"a fifth together", []removal{{0, 0, 1000, 20, 200, false}}},
		{"more than a fifth together", []removal{{0, 0, 1000, 20, 201, true}}},
		{"all of a small pinset", []removal{{0, 0, 20, 20, 20, false}}},
		{"all of a slightly larger pinset", []removal{{0, 0, 21, 20, 21, true}}},
		{"more than a fifth one by one", []removal{{0, 199, 1000, 20, 0, false}, {time.Minute, 0, 800, 20, 0, true}}},
		{"refused removals do not count", []removal{{0, 0, 1000, 20, 500, true}, {0, 0, 1000, 20, 200, false}}},
		{"the period ends", []removal{{0, 199, 1000, 20, 0, false}, {removalPeriod - time.Second, 0, 800, 20, 0, true}, {removalPeriod, 159, 800, 20, 0, false}}},
		{"the limit is 0 %", []removal{{0, 19, 1000, 0, 0, false}, {0, 0, 980, 0, 0, true}}},
		{"the limit is 100 %", []removal{{0, 0, 1000, 100, 1000, false}, {0, 998, 999, 100, 0, false}}},
		{"the clock is set back", []removal{{time.Hour, 199, 1000, 20, 0, false}, {0, 0, 800, 20, 0, true}}},
	} {
		var g removalGuard
		for i, r := range tc.removals {
			for n := range r.times {
				if err := g.allow(start.Add(r.at), r.pins-uint64(n), 1, 1, r.percent); err != nil {
					t.Fatalf("%s, step %d, removal %d: %v", tc.name, i+1, n+1, err)
				}
			}
			if err := g.allow(start.Add(r.at), r.pins-uint64(r.times), max(r.planned, 1), 1, r.percent); (err != nil) != r.refused {
				t.Errorf("%s, step %d: %v, want refused %v", tc.name, i+1, err, r.refused)
			}
		}
	}
}
