package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// splitInterval is the time between two looks of Watch at a split pin, if a look takes no time.
const splitInterval = 250 * time.Millisecond

// withParts completes the status of a CID with the copies of its parts, and of what its addresses need.
func (rp *Reporter) withParts(ctx context.Context, s pinset.Summary) (pinset.Summary, error) {
	s, err := rp.withSplit(ctx, s)
	if err != nil {
		return s, err
	}
	return rp.withPaths(ctx, s, rp.reportedData)
}

// withSplit adds the copies of parts to the status of a CID. A split pin has as many copies as its worst part. Whole
// copies from the time before it was split count, too. Each member that has or should have parts
// gets a Holding for its share, which is pinned once the member has the whole share. A pin with gaps has
// no copies, whether it is split or not, and gets the field Remnant.
func (rp *Reporter) withSplit(ctx context.Context, s pinset.Summary) (pinset.Summary, error) {
	var err error
	if s.Split, err = rp.bestSplit(ctx, s.Pins, false); err != nil {
		return s, err
	}

	if s.Split == nil {
		return rp.withRemnant(ctx, s)
	}
	for _, h := range s.Holdings {
		if h.Status == pinset.StatusPinned && h.Mode == pinset.Recursive {
			s.Split.Whole = append(s.Split.Whole, h.Peer)
		}
	}

	s.Shortage = cmp.Or(s.Shortage, s.Split.Shortage)

	// Show the copies of the parts, unless there are more whole copies. The pin is then short if the parts lack
	// copies, or if they have fewer than s.Copies+s.Short, which covers what the CID's other pins need.
	if a := s.Split; a.Gaps == 0 && a.Copies >= s.Copies {
		s.Copies, s.Short = a.Copies, max(a.Short, s.Short+s.Copies-a.Copies)
	}
	s.Holdings = slices.DeleteFunc(slices.Clone(s.Holdings), func(h pinset.Holding) bool { return !h.Assigned && h.Status != pinset.StatusPinned })
	s.Allocation = slices.Clip(s.Allocation)
	for _, m := range s.Split.Members {
		if !slices.Contains(s.Allocation, m.Peer) {
			s.Allocation = append(s.Allocation, m.Peer)
		}
		if !slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == m.Peer }) {
			s.Holdings = append(s.Holdings, rp.shareHolding(s, m))
		}
	}
	if s.Copies == 0 {
		s.Short = max(s.Short, 1)
	}
	return rp.withRemnant(ctx, s)
}

// isBetter reports whether the parts of one pin keep a CID better than those of another.
func isBetter(a, b *pinset.SplitStatus) bool {
	if a.Copies > 0 && b.Copies > 0 && a.Gaps != b.Gaps {
		return a.Gaps < b.Gaps
	}
	return a.Copies > b.Copies
}

// withOwnParts is like withParts for a status that has only this peer's Holding.
func (rp *Reporter) withOwnParts(ctx context.Context, s pinset.Summary) (pinset.Summary, error) {
	own := s.Holdings
	s, err := rp.withSplit(ctx, s)
	if err == nil && pinset.IsAliasCID(s.CID) {
		s, err = rp.withPaths(ctx, s, rp.reportedData)
	}
	if s.Split == nil && s.Path == nil {
		return s, err
	}
	if s.Holdings = slices.DeleteFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer != rp.self }); len(s.Holdings) == 0 {
		s.Holdings = own
	}
	return s, err
}

func (rp *Reporter) shareHolding(s pinset.Summary, m pinset.SplitShare) pinset.Holding {
	h := pinset.Holding{Peer: m.Peer, Name: m.Name, Assigned: true, Required: true, Offline: m.Offline}
	h.CID = s.CID
	h.Size = m.Held + m.Missing + m.Refused
	h.Progress.Bytes = m.Held
	h.Reason = m.Reason
	if m.Offline {
		h.Age = max(rp.clock.Now().Sub(rp.members.LastSeen(m.Peer)), time.Second)
	}

	switch {
	case m.Missing > 0 && m.Offline:
		h.Status = pinset.StatusClusterError
		h.Since = rp.members.LastSeen(m.Peer)
		h.Error = "this member has not reported all their parts"
		h.Reason = pinset.ReasonOffline
	case m.Missing > 0 && m.DiskAway:
		h.Status = pinset.StatusPinError
		h.Error = cannotServe(h.Reason)
	case m.Missing > 0 || !s.Split.Complete:
		h.Status = pinset.StatusPinning
	case m.Refused > 0 && s.Split.Short > 0:
		h.Status = pinset.StatusRefused
		h.Error = "this member refuses " + pinset.FormatSize(m.Refused) + " of their parts"
	case slices.Contains(s.Split.RefusersOfGaps(), m.Peer):
		h.Status = pinset.StatusRefused
		h.Error = "this member does not search for the rest"
		h.Reason = s.Split.WhyRefusesGap(m.Peer)
	case s.Split.Gaps > 0:
		h.Status = pinset.StatusWaiting
		h.Error = "this member keeps their share of what exists"
	default:
		h.Status = pinset.StatusPinned
		h.Reason = pinset.NoReason
	}
	return h
}

// countKept counts the copies of some parts, as if the split pin had no others.
func (rp *Reporter) countKept(parent pinset.Pin, kept keptParts, offline map[peer.ID]time.Time) *pinset.SplitStatus {
	view := rp.reports.View()
	shares := map[peer.ID]pinset.SplitShare{}
	var all []copies.Part
	for _, p := range kept.pieces {
		c := copies.NewPart(view, p.pin, p.Holdings, offline)
		if p.declared > 0 {
			c.Pin.Size = p.declared
			c.NeverHad = !p.had
		}
		for _, h := range p.Holdings {
			if h.Assigned || h.Status == pinset.StatusPinned {
				share := addToShare(shares[h.Peer], h, c.Pin.Size)
				share.Awaited = share.Awaited || slices.Contains(c.Awaited, h.Peer) && slices.Contains(p.Allocation, h.Peer)
				shares[h.Peer] = share
			}
		}
		all = append(all, c)
	}

	parent.Parts = uint32(len(all))
	a := copies.CountSplit(parent, all)
	a.Parts = kept.parts
	for _, p := range kept.pieces {
		a.Shortage = max(a.Shortage, p.Shortage)
	}
	a.Gaps = len(kept.gaps)
	a.Lacking = kept.gaps
	a.OneHousehold = copies.RestsOnOneHousehold(view, all, parent.Raid)
	a.Members = slices.Collect(maps.Values(shares))
	return a
}

// graver returns the more important of two reasons why a member lacks parts. The order of the
// arguments does not matter.
func graver(a, b pinset.Reason) pinset.Reason {
	switch {
	case a.IsTrouble() && b.IsTrouble():
		return min(a, b) // a member's own limits come before the results of its searches
	case a.IsTrouble():
		return a
	case b.IsTrouble():
		return b
	}
	return max(a, b)
}

func addToShare(m pinset.SplitShare, h pinset.Holding, bytes uint64) pinset.SplitShare {
	m.Peer = h.Peer
	m.Reason = graver(m.Reason, h.Reason)
	switch h.Status {
	case pinset.StatusPinned:
		m.Held += bytes
	case pinset.StatusRefused:
		m.Refused += bytes
	default:
		m.Missing += bytes
	}
	return m
}

// isConfirmed reports whether the members that have just confirmed a part are enough. For a shard,
// mirrors do not count, because they can have the other shards of the stripe, too.
func isConfirmed(a copies.Assignment, k cid.Cid, kept []pinset.Holding) bool {
	if len(a.Pins) > 0 && a.Pins[0].Shard > 0 {
		kept = slices.DeleteFunc(kept, func(h pinset.Holding) bool { return a.Includes(h.Peer) && !slices.Contains(a.Chosen, h.Peer) })
	}
	return a.Summary(k, kept).Copies >= max(a.Needed, 1)
}

// ConfirmSplit reports whether the holders of a split pin's parts confirm at this moment that
// each part has its minimum of copies. Only then may a whole copy be deleted. It always asks about
// all parts, so that the holders begin to read them.
func (rp *Reporter) ConfirmSplit(ctx context.Context, parent pinset.Pin) bool {
	if a, err := rp.SplitOf(ctx, parent); err != nil || a.Short > 0 || a.Gaps > 0 {
		return false
	}
	exact := parent.PartSet == "" || rp.manifests.get(ctx, parent) != nil
	cids, err := rp.PartsOf(ctx, parent)
	confirmed := err == nil && exact && len(cids) >= int(parent.Parts)
	for group := range slices.Chunk(cids, ask.BatchStatuses) {
		kept := rp.askKept(ctx, group)
		for _, k := range group {
			if a, err := rp.reports.AssignmentOf(ctx, k); err != nil || !isConfirmed(a, k, kept[k]) {
				confirmed = false
			}
		}
	}
	return confirmed
}

// askKept asks this peer and the confirmed members which of the CIDs they hold and intend to keep.
func (rp *Reporter) askKept(ctx context.Context, cids []cid.Cid) map[cid.Cid][]pinset.Holding {
	answers := rp.members.AskConnectedSlow(ctx, fetch.KeptRequest, ask.Items{CIDs: cids})
	answers[rp.self], _ = rp.tracker.Kept(ctx, cids) // after an error, this peer confirms nothing
	kept := map[cid.Cid][]pinset.Holding{}
	for id, list := range answers {
		if id != rp.self && !rp.members.Authority().IsConfirmed(id) {
			continue
		}
		h := rp.newHolding(copies.Assignment{}, id)
		h.IPFS = cmp.Or(h.IPFS, id) // an answer that repeats a CID counts once
		for _, h.Local = range list {
			kept[pinset.V1(h.CID)] = append(kept[pinset.V1(h.CID)], h)
		}
	}
	return kept
}
