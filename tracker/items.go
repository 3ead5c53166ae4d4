package tracker

import (
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/retention"
)

func recordAssignment(e *ledger.Entry, w holders.Assignment, pinCount int) {
	e.Assigned, e.Seen = w.Extent, e.Seen || pinCount > 0
	e.Temporary = max(e.Temporary, w.Temporary)
	if max(w.Extent, w.Temporary) > ledger.Nothing {
		e.Apply(retention.Wanted{})
	}
	if w.Extent >= max(e.Held(), e.Temporary) { // this peer holds no more than what is assigned to it
		e.Temporary = ledger.Nothing
		e.Apply(retention.Needed{})
	}
}
