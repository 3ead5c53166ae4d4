package overview

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/internal/membership"
	"github.com/pinfold/pinfold/pinset"
)

// gracePeriod is how long a member may be offline or fail before somebody should act.
const gracePeriod = time.Hour

// circumstances describes the members, to explain why an item lacks copies.
type circumstances struct {
	now           time.Time
	offline       map[peer.ID]time.Time // members that are offline, with the time of their last message
	diskAway      map[peer.ID]bool      // members whose disk is not mounted or has failed
	busy          map[peer.ID]bool      // members that are fetching something
	absentHolders []peer.ID             // members that have the item, but have been offline for so long that their copies no longer count
	spares        int                   // number of members that make temporary copies of the item in place of other members
	name          func(peer.ID) string
}

// newItem returns the state of an item and its missing copies, without the field Pin.
func newItem(s pinset.Summary, size uint64, c circumstances) Item {
	it := Item{State: ItemSafe, Size: size, Copies: s.Copies, Online: copiesOnline(s, c), Want: s.Copies + s.Short}
	var unreachable []MissingCopy
	coming, online := c.spares, 0
	for _, h := range s.Holdings {
		lastSeen, isOffline := c.offline[h.Peer]
		isPinned := h.Status == pinset.StatusPinned
		if isPinned {
			it.Holders = append(it.Holders, h.Peer)
		}
		if isPinned && h.Temporary && h.Reason != pinset.NoReason {
			it.Temporary = append(it.Temporary, TemporaryCopy{h.Peer, h.Reason})
		}

		switch {
		case isOffline && (isPinned || slices.Contains(c.absentHolders, h.Peer)):
			unreachable = append(unreachable, MissingCopy{Cause: CauseOffline, Reason: pinset.ReasonOffline, Peer: h.Peer, Name: h.Name, Since: lastSeen})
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

	arrives := slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseFetching && m.Progress.Bytes > 0 })
	for i := range it.Missing {
		m := &it.Missing[i]
		if m.Cause == CauseNoProvider && (online > 0 || arrives) {
			m.Cause = CauseUnconfirmed // the member has not found the other members' copies yet, but will do so soon
		}
		if comesLater(*m, c.now) {
			coming++
		}
	}

	if s.Short > len(it.Missing)+len(c.absentHolders) {
		it.Missing = append(it.Missing, MissingCopy{Cause: CauseTooFew, Reason: cmp.Or(s.Shortage, pinset.ReasonTooFewMembers)})
	}
	has := func(cause Cause) bool {
		return slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == cause })
	}
	// A member whose disk is away does not report what it had.
	neverFetched := !s.Had && has(CauseNoProvider)
	switch {
	case online == 0 && len(unreachable) > 0:
		slices.SortStableFunc(unreachable, func(a, b MissingCopy) int { return b.Since.Compare(a.Since) }) // the member that went offline last comes first, because it is the most likely to return soon
		it.State, it.Missing = ItemLost, append(unreachable, it.Missing...)
		return it
	case s.Short == 0:
	case online == 0 && waitsForDisk(it.Missing, c.now) && !neverFetched:
		it.State = ItemLost
	case online == 0 && has(CauseNoProvider) && (!has(CauseFetching) || coming < s.Short):
		it.State = ItemFailed
	case coming < s.Short && (online > 0 || coming == 0): // while members look for the first copy, the item may turn out to have none
		it.State = ItemShort
	case has(CauseFetching):
		it.State = ItemFetching
	default:
		it.State = ItemWaiting
	}

	sortMissing(&it)
	return it
}

// wasNeverFound reports whether no member has ever had anything of a CID. Only such data waits for the network.
func wasNeverFound(s pinset.Summary) bool { return s.Copies == 0 && !s.Had && s.Remnant == nil }

// copiesOnline returns how many of an item's copies are on members that are online.
func copiesOnline(s pinset.Summary, c circumstances) int {
	if s.Split == nil {
		return copies.CountWhole(copies.HoldersOf(s.Pins, s.Holdings, c.offline)).Online
	}
	whole := slices.DeleteFunc(slices.Clone(s.Holdings), func(h pinset.Holding) bool { return !slices.Contains(s.Split.Whole, h.Peer) })
	return max(s.Split.Online, copies.CountWhole(copies.HoldersOf(s.Pins, whole, c.offline)).Online)
}

// offlineCopy returns the copy that an offline member lacks.
func (c circumstances) offlineCopy(id peer.ID, name string) MissingCopy {
	m := MissingCopy{Cause: CauseOffline, Reason: pinset.ReasonOffline, Peer: id, Name: name, Since: c.offline[id]}
	if c.diskAway[id] { // switching a computer off does not mend its disk
		m.Cause = CauseDiskAway
	}
	return m
}

// missingCopy returns why a member that is online does not have an item.
func missingCopy(h pinset.Holding, c circumstances) MissingCopy {
	if c.diskAway[h.Peer] {
		return MissingCopy{Cause: CauseDiskAway, Reason: h.Reason, Peer: h.Peer, Name: h.Name}
	}
	m := MissingCopy{Cause: CauseUnconfirmed, Reason: h.Reason, Peer: h.Peer, Name: h.Name, Since: h.Since, Error: h.Error, Progress: h.Progress}
	m.Left = pinset.TimeLeft(h.Size, h.Progress.Bytes, h.Rate)
	if h.Retry.After(c.now) { // a time in the past means that the member is already trying again
		m.Retry = h.Retry
	}
	if c.busy[h.Peer] {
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
		if h.Reason == pinset.ReasonPaused || h.Reason == pinset.ReasonHours || h.Reason == pinset.ReasonTraffic {
			m.Cause = CausePaused
		}
	}
	return m
}

// comesLater reports whether a member will make a missing copy without anybody's help.
func comesLater(m MissingCopy, now time.Time) bool {
	switch m.Cause {
	case CauseFetching, CauseUnconfirmed, CauseQueued, CausePaused, CauseNoNetwork:
		return true
	case CauseOffline, CauseError:
		return now.Sub(m.Since) < gracePeriod
	}
	return false
}

// waitsForDisk reports whether a member's disk is away, and no other member will make a copy.
func waitsForDisk(missing []MissingCopy, now time.Time) bool {
	isAway := slices.ContainsFunc(missing, func(m MissingCopy) bool { return m.Cause == CauseDiskAway })
	return isAway && !slices.ContainsFunc(missing, func(m MissingCopy) bool { return comesLater(m, now) })
}

// sortMissing sorts the missing copies of an item by cause. Users see the first cause.
func sortMissing(it *Item) {
	order := []Cause{CauseNoProvider, CauseTooFew, CauseDiskAway, CauseFull, CauseOffline,
		CauseError, CausePaused, CauseQueued, CauseUnconfirmed, CauseNoNetwork, CauseFetching}
	switch it.State {
	case ItemShort, ItemFailed:
	case ItemLost:
		order = slices.Insert(order, 0, CauseDiskAway)
	default:
		slices.Reverse(order)
	}
	slices.SortStableFunc(it.Missing, func(a, b MissingCopy) int {
		return cmp.Compare(slices.Index(order, a.Cause), slices.Index(order, b.Cause))
	})
}

func (sv *Surveyor) circumstances(offline map[peer.ID]time.Time) circumstances {
	a := sv.state.Authority()
	diskAway := map[peer.ID]bool{}
	for _, m := range a.Members() {
		if sv.members.DiskAway(m.Peer) {
			diskAway[m.Peer] = true
		}
	}
	return circumstances{now: sv.members.Now(), offline: offline, diskAway: diskAway, name: func(id peer.ID) string { return membership.Name(a, id) }}
}

// item returns the state of the item as users see it. The map all contains the status
// of the members that are fetching something, and can be nil.
func (it *incomplete) item(now circumstances, all memberFetches) (out Item) {
	switch {
	case it.Path != nil:
		out = it.rowItem(now, all)
		out.Path = it.Path
	case it.Split != nil:
		out = it.withRemnants(it.splitItem(now, all), now, all)
	default:
		out = it.withRemnants(it.wholeItem(now, all[pinset.V1(it.CID)]), now, all)
	}

	out.Had = it.hasHadData()
	out.Pin = firstItem(it.Pins)
	for _, p := range it.Pins {
		if out.Pin.Name == "" && p.Type().Role == pinset.RoleList { // the item also stands for the rows of lists
			out.Pin.Name = p.Name
		}
	}
	out.MembersNeeded = max(0, it.Want.Min)
	if out.IsCoded() {
		out.MembersNeeded = it.Split.Raid.Shards()
	}
	return out
}

// firstItem returns the pin that stands for a CID if nobody asks for a certain one.
func firstItem(pins []pinset.Pin) pinset.Pin {
	if i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() && !pinset.IsFurtherOwner(p.Owner) && !isRow(p) }); i >= 0 {
		return pins[i]
	}
	if i := slices.IndexFunc(pins, isRow); i >= 0 {
		return pins[i]
	}
	return pins[max(0, slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() }))]
}

// hasHadData reports whether a member has ever had the item, or what exists of it.
func (it *incomplete) hasHadData() bool { return it.Had || it.Remnant != nil }

// isShort reports whether the item has too few copies, although it was added completely. A partial
// item has all the copies that it can have.
func (it *incomplete) isShort() bool {
	lacksData := it.state == ItemPartial || it.isSought
	return it.Short > 0 && !it.IsPlaceholder() && !lacksData
}

func (it *incomplete) wholeItem(now circumstances, fetches map[peer.ID]pinset.Local) Item {
	s := it.Summary
	if len(fetches) > 0 {
		s.Holdings = slices.Clone(s.Holdings)
	}

	for id, l := range fetches {
		i := slices.IndexFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == id })
		if i < 0 {
			i = len(s.Holdings)
			s.Holdings = append(s.Holdings, pinset.Holding{Peer: id, Name: now.name(id)})
		}
		// What a member has reported stays true while it searches again, until data arrives.
		reported := s.Holdings[i].Status
		searchesAgain := reported == pinset.StatusWaiting && l.Status != pinset.StatusWaiting && l.Progress.Bytes == 0
		if reported != pinset.StatusPinned && !searchesAgain {
			s.Holdings[i].Local = l
		}
	}

	now.spares, now.absentHolders = it.spares, it.absentHolders
	return newItem(s, it.size, now)
}

// spares returns the number of temporary copies that members still have to make.
func (sv *Surveyor) spares(s pinset.Summary, size uint64, offline map[peer.ID]time.Time) int {
	without := map[peer.ID]bool{}
	for id := range offline {
		without[id] = true
	}

	for _, id := range sv.reports.Declined(s.CID) {
		without[id] = true
	}
	most := 0
	for _, p := range s.Pins {
		n := 0
		for _, id := range sv.reports.View().TemporaryHolders(allocation.ItemOf(p, size), without) {
			hasIt := slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == id && h.Status == pinset.StatusPinned })
			if !hasIt && !sv.members.DiskAway(id) {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// absentHolders returns the members that have the item, but have been offline for so long
// that their copies no longer count.
func (sv *Surveyor) absentHolders(ctx context.Context, s pinset.Summary, size uint64) (out []peer.ID) {
	_, absent, _ := sv.members.Away()
	for _, h := range s.Holdings {
		if h.Assigned && absent[h.Peer] && sv.reports.CoversAll(ctx, copies.Assignment{Pins: s.Pins, Size: size}, h.Peer) {
			out = append(out, h.Peer)
		}
	}
	return out
}

// Item returns the state of a CID. It asks the members for their status.
func (sv *Surveyor) Item(ctx context.Context, k cid.Cid) (Item, error) {
	s, err := sv.status.Status(ctx, k, false)
	if err != nil {
		return Item{}, err
	}
	if areParts(s.Pins) {
		return Item{}, pinset.NotFound("%s is not pinned", k).WithHint("%s", pinset.DoPinLs)
	}

	offline, _ := sv.members.OfflineSince()
	it, err := sv.withCircumstances(ctx, s, offline)
	if err != nil {
		return Item{}, err
	}

	now := sv.circumstances(offline)
	var ofParts memberFetches
	if it.Short > 0 {
		fetches := sv.currentFetches(ctx, fetchesAge)
		now.busy = fetches.busy()
		if it.Split != nil || it.Remnant != nil {
			ofParts = fetches
		}
	}
	return it.item(now, ofParts), nil
}

// ItemOf is like Item, but returns the pin of one owner.
func (sv *Surveyor) ItemOf(ctx context.Context, k cid.Cid, owner string) (Item, error) {
	it, err := sv.Item(ctx, k)
	if err == nil {
		it.Pin, err = sv.state.Pin(ctx, k, owner)
	}
	return it, err
}

func (sv *Surveyor) withCircumstances(ctx context.Context, s pinset.Summary, offline map[peer.ID]time.Time) (*incomplete, error) {
	size, err := sv.state.Size(ctx, s.CID)
	if err != nil {
		return nil, err
	}

	it := &incomplete{Summary: s, size: size}
	for _, p := range s.Pins {
		it.size = max(it.size, p.Size)
	}

	if s.Path != nil {
		return it, sv.inspectPath(ctx, it, offline)
	}
	if s.Split != nil {
		it.size = cmp.Or(it.size, s.Split.Bytes)
		return it, sv.inspectRemnants(ctx, it, offline)
	}
	if s.Short > 0 {
		it.spares = sv.spares(s, it.size, offline)
	}
	if s.Copies == 0 {
		it.absentHolders = sv.absentHolders(ctx, s, size)
	}
	return it, sv.inspectRemnants(ctx, it, offline)
}
