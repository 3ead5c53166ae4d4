package tracker

import (
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// standsIn reports whether this peer has a surplus copy that counts in place of a holder's.
func (o outcome) standsIn() bool {
	e := o.entry
	isIntact := !e.Damaged && !e.Unpinning() && !e.IsUnlisted()
	return o.assigned.StandIn > ledger.Nothing && e.Assigned == ledger.Nothing && e.Held() >= o.assigned.StandIn && isIntact
}

// isHidden reports whether the status leaves out a ledger entry.
func (t *Tracker) isHidden(k cid.Cid, e ledger.Entry) bool {
	if !e.InTrash() {
		isNewRemnant := e.Parent != "" && e.FirstSeen == 0
		return !e.Exists() || e.IsUnlisted() || isNewRemnant
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	j := t.queue.Find(k)
	return j == nil || !j.Temporary
}
