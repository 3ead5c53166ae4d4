package wait

import (
	"math"
	"testing"
	"time"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	b := Backoff{First: time.Second, Max: 5 * time.Second}
	for range 2 {
		for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
			if got := b.Next(); got != seconds*time.Second {
				t.Errorf("%v, want %v", got, seconds*time.Second)
			}
		}
		b.Reset()
	}
}

func TestBackoffDoesNotOverflow(t *testing.T) {
	for _, failures := range []int{40, 63, 64, math.MaxInt} {
		if got := (Backoff{First: time.Second}).After(failures); got != math.MaxInt64 {
			t.Errorf("after %d failures: %v", failures, got)
		}
	}
}
