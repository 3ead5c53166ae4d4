package tracker

import "github.com/pinfold/pinfold/tracker/internal/ledger"

type (
	extent = ledger.Extent
	entry  = ledger.Entry
	item   = ledger.Item
	change = ledger.Change
)

const (
	nothing  = ledger.Nothing
	oneBlock = ledger.OneBlock
	wholeDAG = ledger.WholeDAG
)

type pinPrefix = ledger.PinPrefix

func recordAssignment(e *entry, w assignment, pinCount int) {
	e.Assigned, e.Seen = w.extent, e.Seen || pinCount > 0
	e.Temporary = max(e.Temporary, w.temporary)
	if e.Cut && max(w.extent, w.temporary) > nothing {
		e.Cut, e.Requested, e.Accepted = false, false, false
	}
	if w.extent >= max(e.Held(), e.Temporary) { // this peer holds no more than what is assigned to it
		e.Covered, e.Temporary = 0, nothing
	}
}
