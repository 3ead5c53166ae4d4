package daemon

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

func TestCollectorIsTightUntilTheLastScanEnds(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(150))

	endFirst, endSecond := TightenCollector(), TightenCollector()
	endFirst()
	wantGCPercent(t, "during the second scan", tightPercent)
	endSecond()
	wantGCPercent(t, "after both", 150)
}

func TestScanKeepsTheUsersGOGC(t *testing.T) {
	t.Setenv("GOGC", "150")
	defer debug.SetGCPercent(debug.SetGCPercent(150))

	defer TightenCollector()()
	wantGCPercent(t, "during a scan", 150)
}
