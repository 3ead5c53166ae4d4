package tracker

import (
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

func recordAssignment(e *ledger.Entry, w holders.Assignment, pinCount int) {
	e.Assigned, e.Seen = w.Extent, e.Seen || pinCount > 0
	e.Temporary = max(e.Temporary, w.Temporary)
	if e.Cut && max(w.Extent, w.Temporary) > ledger.Nothing {
		e.Cut, e.Requested, e.Accepted = false, false, false
	}
	if w.Extent >= max(e.Held(), e.Temporary) { // this peer holds no more than what is assigned to it
		e.Covered, e.Temporary = 0, ledger.Nothing
	}
}
