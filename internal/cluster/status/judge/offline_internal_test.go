package judge

import (
	"testing"
	"time"
)

func TestSameOfflineMemberComesFirstAfterARestart(t *testing.T) {
	stored := time.Unix(1_800_000_000, 0)
	for _, fraction := range []time.Duration{time.Millisecond, 0} { // a restart drops it
		offline := []MissingCopy{
			{Name: "ann", Since: stored.Add(-time.Second)},
			{Name: "bob", Since: stored},
			{Name: "cat", Since: stored.Add(fraction)},
		}
		sortOffline(offline)
		if got := offline[0].Name; got != "bob" {
			t.Errorf("with a fraction of %v, %s comes first, want bob", fraction, got)
		}
	}
}
