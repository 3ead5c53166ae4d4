package attempt

import (
	"testing"
	"time"
)

func TestSpeedCountsOnlyWhatArrivesNow(t *testing.T) {
	var s speed
	began := time.Now()
	at := func(second int) time.Time { return began.Add(time.Duration(second) * time.Second) }
	const there = 1 << 30
	for second := range 60 {
		s.note(at(second), there+1000*uint64(second))
		if got := s.perSecond(at(second)); got != 1000*uint64(min(second, 1)) {
			t.Fatalf("after %d seconds: %d", second, got)
		}
	}

	s.note(at(70), there+59_000)
	if got := s.perSecond(at(70)); got != 0 {
		t.Errorf("while nothing arrives: %d", got)
	}
}
