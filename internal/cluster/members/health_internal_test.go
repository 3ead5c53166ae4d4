package members

import (
	"slices"
	"testing"
	"time"
)

func TestLowerMedian(t *testing.T) {
	const h = time.Hour
	for _, tc := range []struct {
		offsets []time.Duration
		want    time.Duration
	}{
		{[]time.Duration{0}, 0},
		{[]time.Duration{0, -h}, -h},
		{[]time.Duration{0, h}, 0},
		{[]time.Duration{0, -h, h}, 0},
		{[]time.Duration{0, h, h}, h},
		{[]time.Duration{0, -2 * h, -h, h}, -h},
	} {
		if got := lowerMedian(slices.Clone(tc.offsets)); got != tc.want {
			t.Errorf("of %v: %v, want %v", tc.offsets, got, tc.want)
		}
	}
}
