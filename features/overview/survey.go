package overview

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/stream"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// survey tells which items (pinned CIDs) lack copies. It is never modified, only
// replaced.
type survey struct {
	basis    basis
	at       time.Time // when the last scan began
	pins     uint64    // number of pins that the survey has counted, without derived ones
	items    int       // number of rows in the list of items, without lists; between two scans, each new pin counts as an item
	bytes    uint64    // total size of the items at the last scan, without those of unknown size
	short    int       // number of CIDs with fewer copies than their minimum
	notFound int       // number of these that no member has ever had
	rest     worst     // the least safe of the items that have all their copies
	newest   newestItems
	listed   map[cid.Cid]*incomplete // items that lack a copy, or of which no copy can be reached; a scan lists at most maxIncomplete
	others   *unlisted               // the further ones

	scanned []uint64        // sorted hashes of the CIDs that the last scan has counted
	updated map[uint64]bool // hashes of the CIDs that were counted since

	inLists      []listEntry // pins of lists at the last scan
	inListsSince []listEntry // pins of lists whose CIDs were counted since

	conflicts []pinset.Item // items with conflicts at the last scan, sorted by name

	oneHousehold []health.Finding // about the last scan

	parts, partsHere int // number of parts of split pins at the last scan, and of those that this peer has
}

// maxIncomplete limits survey.listed, because a new member can lack a million items.
const maxIncomplete = 1 << 13

type incomplete struct {
	pinset.Summary
	size          uint64
	state         ItemState     // at the time of the survey
	isNotFound    bool          // see Item.IsNotFound; at the time of the survey
	isSought      bool          // see isSoughtRow; at the time of the survey
	isOlder       bool          // whether the CID is safe, and only an older version; it then counts as no item
	spares        int           // number of members that make temporary copies of the item
	absentHolders []peer.ID     // members that have the item, but have been offline for so long that their copies no longer count
	remnants      []*incomplete // only if nobody has the item
	path          []*incomplete // only for a row; see pinset.PathStatus.Pins
}

// basis is the state of the cluster when a survey was made.
type basis struct {
	authority *identity.Authority              // members and policy
	vector    pinset.Vector                    // known changes of the replicated state
	reports   map[peer.ID]*copies.StatusReport // latest status report of each member
	absent    map[peer.ID]bool                 // members that have been offline for so long that their copies no longer count
	offline   map[peer.ID]time.Time
}

func (sv *Surveyor) basis() basis {
	b := basis{authority: sv.state.Authority(), vector: sv.state.Vector(), reports: map[peer.ID]*copies.StatusReport{}}
	for _, m := range b.authority.Members() {
		b.reports[m.Peer] = sv.reports.Counted(m.Peer)
	}
	_, b.absent, _ = sv.members.Away()
	b.offline, _ = sv.members.OfflineSince()
	return b
}

func (b basis) equal(o basis) bool {
	anyTime := func(time.Time, time.Time) bool { return true }
	return b.authority == o.authority && maps.Equal(b.vector, o.vector) && maps.Equal(b.reports, o.reports) &&
		maps.Equal(b.absent, o.absent) && maps.EqualFunc(b.offline, o.offline, anyTime)
}

// watchCopies updates the survey when pins, members or status reports have changed. It
// does so more often while somebody looks at the results.
func (sv *Surveyor) watchCopies(ctx context.Context) error {
	for {
		began := sv.members.Now()
		if _, err := sv.updateSurvey(ctx); err != nil && ctx.Err() == nil {
			sv.log.Warn("cannot list the pins that have too few copies, will retry", "err", err)
		}
		took := sv.members.Now().Sub(began)
		sv.isSlow.Store(took > quickScan)
		if err := sv.pause(ctx, took); err != nil {
			return err
		}
	}
}

// The longest pauses between two scans, so that the counts keep moving however large the pinset is.
const (
	maxWatchedPause   = 30 * time.Second
	maxUnwatchedPause = time.Minute
)

// pause waits until the next scan is due. took is the duration of the last one. Up to the longest pauses,
// scans use about 1 % of the time while nobody looks, 5 % while somebody does, and up to a third while
// somebody looks and members come, go or lose copies.
func (sv *Surveyor) pause(ctx context.Context, took time.Duration) error {
	watched := min(max(2*time.Second, 20*took), maxWatchedPause)
	due := time.After(watched)
	unwatched := time.After(min(watched+max(20*time.Second, 100*took), maxUnwatchedPause))
	if err := wait.Sleep(ctx, min(max(2*time.Second, 2*took), maxWatchedPause)); err != nil {
		return err
	}

	for used := false; due != nil || !used; {
		select {
		case <-sv.surveyUsed:
			if s := sv.survey.Load(); s != nil && sv.basis().differsMuch(s.basis) {
				return nil
			}
			used = true
		case <-due:
			due = nil
		case <-unwatched:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// differsMuch reports whether members have come or gone since an earlier time, or have lost copies.
// Any item can then have another state.
func (b basis) differsMuch(earlier basis) bool {
	if b.authority != earlier.authority {
		return true
	}
	samePins := maps.Equal(b.vector, earlier.vector) // members also lack the pins that were just added
	for id, r := range b.reports {
		_, isOffline := b.offline[id]
		_, wasOffline := earlier.offline[id]
		old := earlier.reports[id]
		if isOffline != wasOffline || b.absent[id] != earlier.absent[id] || samePins && r != nil && old != nil && r.Missing > old.Missing {
			return true
		}
	}
	return false
}

// unlistedLife is how long the states of unlisted items are valid if nothing changes. An item becomes
// short when it has waited for an offline member for too long.
const unlistedLife = 5 * time.Minute

// isCurrent reports whether a scan would have the same result as a survey.
func (sv *Surveyor) isCurrent(s *survey) bool {
	dependsOnTime := len(s.others.states) > 0 && len(s.basis.offline) > 0
	if dependsOnTime && sv.members.Now().Sub(s.at) >= unlistedLife {
		return false
	}
	return sv.changed.isEmpty() && s.basis.equal(sv.basis())
}

// age returns how long ago a survey was last known to be current.
func (sv *Surveyor) age(s *survey) time.Duration {
	if sv.isCurrent(s) {
		return 0
	}
	current := s.at
	if at := sv.confirmed.Load(); at != nil && at.After(current) {
		current = *at
	}
	return max(0, sv.members.Now().Sub(current))
}

func (sv *Surveyor) updateSurvey(ctx context.Context) (scanned bool, err error) {
	_, _, count := sv.changed.list()
	now := sv.members.Now()
	if last := sv.survey.Load(); last != nil && sv.isCurrent(last) {
		sv.confirmed.Store(&now)
		return false, nil
	}
	if err = sv.scanCopies(ctx); err == nil {
		sv.changed.forget(count)
	}
	return true, err
}

// maxRecent is the maximum number of items that latestSurvey updates in a large pinset.
const maxRecent = 500

// quickScan is the longest time that a request waits for a scan. Prometheus gives up after ten seconds.
const quickScan = 3 * time.Second

// scanQuickly updates a survey of few pins, and reports whether that has worked within quickScan.
// Even few pins take long if they lack copies and the peer is busy fetching them.
func (sv *Surveyor) scanQuickly(ctx context.Context, last *survey) (ok bool, err error) {
	if int(last.pins)+last.parts >= fewPins || sv.isSlow.Load() {
		return false, nil
	}

	limited, cancel := context.WithTimeout(ctx, quickScan)
	defer cancel()
	_, err = sv.updateSurvey(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		sv.isSlow.Store(true)
		return false, nil
	}
	return err == nil, err
}

// latestSurvey returns a survey that includes the latest changes. If that would take too long,
// it returns the previous survey instead.
func (sv *Surveyor) latestSurvey(ctx context.Context) (*survey, error) {
	wait.Signal(sv.surveyUsed)
	recent, all, count := sv.changed.list() // read this before the survey, because a new survey removes its changes from sv.changed
	s := sv.survey.Load()
	if s == nil {
		_, err := sv.updateSurvey(ctx)
		return sv.survey.Load(), err
	}
	if ok, err := sv.scanQuickly(ctx, s); ok || err != nil {
		return sv.survey.Load(), err
	}
	if len(recent)+len(s.listed) <= maxRecent {
		for k, it := range s.listed {
			if it.Split == nil || it.Split.Parts <= maxRecent {
				recent[k] = count
			}
		}
	}
	if all || len(recent) == 0 || len(recent) > maxRecent {
		return s, nil
	}
	for k := range recent {
		if s.others.states[hashOf(k)] != "" { // the survey has only the sums of these items
			return s, nil
		}
	}
	return sv.withItems(ctx, s, recent)
}

// withItems returns a copy of a survey with the present state of the given CIDs. The
// other CIDs keep their earlier state.
func (sv *Surveyor) withItems(ctx context.Context, last *survey, cids map[cid.Cid]uint64) (*survey, error) {
	next, s := *last, sv.newScan(ctx)
	next.basis, next.pins = sv.basis(), sv.state.Summary().Count
	next.listed, next.newest.items = maps.Clone(last.listed), slices.Clone(last.newest.items)
	next.updated = map[uint64]bool{}
	maps.Copy(next.updated, last.updated)
	s.listsAll = true
	for k := range cids {
		pins, err := sv.state.PinsOf(ctx, k)
		if err != nil {
			return nil, err
		}
		next.remove(k)
		next.updated[hashOf(k)] = true
		if err := sv.updateListEntries(ctx, &next, k, pins); err != nil {
			return nil, err
		}
		if !areParts(pins) {
			if err := sv.surveyItem(ctx, &next, s, slices.Clone(pins), last); err != nil {
				return nil, err
			}
		}
	}
	next.items += next.pinsOutsideLists() - last.pinsOutsideLists()
	return &next, nil
}

func (s *survey) remove(k cid.Cid) {
	if old := s.listed[k]; old != nil {
		delete(s.listed, k)
		if old.isShort() {
			s.short--
		}
		if old.isShort() && old.isNotFound {
			s.notFound--
		}
	}
	s.newest.remove(k)
}

// stateOf returns the state of a CID that is not listed.
func (s *survey) stateOf(hash uint64) ItemState {
	if state, ok := s.others.states[hash]; ok {
		return state
	}
	if _, ok := slices.BinarySearch(s.scanned, hash); ok || s.updated[hash] {
		return ItemSafe
	}
	return ItemWaiting // the pin is newer than the survey
}

func (sv *Surveyor) scanCopies(ctx context.Context) error {
	last := sv.survey.Load()
	next := &survey{
		at: sv.members.Now(), basis: sv.basis(), listed: map[cid.Cid]*incomplete{}, others: newUnlisted(sv.self),
	}
	s := sv.newScan(ctx)
	versioned := map[pinset.ItemKey]bool{}
	for pins, err := range stream.GroupByCID(sv.state.SizedPins(ctx, "")) {
		if err == nil && areParts(pins) {
			err = sv.countPart(ctx, next, pins[0].CID)
		} else if err == nil {
			next.items += rowsOf(pins, nil)
			for _, p := range pins {
				if p.Type().Listed() {
					next.pins++
				}
				if p.MayFollowAnother() {
					versioned[p.ItemKey()] = true
				}
			}
			next.bytes += pins[0].Size
			next.inLists = appendListEntries(next.inLists, pins, pins[0].Size)
			next.scanned = append(next.scanned, hashOf(pins[0].CID))
			err = sv.surveyItem(ctx, next, s, pins, last)
		}
		if err != nil {
			return err
		}
	}

	slices.Sort(next.scanned)
	next.oneHousehold = s.households.findings()
	if err := sv.surveyVersions(ctx, next, versioned); err != nil {
		return err
	}
	sv.survey.CompareAndSwap(last, next) // fails if another scan, which began at the same time, was faster
	sv.scans.Add(1)
	return nil
}

func (sv *Surveyor) countPart(ctx context.Context, next *survey, k cid.Cid) error {
	l, err := sv.tracker.Local(ctx, k)
	next.parts++
	if l.Status == pinset.StatusPinned {
		next.partsHere++
	}
	return err
}

func (sv *Surveyor) surveyItem(ctx context.Context, next *survey, s *scan, pins []pinset.Pin, last *survey) error {
	next.newest.add(pins)
	w := s.copies(ctx, pins)
	if len(pins) == 1 && pins[0].IsRow() {
		w = sv.rowCopies(ctx, s, pins[0])
	}
	if w.exists {
		next.rest.add(w)
		return nil
	}

	// Safe items get only half of the list, so that it always shows some of those that are not.
	isHalfFull := !s.listsAll && len(next.listed) >= maxIncomplete/2
	isFull := !s.listsAll && len(next.listed) >= maxIncomplete
	if isHalfFull {
		if it := sv.inspectQuickly(ctx, s, pins); it != nil {
			if state := it.item(s.now, nil); isFull || state.State == ItemSafe {
				s.households.add(pins, &state)
				next.addUnlisted(it, state)
				return nil
			}
		}
	}

	it, err := sv.inspect(ctx, pins[0].CID, s.offline)
	if err != nil || it == nil {
		return err
	}

	state := it.item(s.now, nil)
	s.households.add(pins, &state)
	it.state = state.State
	it.isSought = it.isSoughtRow(state)
	it.isNotFound = state.IsNotFound()
	switch {
	case state.State == ItemSafe && len(state.Missing) == 0:
		next.rest.add(worstOf(&state))
	case isFull, isHalfFull && state.State == ItemSafe:
		next.addUnlisted(it, state)
	default:
		sv.list(next, it, last)
	}
	return nil
}

func (s *survey) addUnlisted(it *incomplete, state Item) {
	it.isSought = it.isSoughtRow(state)
	s.others.add(it, state)
	if it.isShort() {
		s.short++
	}
	if it.isShort() && state.IsNotFound() {
		s.notFound++
	}
}

// list adds an item to next.listed, and notes since when it has lacked copies.
func (sv *Surveyor) list(next *survey, it *incomplete, last *survey) {
	k := pinset.V1(it.CID)
	if it.IsPlaceholder() { // Since is the time at which it last grew
		it.Since = sv.members.Now()
		if last != nil && last.listed[k] != nil && last.listed[k].size == it.size {
			it.Since = last.listed[k].Since
		}
	}
	if it.isShort() {
		next.short++
		if it.isNotFound {
			next.notFound++
		}
		it.Since = sv.members.Now()
		if last != nil && len(last.basis.authority.Members()) > 1 { // while this peer was alone, no item could have enough copies
			if old := last.listed[k]; old != nil && !old.Since.IsZero() {
				it.Since = old.Since
			}
		}
	}

	next.listed[k] = it
}

// scan quickly finds the items that certainly have all their copies.
type scan struct {
	view    *allocation.View
	reports *copies.Snapshot
	offline map[peer.ID]time.Time
	except  map[peer.ID]bool // members whose copies only inspect can count
	now     circumstances
	holders []copies.Holder // reused for each item

	households *householdCount

	parents map[cid.Cid]bool  // see hasRemnants
	folders map[cid.Cid]worst // see rowCopies

	listsAll bool // whether survey.listed may grow beyond maxIncomplete
}

func (sv *Surveyor) newScan(ctx context.Context) *scan {
	_, absent, _ := sv.members.Away()
	except := map[peer.ID]bool{}
	maps.Copy(except, absent)
	for _, g := range sv.members.Totals().Shared.Groups { // members that share an IPFS node have only one copy, but the quick check would count several
		for _, id := range g.Members {
			except[id] = true
		}
	}
	s := &scan{view: sv.reports.View(), reports: sv.reports.Snapshot(ctx, except), except: except, folders: map[cid.Cid]worst{}}
	s.households = newHouseholdCount(s.view)
	s.offline, _ = sv.members.OfflineSince()
	s.now = sv.circumstances(s.offline)
	return s
}

// copies counts the copies of a CID. It returns the zero value if only the slower inspect can
// count them.
func (s *scan) copies(ctx context.Context, pins []pinset.Pin) worst {
	if len(pins) != 1 || pins[0].Split || pinset.AddressPins.Includes(&pins[0]) {
		return worst{}
	}
	placed := s.view.Allocate(allocation.ItemOf(pins[0], 0))
	holders := placed.Holders
	if placed.Short > 0 || !s.reports.AllHold(ctx, &pins[0], holders) {
		return worst{}
	}
	s.holders = s.holders[:0]
	for _, id := range holders {
		_, isOffline := s.offline[id]
		s.holders = append(s.holders, copies.Holder{Member: id, Offline: isOffline})
	}

	s.households.add(pins, &Item{Holders: holders})
	n := copies.CountWhole(s.holders)
	return worst{exists: n.Online > 0, count: n, members: placed.Required}
}

// inspect returns the copies and the size of a CID, or nil if the CID is not pinned.
func (sv *Surveyor) inspect(ctx context.Context, k cid.Cid, offline map[peer.ID]time.Time) (*incomplete, error) {
	s, err := sv.status.ReportedCopies(ctx, k)
	if err != nil || len(s.Pins) == 0 {
		return nil, err
	}
	return sv.withCircumstances(ctx, s, offline)
}

// Deficit yields the CIDs that have too few copies. It asks no other members.
func (sv *Surveyor) Deficit(ctx context.Context) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		last, err := sv.latestSurvey(ctx)
		if err != nil {
			yield(pinset.Summary{}, err)
			return
		}

		cids := slices.SortedFunc(maps.Keys(last.listed), pinset.CompareCIDs)
		if len(last.others.states) > 0 {
			cids = nil
			for p, err := range sv.state.Pins(ctx, "") {
				if err != nil {
					yield(pinset.Summary{}, err)
					return
				}
				if k := pinset.V1(p.CID); last.listed[k] != nil || last.others.states[hashOf(k)] != "" {
					cids = append(cids, k)
				}
			}
			cids = slices.Compact(cids)
		}

		offline := sv.members.Offline()
		for _, k := range cids {
			s, err := sv.status.ReportedCopies(ctx, k)
			if err != nil {
				yield(s, err)
				return
			}
			if s.Short == 0 {
				continue
			}
			if it := last.listed[k]; it != nil {
				s.Since = it.Since
			}

			sv.status.ExplainCopies(&s, offline)
			if !yield(s, nil) {
				return
			}
		}
	}
}

// followState tells the survey and the catalog about changes of the pinset.
func (sv *Surveyor) followState(ctx context.Context) error {
	for {
		changes, err := sv.feed.Next(ctx)
		if err != nil {
			return pinset.Wrap(pinset.KindInternal, err, "read changes of the pinset")
		}
		sv.changed.add(changes)
		sv.catalog.changed.add(changes)
	}
}

// changedItems collects changed CIDs until they have been processed.
type changedItems struct {
	mu    sync.Mutex
	count uint64             // number of batches of changes that were added so far
	cids  map[cid.Cid]uint64 // maps each changed CID, converted to version 1, to the index of the last batch that contains it, counted from 1
	all   uint64             // index of the last batch that did not list all changed CIDs, or 0
}

func (c *changedItems) add(changes pinset.Changes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cids == nil {
		c.cids = map[cid.Cid]uint64{}
	}

	c.count++
	for _, cids := range [][]cid.Cid{changes.CIDs, changes.Sized} {
		for _, k := range cids {
			c.cids[pinset.V1(k)] = c.count
		}
	}

	if changes.Rescan || len(c.cids) > maxIncomplete {
		c.all = c.count
		clear(c.cids)
	}
}

// list returns the changed CIDs, and the number of batches so far. The result all is true
// if any other CID may have changed, too.
func (c *changedItems) list() (cids map[cid.Cid]uint64, all bool, count uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cids = make(map[cid.Cid]uint64, len(c.cids))
	maps.Copy(cids, c.cids)
	return cids, c.all > 0, c.count
}

func (c *changedItems) isEmpty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.cids) == 0 && c.all == 0
}

// forget removes the changes up to the given batch.
func (c *changedItems) forget(batch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.cids, func(_ cid.Cid, n uint64) bool { return n <= batch })
	if c.all <= batch {
		c.all = 0
	}
}
