package judge

import (
	"cmp"
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// split returns the state of a split pin. One with gaps takes the state of the parts that exist.
func (f *Facts) split(now Circumstances, all Fetches) Answer {
	// Only a Remnant without a CID stands for the existing parts of a pin with gaps; see pinset.Remnant.
	if f.Remnant == nil || f.Remnant.CID != "" {
		return ofParts(f.Summary, f.Size, now, all)
	}

	out := ofParts(f.Existing(), max(f.Remnant.Size, 1), now, all)
	out.Copies = 0
	out.Online = 0
	if f.Had && out.State != pinset.StateNoCopyOnline && len(f.Split.RefusersOfGaps()) == 0 { // the gaps are losses
		out.State = pinset.StateLost
		out.Missing = []MissingCopy{{Cause: CauseNoProvider, Reason: pinset.ReasonNotFound}}
	}
	if out.State != pinset.StateSafe {
		return out
	}

	// The missing data may exist if its holders have no space to search for it. The same rule applies to
	// a pin without parts.
	out.State = pinset.StatePartlyFound
	for _, id := range f.Split.RefusersOfGaps() {
		out.State = pinset.StateShortOfCopies
		out.Missing = append(out.Missing, MissingCopy{Cause: CauseFull, Reason: f.Split.WhyRefusesGap(id), Peer: id, Name: now.Name(id)})
	}
	return out
}

// ofParts is like ofHoldings, for a split pin. Its holders are the members that have some of it.
func ofParts(s pinset.Summary, size uint64, c Circumstances, fetches Fetches) Answer {
	a := s.Split
	it := Answer{Size: size, Copies: s.Copies, Online: copies.CountOnline(s, c.Offline), Want: s.Copies + s.Short, Holders: slices.Clone(a.Whole), Split: a}
	var offline []MissingCopy
	for _, m := range a.Members {
		if m.Held > 0 && !slices.Contains(it.Holders, m.Peer) {
			it.Holders = append(it.Holders, m.Peer)
		}
		if lastSeen, isOffline := c.Offline[m.Peer]; isOffline && a.Complete && m.Held+m.Missing > 0 {
			offline = append(offline, offlineHolder(m.Peer, m.Name, lastSeen))
		}
	}

	isWholeOnline := slices.ContainsFunc(a.Whole, func(id peer.ID) bool { _, isOffline := c.Offline[id]; return !isOffline })
	isReadable := isWholeOnline || a.Complete && a.Unreachable == 0
	for _, id := range a.Whole {
		if !isReadable && !slices.ContainsFunc(offline, func(m MissingCopy) bool { return m.Peer == id }) {
			offline = append(offline, offlineHolder(id, c.Name(id), c.Offline[id]))
		}
	}

	var noProvider bool
	it.Missing, noProvider = missingShares(a, size, c, fetches)
	switch {
	case !isReadable && len(offline) > 0:
		sortOffline(offline)
		it.Missing = slices.DeleteFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseOffline })
		it.State = pinset.StateNoCopyOnline
		it.Missing = append(offline, it.Missing...)
		return it
	case s.Short == 0 && isReadable:
		it.State = pinset.StateSafe
	case !isReadable && a.Complete && waitsForDisk(it.Missing, c.Now):
		it.State = pinset.StateNoCopyOnline
	case !isReadable && noProvider:
		it.State = pinset.StateLost
	case !a.Complete:
		it.State = pinset.StateWaiting
		it.Missing = append([]MissingCopy{{Cause: CauseUnfinished, Reason: pinset.ReasonUnfinished}}, it.Missing...)
		return it
	case slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseFetching }):
		it.State = pinset.StateFetching
	case slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return comesLater(m, c.Now) }):
		it.State = pinset.StateWaiting
	case len(it.Missing) == 0:
		it.State = pinset.StateShortOfCopies
		it.Missing = []MissingCopy{{Cause: CauseTooFew, Reason: cmp.Or(s.Shortage, pinset.ReasonTooFewMembers)}}
	default:
		it.State = pinset.StateShortOfCopies
	}

	sortMissing(&it)
	return it
}

// missingShares returns why members lack parts. Progress is that of the whole split pin, as a share
// of size. noProvider is true if a member cannot find a part of a finished split pin that has no copy.
func missingShares(a *pinset.SplitStatus, size uint64, c Circumstances, fetches Fetches) (missing []MissingCopy, noProvider bool) {
	causes := map[peer.ID]MissingCopy{}
	var held, all uint64
	for _, m := range a.Members {
		held += m.Held
		all += m.Held + m.Missing
		_, isOffline := c.Offline[m.Peer]
		switch {
		case m.Missing > 0 && isOffline:
			causes[m.Peer] = c.offlineCopy(m.Peer, m.Name)
		case m.Missing > 0:
			causes[m.Peer] = missingCopy(pinset.Holding{Peer: m.Peer, Name: m.Name, Local: pinset.Local{Reason: m.Reason}}, c)
		case m.Refused > 0 && a.Short > 0:
			causes[m.Peer] = MissingCopy{Cause: CauseFull, Reason: m.Reason, Peer: m.Peer, Name: m.Name}
		}
	}

	order := []Cause{CauseUnconfirmed, CauseQueued, CausePaused, CauseError, CauseFull, CauseFetching, CauseNoProvider, CauseDiskAway} // a later cause says more about a member
	for k, members := range fetches {
		copies, isThin := a.Thin[k]
		if !isThin {
			continue
		}

		for id, l := range members {
			m := missingCopy(pinset.Holding{Local: l, Peer: id, Name: c.Name(id)}, c)
			if m.Cause == CauseNoProvider && (copies > 0 || !a.Complete || a.Unreachable == 0) {
				m.Cause = CauseUnconfirmed
			}
			noProvider = noProvider || m.Cause == CauseNoProvider
			if slices.Index(order, m.Cause) > slices.Index(order, causes[id].Cause) {
				causes[id] = m
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(causes)) {
		m := causes[id]
		m.Progress = pinset.Progress{Bytes: uint64(float64(size) * float64(held) / float64(max(all, 1)))}
		m.Left = 0
		missing = append(missing, m)
	}
	return missing, noProvider
}
