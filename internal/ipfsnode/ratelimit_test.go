package ipfsnode

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestRateLimit(t *testing.T) {
	for _, tc := range []struct {
		name      string
		perSecond uint64
		size      int
		times     int
		want      time.Duration
	}{
		{"no limit", 0, 1 << 20, 1000, 0},
		{"small blocks", 1 << 20, 1 << 10, 60 << 10, 56 * time.Second},
		{"large blocks", 1 << 20, 2 << 20, 30, 56 * time.Second},
		{"larger than the burst", 1 << 20, 60 << 20, 1, 56 * time.Second},
		{"fast", 1 << 30, 1 << 20, 10 << 10, 9*time.Second + 750*time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLimiter(tc.perSecond)
			start := time.Now()
			for range tc.times {
				if err := waitBytes(t.Context(), l, tc.size); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(start); took < tc.want-time.Millisecond || took > tc.want+time.Second {
				t.Errorf("%s: %d bytes took %s, want %s", tc.name, tc.size*tc.times, took, tc.want)
			}
		})
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := waitBytes(ctx, newLimiter(1), 5<<20); !errors.Is(err, context.Canceled) {
		t.Errorf("with a cancelled context: %v", err)
	}
}
