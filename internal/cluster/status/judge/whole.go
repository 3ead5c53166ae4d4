package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// SearchesAgain reports whether a member that has reported a search in vain has only begun another one.
// Its report stays true until data arrives.
func SearchesAgain(reported pinset.Status, now pinset.Local) bool {
	isSearching := now.Status != pinset.StatusWaiting && now.Status != pinset.StatusPinned
	return reported == pinset.StatusWaiting && isSearching && now.Progress.Bytes == 0
}

// whole returns the answer for a CID that is not split.
func (f *Facts) whole(now Circumstances, fetches map[peer.ID]pinset.Local) Answer {
	s := f.Summary
	if len(fetches) > 0 {
		s.Holdings = slices.Clone(s.Holdings)
	}

	for id, l := range fetches {
		i := slices.IndexFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == id })
		if i < 0 {
			i = len(s.Holdings)
			s.Holdings = append(s.Holdings, pinset.Holding{Peer: id, Name: now.Name(id)})
		}
		reported := s.Holdings[i].Status
		if reported != pinset.StatusPinned && !SearchesAgain(reported, l) {
			s.Holdings[i].Local = l
		}
	}

	return f.ofHoldings(s, now)
}

// ofHoldings returns the answer for data of which each holder has everything.
func (f *Facts) ofHoldings(s pinset.Summary, c Circumstances) Answer {
	it := Answer{Size: f.Size, Copies: s.Copies, Online: copies.CountOnline(s, c.Offline), Want: s.Copies + s.Short}
	var unreachable []MissingCopy
	coming := f.Spares
	online := 0
	for _, h := range s.Holdings {
		lastSeen, isOffline := c.Offline[h.Peer]
		isPinned := h.Status == pinset.StatusPinned
		if isPinned {
			it.Holders = append(it.Holders, h.Peer)
		}
		if isPinned && h.Temporary && h.Reason != pinset.NoReason {
			it.Temporary = append(it.Temporary, TemporaryCopy{h.Peer, h.Reason})
		}

		switch {
		case isOffline && isPinned, slices.Contains(f.AbsentHolders, h.Peer):
			unreachable = append(unreachable, offlineHolder(h.Peer, h.Name, lastSeen))
		case isPinned:
			online++
		case h.Assigned || h.Status == pinset.StatusPinning:
			m := c.offlineCopy(h.Peer, h.Name)
			if !isOffline {
				m = missingCopy(h, c)
			}
			if m.Cause == CauseNoProvider && h.NoNetwork && wasNeverFound(s) {
				m.Cause = CauseNoNetwork
			}
			it.Missing = append(it.Missing, m)
		}
	}

	for _, id := range f.AbsentHolders {
		if !slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == id }) {
			unreachable = append(unreachable, offlineHolder(id, c.Name(id), c.Offline[id]))
		}
	}

	arrives := slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseFetching && m.Progress.Bytes > 0 })
	for i := range it.Missing {
		m := &it.Missing[i]
		if m.Cause == CauseNoProvider && (online > 0 || arrives) {
			m.Cause = CauseUnconfirmed // the member has not found the other members' copies yet, but will do so soon
		}
		if comesLater(*m, c.Now) {
			coming++
		}
	}

	if s.Short > len(it.Missing)+len(f.AbsentHolders) {
		it.Missing = append(it.Missing, MissingCopy{Cause: CauseTooFew, Reason: cmp.Or(s.Shortage, pinset.ReasonTooFewMembers)})
	}
	has := func(cause Cause) bool {
		return slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == cause })
	}
	// A member whose disk is away reports all its pins as missing, so it may have the data all the same. The item
	// then has no copy online, unless no member has ever had the data, and a search for it has failed.
	neverFetched := !s.Had && has(CauseNoProvider)
	isNotFound := has(CauseNoProvider) && (!has(CauseFetching) || coming < s.Short)
	mayBeOnDisk := waitsForDisk(it.Missing, c.Now) || isNotFound && has(CauseDiskAway)
	switch {
	case online == 0 && len(unreachable) > 0:
		sortOffline(unreachable)
		it.State = pinset.StateNoCopyOnline
		it.Missing = append(unreachable, it.Missing...)
		return it
	case s.Short == 0:
		it.State = pinset.StateSafe
	case online == 0 && mayBeOnDisk && !neverFetched:
		it.State = pinset.StateNoCopyOnline
	case online == 0 && isNotFound:
		it.State = pinset.StateLost
	case coming < s.Short && (online > 0 || coming == 0): // while members look for the first copy, the item may turn out to have none
		it.State = pinset.StateShortOfCopies
	case has(CauseFetching):
		it.State = pinset.StateFetching
	default:
		it.State = pinset.StateWaiting
	}

	sortMissing(&it)
	return it
}

// wasNeverFound reports whether no member has ever had anything of a CID. Only such data waits for the network.
func wasNeverFound(s pinset.Summary) bool { return s.Copies == 0 && !s.Had && s.Remnant == nil }

// offlineHolder returns the copy of a member that has the data, and is offline.
func offlineHolder(id peer.ID, name string, since time.Time) MissingCopy {
	return MissingCopy{Cause: CauseOffline, Reason: pinset.ReasonOffline, Peer: id, Name: name, Since: since, HasData: true}
}

// offlineCopy returns the copy that an offline member lacks.
func (c Circumstances) offlineCopy(id peer.ID, name string) MissingCopy {
	m := MissingCopy{Cause: CauseOffline, Reason: pinset.ReasonOffline, Peer: id, Name: name, Since: c.Offline[id], IsUncounted: c.Uncounted[id]}
	if c.DiskAway[id] { // switching a computer off does not mend its disk
		m.Cause = CauseDiskAway
	} else if why := c.CannotWrite[id]; why != pinset.NoReason {
		m.Cause = CauseFull
		m.Reason = why
	}
	return m
}

// missingCopy returns why a member that is online does not have an item.
func missingCopy(h pinset.Holding, c Circumstances) MissingCopy {
	if c.DiskAway[h.Peer] {
		return MissingCopy{Cause: CauseDiskAway, Reason: h.Reason, Peer: h.Peer, Name: h.Name}
	}
	if why := c.CannotWrite[h.Peer]; why != pinset.NoReason {
		return MissingCopy{Cause: CauseFull, Reason: why, Peer: h.Peer, Name: h.Name}
	}

	m := MissingCopy{Cause: CauseUnconfirmed, Reason: h.Reason, Peer: h.Peer, Name: h.Name, Since: h.Since, Error: h.Error, Progress: h.Progress}
	m.Left = pinset.TimeLeft(h.Size, h.Progress.Bytes, h.Rate)
	if h.Retry.After(c.Now) { // a time in the past means that the member is already trying again
		m.Retry = h.Retry
	}
	if c.Busy[h.Peer] {
		m.Cause = CauseQueued
	}

	switch h.Status {
	case pinset.StatusPinning:
		m.Cause = CauseFetching
	case pinset.StatusWaiting:
		m.Cause = CauseNoProvider
	case pinset.StatusRefused:
		m.Cause = CauseFull
	case pinset.StatusPinError, pinset.StatusUnexpected:
		m.Cause = CauseError
	default:
		if h.Reason.IsHeldBack() {
			m.Cause = CausePaused
		} else if since, isSilent := c.Silent[h.Peer]; isSilent {
			m.Cause = CauseError
			m.Reason = pinset.ReasonUnreported
			m.Since = since
		}
	}
	return m
}

// comesLater reports whether a member will make a missing copy without anybody's help.
func comesLater(m MissingCopy, now time.Time) bool {
	switch m.Cause {
	case CauseFetching, CauseUnconfirmed, CauseQueued, CausePaused, CauseNoNetwork:
		return true
	case CauseOffline:
		return !m.IsUncounted && now.Sub(m.Since) < MaxOffline
	case CauseError:
		return now.Sub(m.Since) < MaxFailing
	}
	return false
}

// waitsForDisk reports whether a member's disk is away, and no other member will make a copy.
func waitsForDisk(missing []MissingCopy, now time.Time) bool {
	isAway := slices.ContainsFunc(missing, func(m MissingCopy) bool { return m.Cause == CauseDiskAway })
	return isAway && !slices.ContainsFunc(missing, func(m MissingCopy) bool { return comesLater(m, now) })
}

// sortOffline puts the member first that went offline last, because it is the most likely to return soon.
// It compares whole seconds, as they are stored. If another member came first after a restart, the
// problem would count as new, and its alarm would wait for another day.
func sortOffline(offline []MissingCopy) {
	slices.SortStableFunc(offline, func(a, b MissingCopy) int { return cmp.Compare(b.Since.Unix(), a.Since.Unix()) })
}

// sortMissing sorts the missing copies of an item by cause. Users see the first cause, so it must explain the
// state. For an item in trouble, that is the gravest one. For the others, it is the copy that is closest to
// arriving.
func sortMissing(it *Answer) {
	order := []Cause{CauseNoProvider, CauseTooFew, CauseDiskAway, CauseFull, CauseOffline,
		CauseError, CausePaused, CauseQueued, CauseUnconfirmed, CauseNoNetwork, CauseFetching}
	switch it.State {
	case pinset.StateShortOfCopies, pinset.StateLost:
	case pinset.StateNoCopyOnline:
		order = slices.Insert(order, 0, CauseDiskAway)
	default:
		slices.Reverse(order)
	}
	slices.SortStableFunc(it.Missing, func(a, b MissingCopy) int {
		return cmp.Compare(slices.Index(order, a.Cause), slices.Index(order, b.Cause))
	})
}
