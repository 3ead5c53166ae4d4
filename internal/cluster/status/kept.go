package status

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// CountsAsPinned reports whether a CID has a copy, or IsKeptOffline. A member's silence does not change that.
func (rp *Reporter) CountsAsPinned(ctx context.Context, s pinset.Summary) bool {
	return s.Copies > 0 || s.Had && rp.IsKeptOffline(ctx, s)
}

// IsKeptOffline reports whether a CID has had a copy since it was pinned, and a member that may still have
// it does not answer. That member's last report stops counting when the pin or the policy changes, or when
// it stays away. So this is no count of copies: nothing is safe or deleted because of it.
func (rp *Reporter) IsKeptOffline(ctx context.Context, s pinset.Summary) bool {
	if s.Path != nil {
		isMissing := func(pin pinset.Summary) bool { return pin.Copies == 0 && !rp.IsKeptOffline(ctx, pin) }
		return s.Path.Target != "" && !slices.ContainsFunc(s.Path.Pins, isMissing)
	}
	if !s.Had || s.Split != nil && s.Split.Gaps > 0 {
		return false
	}

	unreachable := rp.unreachableHolders(s)
	if len(unreachable) == 0 {
		return false
	}

	pins := slices.Clone(s.Pins)
	if slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Mode == pinset.Recursive }) {
		pins = slices.DeleteFunc(pins, func(p pinset.Pin) bool { return p.Mode == pinset.Direct })
	}
	return slices.ContainsFunc(pins, func(p pinset.Pin) bool {
		return slices.ContainsFunc(unreachable, func(id peer.ID) bool { return rp.mayHave(ctx, id, p) })
	})
}

// unreachableHolders returns the members that do not answer, and should hold a CID or have reported a temporary copy.
func (rp *Reporter) unreachableHolders(s pinset.Summary) (ids []peer.ID) {
	answering := rp.members.Answering()
	answering[rp.self] = true
	for _, h := range s.Holdings {
		if !h.Answers() {
			delete(answering, h.Peer)
		}
		if h.Assigned {
			ids = append(ids, h.Peer)
		}
	}

	ids = append(ids, rp.reports.Temporary(s.CID)...)
	return slices.DeleteFunc(ids, func(id peer.ID) bool { return answering[id] })
}

// mayHave reports whether a holder has been there since a pin was made, and has not said that it lacks the data.
func (rp *Reporter) mayHave(ctx context.Context, id peer.ID, p pinset.Pin) bool {
	report := rp.reports.Latest(id)
	switch {
	case report == nil, report.Except.Lacks(copies.ItemHash(p.CID)):
		return false
	case p.IsSplit() && p.Manifest == "":
		return slices.Contains(rp.reports.Temporary(p.CID), id)
	}

	heard := max(report.At.Unix(), rp.members.LastSeen(id).Unix())
	return heard > p.Created.Unix() || rp.reports.Knows(ctx, report, p.Key())
}
