package status

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// withAddresses lowers the status of a CID to that of what its pins need to stay readable under their
// addresses. A file needs its way, and an alias needs its file.
func (rp *Reporter) withAddresses(ctx context.Context, s pinset.Summary) (pinset.Summary, error) {
	for _, p := range s.Pins {
		var needed pinset.Summary
		var err error
		switch {
		case p.IsLookup() && p.Address != "":
			s.Reason = "the members are looking up " + p.Address
			if why := p.WhyNotFound(); why != "" {
				s.Reason = p.Address + " was not found, and the members keep searching: " + why
			}
			continue
		case p.NeedsWay():
			needed, err = rp.wayOf(ctx, p)
			needed.Reason = cmp.Or(needed.Reason, "the folders on the path of "+p.Address+" lack copies")
		case p.AliasOf().Defined():
			needed, err = rp.splitOrWhole(ctx, p.AliasOf())
			needed.Reason = cmp.Or(needed.Reason, "the file to which "+p.Address+" leads lacks copies")
		default:
			continue
		}

		if err != nil {
			return s, err
		}
		s = lowerTo(s, needed)
	}
	return s, nil
}

func (rp *Reporter) splitOrWhole(ctx context.Context, k cid.Cid) (pinset.Summary, error) {
	s, err := rp.reportedCopies(ctx, k)
	if err != nil {
		return s, err
	}
	return rp.withSplit(ctx, s)
}

// wayOf returns the copies of a pin's way. The result has no pins if there is none yet.
func (rp *Reporter) wayOf(ctx context.Context, p pinset.Pin) (pinset.Summary, error) {
	for way, err := range rp.state.QueryPins(ctx, pinset.PinQuery{Owner: p.OwnerOfWays(), Owned: true}) {
		if err != nil {
			return pinset.Summary{}, err
		}
		if way.HasAddress(p.Address) {
			return rp.reportedCopies(ctx, way.CID)
		}
	}
	return pinset.Summary{}, nil
}

// lowerTo returns s with the missing copies of other data that it needs. If the data is not even
// pinned, one copy is missing at least. A member's copy then counts only if it has both.
func lowerTo(s, needed pinset.Summary) pinset.Summary {
	isPinned := len(needed.Pins) > 0
	if !isPinned {
		needed.Short = max(1, s.Want.Min)
	}
	if needed.Short <= s.Short {
		return s
	}

	s.Copies, s.Short, s.Reason = min(s.Copies, needed.Copies), needed.Short, needed.Reason
	s.Holdings = slices.Clone(s.Holdings)
	for i := range s.Holdings {
		h := &s.Holdings[i]
		j := slices.IndexFunc(needed.Holdings, func(other pinset.Holding) bool { return other.Peer == h.Peer })
		switch {
		case h.Status != pinset.StatusPinned:
		case j >= 0:
			h.Status, h.Error = needed.Holdings[j].Status, needed.Holdings[j].Error
		case !isPinned:
			h.Status = pinset.StatusQueued
		}
	}
	return s
}
