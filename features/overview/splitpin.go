package overview

import (
	"cmp"
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// areParts reports whether a CID has only derived pins. Such a CID is no item.
func areParts(pins []pinset.Pin) bool {
	return !slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() })
}

func isPart(p pinset.Pin) bool {
	return p.Type().Fragment()
}

// newSplitItem is newItem for a split pin. Its holders are the members that have some of it.
func newSplitItem(s pinset.Summary, size uint64, c circumstances, fetches memberFetches) Item {
	a := s.Split
	it := Item{State: ItemSafe, Size: size, Copies: s.Copies, Online: copiesOnline(s, c), Want: s.Copies + s.Short, Holders: slices.Clone(a.Whole), Split: a}
	var offline []MissingCopy
	for _, m := range a.Members {
		if m.Held > 0 && !slices.Contains(it.Holders, m.Peer) {
			it.Holders = append(it.Holders, m.Peer)
		}
		if lastSeen, isOffline := c.offline[m.Peer]; isOffline && a.Complete && m.Held+m.Missing > 0 {
			offline = append(offline, MissingCopy{Cause: CauseOffline, Reason: pinset.ReasonOffline, Peer: m.Peer, Name: m.Name, Since: lastSeen})
		}
	}

	isWholeOnline := slices.ContainsFunc(a.Whole, func(id peer.ID) bool { _, isOffline := c.offline[id]; return !isOffline })
	isReadable := isWholeOnline || a.Complete && a.Unreachable == 0
	for _, id := range a.Whole {
		if !isReadable && !slices.ContainsFunc(offline, func(m MissingCopy) bool { return m.Peer == id }) {
			offline = append(offline, MissingCopy{Cause: CauseOffline, Reason: pinset.ReasonOffline, Peer: id, Name: c.name(id), Since: c.offline[id]})
		}
	}

	var noProvider bool
	it.Missing, noProvider = missingShares(a, size, c, fetches)
	switch {
	case !isReadable && len(offline) > 0:
		slices.SortStableFunc(offline, func(a, b MissingCopy) int { return b.Since.Compare(a.Since) })
		it.Missing = slices.DeleteFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseOffline })
		it.State, it.Missing = ItemLost, append(offline, it.Missing...)
		return it
	case s.Short == 0 && isReadable:
	case !isReadable && a.Complete && waitsForDisk(it.Missing, c.now):
		it.State = ItemLost
	case !isReadable && noProvider:
		it.State = ItemFailed
	case !a.Complete:
		it.State, it.Missing = ItemWaiting, append([]MissingCopy{{Cause: CauseUnfinished, Reason: pinset.ReasonUnfinished}}, it.Missing...)
		return it
	case slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseFetching }):
		it.State = ItemFetching
	case slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return comesLater(m, c.now) }):
		it.State = ItemWaiting
	case len(it.Missing) == 0:
		it.State, it.Missing = ItemShort, []MissingCopy{{Cause: CauseTooFew, Reason: cmp.Or(s.Shortage, pinset.ReasonTooFewMembers)}}
	default:
		it.State = ItemShort
	}

	sortMissing(&it)
	return it
}

// missingShares returns why members lack parts. Progress is that of the whole split pin, as a share
// of size. noProvider is true if a member cannot find a part of a finished split pin that has no copy.
func missingShares(a *pinset.SplitStatus, size uint64, c circumstances, fetches memberFetches) (missing []MissingCopy, noProvider bool) {
	causes := map[peer.ID]MissingCopy{}
	var held, all uint64
	for _, m := range a.Members {
		held, all = held+m.Held, all+m.Held+m.Missing
		_, isOffline := c.offline[m.Peer]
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
			m := missingCopy(pinset.Holding{Local: l, Peer: id, Name: c.name(id)}, c)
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
		m.Progress, m.Left = pinset.Progress{Bytes: uint64(float64(size) * float64(held) / float64(max(all, 1)))}, 0
		missing = append(missing, m)
	}
	return missing, noProvider
}

// Share returns what a member has of a split pin. It is zero for other items.
func (it *Item) Share(id peer.ID) pinset.SplitShare {
	if it.Split != nil {
		for _, m := range it.Split.Members {
			if m.Peer == id {
				return m
			}
		}
	}
	return pinset.SplitShare{}
}

// toFetch returns how many bytes a member still has to fetch.
func (it *Item) toFetch(m MissingCopy) uint64 {
	if it.Split != nil {
		return it.Share(m.Peer).Missing
	}
	return it.Size - min(it.Size, m.Progress.Bytes)
}

// lacking returns the total size of the copies that the item lacks.
func (it *Item) lacking() (bytes uint64) {
	a := it.Split
	if it.Remnant != nil && it.Remnant.Short > 0 {
		return it.Remnant.Size * uint64(it.Remnant.Short)
	}
	if a == nil {
		return it.Size * uint64(it.Want-it.Copies)
	}
	for copies, n := range a.ByCopies {
		bytes += n * uint64(max(0, it.Want-copies)) / uint64(max(1, a.Raid.Shards()))
	}
	return bytes
}

// isSplitOnlyOn reports whether some data of a split pin would be lost without some members.
// With several members and an erasure code, it can also report true if their shards belong to
// different stripes.
func isSplitOnlyOn(it Item, ids []peer.ID) bool {
	a := it.Split
	if !areAmong(a.Whole, ids) {
		return false
	}
	if len(a.Whole) > 0 && a.Copies == 0 {
		return true
	}

	holders := 0
	for _, id := range ids {
		share := it.Share(id)
		if share.Sole {
			return true
		}
		if share.Held > 0 {
			holders++
		}
	}

	return holders > 1 && slices.ContainsFunc(a.Each, func(p pinset.PartCopies) bool {
		return len(p.Holders) > 0 && areAmong(p.Holders, ids) && p.Copies <= holders
	})
}
