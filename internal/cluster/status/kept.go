package status

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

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

	pins, _ := rp.state.PinsOf(ctx, s.CID) // those in s can have the size of data that was deleted long ago
	return slices.ContainsFunc(pins, func(p pinset.Pin) bool {
		return slices.ContainsFunc(unreachable, func(id peer.ID) bool { return rp.mayHave(id, p) })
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

// mayHave reports whether a holder's last report leaves it open that the holder has the data of a pin.
func (rp *Reporter) mayHave(id peer.ID, p pinset.Pin) bool {
	report := rp.reports.Latest(id)
	hash := copies.ItemHash(p.CID)
	switch {
	case report == nil, report.Except.Refuses(hash), report.Except.Has(hash, copies.NotFound):
		return false
	case p.IsSplit() && p.Manifest == "":
		return slices.Contains(rp.reports.Temporary(p.CID), id)
	case p.IsMeasured(): // its author has brought the data, and can have gone before anybody reported it
		return true
	}
	return !report.At.Before(p.Created) && !report.Except.Lacks(hash)
}
