package scheduler

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/pinset"
)

// When a partition heals, each member that returns causes an inspection.
func TestEarlyInspectionsDoNotDelayTheRecheck(t *testing.T) {
	j := &queue.Job{}
	surplus := Outcome{Entry: ledger.Entry{Actual: ledger.DepthOf(pinset.Recursive)}}
	began := time.Unix(1000, 0)
	var at time.Time
	for i := range 6 {
		at = nextRecheck(j, surplus, began.Add(time.Duration(i)*time.Second), time.Minute)
	}

	if pause := at.Sub(began); pause > 75*time.Second {
		t.Errorf("the first pause is %v, want about a minute", pause)
	}
	if pause := nextRecheck(j, surplus, at, time.Minute).Sub(at); pause < 90*time.Second {
		t.Errorf("the second pause is %v, want about two minutes", pause)
	}
}
