package tracker

import (
	"context"
	"maps"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// holdsTemporarily reports whether this peer should hold a temporary copy, because other
// members are offline or refuse to hold the pin.
func (t *Tracker) holdsTemporarily(ctx context.Context, view *allocation.View, it allocation.Item, p pinset.Pin) bool {
	away, long, _ := t.deps.Absence.Away()
	full := t.deps.Coverage.Declined(p.CID) // members that refuse to hold the pin; usually there are none
	if len(away)+len(full) == 0 || away[t.cfg.Self] {
		return false
	}

	// First assume that no offline member holds the pin. If this peer does not need a
	// temporary copy even then, the pin needs no closer look.
	if len(full) == 0 && !slices.Contains(view.TemporaryHolders(it, away), t.cfg.Self) {
		return false
	}

	at := view.Allocate(it)
	holders := at.Holders
	missing := make(map[peer.ID]bool, len(away)+len(full))
	maps.Copy(missing, away)
	for _, id := range holders {
		if away[id] && !long[id] && t.deps.Coverage.CoveredEarlier(ctx, p, id) {
			delete(missing, id)
		}
	}

	for _, id := range full {
		if slices.Contains(holders, id) && t.deps.Coverage.Refuses(ctx, p, id) {
			missing[id] = true
		}
	}

	if len(missing) == 0 {
		return false
	}
	for _, id := range full {
		if id != t.cfg.Self && !slices.Contains(holders, id) {
			missing[id] = true
		}
	}
	return slices.Contains(view.TemporaryHolders(it, missing), t.cfg.Self)
}

// hasUnableHolder reports whether a member that should hold the item cannot serve its copies.
func (t *Tracker) hasUnableHolder(view *allocation.View, it allocation.Item) bool {
	for id := range t.deps.Absence.Unable() {
		if view.Holds(id, it) {
			return true
		}
	}
	return false
}

// standsIn reports whether this peer has a surplus copy that counts in place of a holder's.
func (o outcome) standsIn() bool {
	e := o.entry
	isIntact := !e.Damaged && !e.Unpinning() && !e.IsUnlisted()
	return o.assigned.standIn > nothing && e.Assigned == nothing && e.Held() >= o.assigned.standIn && isIntact
}

// isHidden reports whether the status leaves out a ledger entry.
func (t *Tracker) isHidden(k cid.Cid, e entry) bool {
	if !e.InTrash() {
		isNewRemnant := e.Parent != "" && e.FirstSeen == 0
		return !e.Exists() || e.IsUnlisted() || isNewRemnant
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	j := t.queue.Find(k)
	return j == nil || !j.Temporary
}
