package follow

import (
	"runtime/debug"
	"testing"
)

func wantGCPercent(t *testing.T, when string, want int) {
	t.Helper()
	got := debug.SetGCPercent(want)
	if got != want {
		t.Errorf("%s: GOGC = %d, want %d", when, got, want)
	}
}

func TestCollectorIsTightUntilTheLastPassEnds(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(150))

	endFirst, endSecond := tightenCollector(), tightenCollector()
	endFirst()
	wantGCPercent(t, "during the second pass", tightPercent)
	endSecond()
	wantGCPercent(t, "after both", 150)
}

func TestPassKeepsTheUsersGOGC(t *testing.T) {
	t.Setenv("GOGC", "150")
	defer debug.SetGCPercent(debug.SetGCPercent(150))

	defer tightenCollector()()
	wantGCPercent(t, "during a pass", 150)
}
