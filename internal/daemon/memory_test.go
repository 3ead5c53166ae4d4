package daemon

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemoryIsReleasedOnceAfterABurst(t *testing.T) {
	for gogc, want := range map[string]uint32{"": 1, "off": 0} {
		t.Setenv("GOGC", gogc)
		synctest.Test(t, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			runtime.KeepAlive(make([]byte, burstBytes))

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			ReleaseMemory(ctx)

			runtime.ReadMemStats(&after)
			if got := after.NumForcedGC - before.NumForcedGC; got != want {
				t.Errorf("GOGC=%s: %d collections, want %d", gogc, got, want)
			}
		})
	}
}

func TestBurstEndsWhenTheProgramIsCalm(t *testing.T) {
	var b burst
	for _, step := range []struct {
		name                string
		allocatedMB, liveMB uint64
		want                bool
	}{
		{"busy", 100, 10, false},
		{"calm", 101, 10, true},
		{"still calm", 102, 10, false},
		{"busy again", 200, 500, false},
		{"calm, with little garbage for such a heap", 200, 500, false},
	} {
		if got := b.hasEnded(step.allocatedMB<<20, step.liveMB<<20); got != step.want {
			t.Errorf("%s: ended = %t, want %t", step.name, got, step.want)
		}
	}
}
