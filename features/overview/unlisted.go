package overview

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/pinset"
)

// unlisted counts the items that lack a copy, but for which survey.listed has no room.
type unlisted struct {
	states    map[uint64]ItemState // by the hash of the CID; without the items that are safe
	asRows    map[uint64]ItemState // like states, but with the state that a row gives to its lists
	sum       *tally               // counts only the items in states, but also has the missing copies of the safe ones
	standings map[uint64]Standing  // for the items in states whose Standing has more than the state
	offline   int                  // number of items that only members who are offline have
}

func newUnlisted(self peer.ID) *unlisted {
	return &unlisted{states: map[uint64]ItemState{}, standings: map[uint64]Standing{}, asRows: map[uint64]ItemState{}, sum: newTally(self)}
}

func (u *unlisted) add(it *incomplete, state Item) {
	u.sum.addUncounted(it, state)
	if state.State == ItemSafe {
		return
	}

	u.sum.countRows(state, rowsOf(it.Pins, nil))
	if slices.ContainsFunc(it.Pins, isRow) {
		u.asRows[hashOf(it.CID)] = it.asRow(state)
	}
	u.states[hashOf(it.CID)] = state.State
	if standing := it.standing(state.State); standing != (Standing{State: state.State}) {
		u.standings[hashOf(it.CID)] = standing
	}
	if isOnlyOffline(state) {
		u.offline++
	}
}

// inspectQuickly is like inspect, but does not read the state again. It returns nil for the
// items that only inspect can count.
func (sv *Surveyor) inspectQuickly(ctx context.Context, s *scan, pins []pinset.Pin) *incomplete {
	p := &pins[0]
	isPlain := len(pins) == 1 && !p.Split && !p.IsPlaceholder() && p.Size < pinset.LargeDAG
	if !isPlain || p.Address != "" || len(sv.reports.Declined(p.CID)) > 0 || len(sv.reports.Temporary(p.CID)) > 0 {
		return nil
	}

	a := copies.Assign(s.view, pins, p.Size)
	var holdings []pinset.Holding
	for _, id := range a.Holders {
		if s.except[id] {
			return nil
		}

		l := pinset.Local{CID: p.CID, Mode: a.Mode, Status: s.reports.Status(ctx, p, id)}
		l.NoNetwork = l.Status == pinset.StatusWaiting && sv.reports.LackedNetwork(p.CID, id)
		holdings = append(holdings, pinset.Holding{
			Peer: id, Name: s.now.name(id), Assigned: true, Required: slices.Contains(a.Required, id),
			Local: l,
		})
	}

	it := &incomplete{Summary: a.Summary(p.CID, holdings), size: p.Size}
	if it.Copies == 0 {
		had, err := pinset.EverHad(ctx, sv.state, p.CID, pins...)
		if err != nil || sv.hasRemnants(ctx, s, p.CID) {
			return nil
		}
		it.Had = had
	}
	if it.Short > 0 && len(s.offline) > 0 {
		it.spares = sv.spares(it.Summary, it.size, s.offline)
	}
	return it
}
