package overview

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// snapshot is the catalog at one time, with its sums. It is never modified, only replaced.
type snapshot struct {
	entries *catalog.Snapshot[entry]

	sum    *tally
	lists  listItems
	newest newestItems
	rest   worst  // the least safe of the items that have all their copies
	pins   uint64 // number of pins, without derived ones
	bytes  uint64 // total size of the items, without those of unknown size

	// Numbers of CIDs.
	lacking     int // see class.lacksCopy
	short       int // those with fewer copies than their minimum, unless they were not found
	derivedHere int

	shortages shortages
	dropped   Ending // the items that their sources have dropped, and that will go
	locked    int    // those that stay, because the loss was large

	longestUnfinished oldest
	conflicts         []pinset.Item // sorted by name
	oneHousehold      []health.Finding

	older map[cid.Cid]int // for each older version, how many items have its CID as their newest version

	// These are set only in a result of aged.
	doubtful   map[*entry]bool // safe entries whose state is unknown now
	isOutdated bool            // whether that holds for all
}

// stateOf returns the state of an entry, which can be nil. See judge.Proven for a peer that is cut off.
func (s *snapshot) stateOf(e *entry) (state pinset.State) {
	if e == nil || e.pins == 0 {
		return state
	}
	return judge.Proven(e.state, !s.isOutdated && !s.doubtful[e])
}

// outdated returns a copy of the snapshot in which nothing is safe.
func (s *snapshot) outdated() *snapshot {
	c := *s
	c.isOutdated = true
	return &c
}

// aged returns the last snapshot as it may be shown while a newer one is counted. Items keep their states,
// unless something has happened that can have made them unsafe.
func (ag *Aggregator) aged() *snapshot {
	ag.readFeed()
	changed, lacksChanges, _ := ag.changed.list() // before the snapshot is read, because a count forgets its changes afterwards
	s := *ag.last()
	doubtful, all := s.entries.Doubtful(ag.members, maps.Keys(changed))
	if all || lacksChanges || ag.age() > judge.MaxLate {
		return s.outdated()
	}

	s.doubtful = map[*entry]bool{}
	s.sum = s.sum.clone()
	concernsLists := false
	for k, e := range doubtful {
		if e.state != pinset.StateSafe || e.pins == 0 {
			continue
		}
		items, isOlder := s.older[k]
		if !isOlder {
			items = e.items
		}

		s.doubtful[e] = true
		s.sum.recount(pinset.StateSafe, pinset.StateUnknown, items)
		concernsLists = concernsLists || e.inLists
	}

	if concernsLists {
		s.recountLists()
	}
	return &s
}

// recountLists adds up the rows of all lists again, after some have become doubtful.
func (s *snapshot) recountLists() {
	before := s.lists
	s.lists = listItems{}
	for _, e := range s.entries.All {
		if e.pins > 0 && e.inLists {
			s.lists.addRows(e, s.stateOf(e))
		}
	}
	for owner, list := range s.lists {
		s.sum.recount(before[owner].State, list.State, 1)
	}
}

// oldest is the CID that has had a problem for the longest time. Its entry is nil if there is none.
type oldest struct {
	cid cid.Cid
	*entry
	began time.Time
}

func (o *oldest) add(k cid.Cid, e *entry, began time.Time) {
	if o.entry == nil || began.Before(o.began) {
		*o = oldest{k, e, began}
	}
}

// newSnapshot adds up the catalog. It reads nothing from the state.
func newSnapshot(self peer.ID, entries *catalog.Snapshot[entry], v *versions, now situation) *snapshot {
	s := &snapshot{entries: entries, sum: newTally(self), lists: listItems{}, shortages: newShortages(now), conflicts: v.conflicts(), older: map[cid.Cid]int{}}
	households := newHouseholdCount()
	kept := make([]int, len(pinset.States())) // items that have their minimum, by state
	for k, e := range entries.All {
		if e.isDerivedHere {
			s.derivedHere++
		}
		if e.pins == 0 {
			continue
		}

		s.pins += uint64(e.pins)
		s.bytes += e.size
		s.newest.add(k, e)
		if e.inLists {
			s.lists.addRows(e, e.state)
		}
		if e.details != nil && e.details.remarks != nil {
			households.add(e.details.remarks.risk)
			s.addEnding(e.details.remarks, v.currentItems(k, e))
		}

		if e.hasMinimum {
			kept[e.state] += e.items
		}
		if e.hasMinimum && e.worst.count.Copies == 1 {
			s.sum.OneCopy = s.sum.OneCopy.Plus(affected(e.isOnlyInLists(), e.items, v.currentItems(k, e)))
		}
		if e.lacksCopy {
			if keys := v.keys[k]; len(keys) == 1 && e.pins == 1 {
				s.sum.sizes.items[k] = keys[0]
			}
			s.addLacking(k, e, v.currentItems(k, e))
		} else {
			s.rest.add(e.worst)
		}
	}

	// An older version counts as an item only while it lacks copies, as in the list of items.
	for k, items := range v.older {
		e := entries.Get(k)
		if e == nil || e.pins == 0 {
			continue
		}
		if items == 0 {
			s.bytes -= e.size
		}
		s.older[k] = v.currentItems(k, e)
		if e.hasMinimum {
			kept[e.state] -= e.items - s.older[k]
		}
	}

	for _, state := range pinset.States() {
		s.sum.count(state, kept[state])
	}
	s.sum.worst.add(s.rest)
	for _, list := range s.lists {
		s.sum.count(list.State, 1)
		s.sum.Ending.add(min(list.List.ending.Items, 1), list.List.ending.First)
	}
	s.sum.Lists = len(s.lists)
	s.sum.Short = s.short
	s.sum.Stalled = s.shortages.stalled
	s.oneHousehold = households.findings()
	return s
}

func (s *snapshot) addEnding(r *remarks, items int) {
	if !r.until.IsZero() {
		s.sum.Ending.add(items, r.until)
	}
	if r.isDropped && r.until.IsZero() {
		s.locked += items
	} else if r.isDropped {
		s.dropped.add(items, r.until)
	}
}

func (s *snapshot) addLacking(k cid.Cid, e *entry, current int) {
	it := e.item(k)
	a := affected(isRow(it.Pin), e.items, current)
	items := e.items
	if e.isAlone { // all versions lack the same
		items = current
		a.Items -= a.Older
		a.Older = 0
	}

	s.lacking++
	s.sum.addFetches(it, a)
	s.sum.addHoles(it)
	s.sum.Coming += it.Coming()
	if !e.isOnlyInLists() || !e.isSought || e.isMoving {
		s.sum.addCopies(it, a)
	}
	if !e.hasMinimum {
		s.sum.count(e.state, items)
		s.sum.countOlder(e.state, a.Older)
	}

	s.shortages.add(it, e, a)
	if e.isShort && e.state != pinset.StateNotFound {
		s.short++
	}
	if e.isPlaceholder {
		s.longestUnfinished.add(k, e, e.since())
	}
}

// Deficit yields the CIDs that have too few copies. It asks no other members. It waits until all
// pins are counted, because an empty list says that they are safe.
func (ag *Aggregator) Deficit(ctx context.Context) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		last, err := ag.await(ctx)
		if err != nil {
			yield(pinset.Summary{}, err)
			return
		}

		var cids []cid.Cid
		for k, e := range last.entries.All {
			if e.lacksCopy && !e.hasMinimum {
				cids = append(cids, k)
			}
		}
		slices.SortFunc(cids, pinset.CompareCIDs)

		offline := ag.members.Offline()
		for _, k := range cids {
			s, err := ag.lastKnown.Copies(ctx, k)
			if err != nil {
				yield(s, err)
				return
			}
			if s.Short == 0 {
				continue
			}

			e := last.entries.Get(k)
			s.State = e.state
			s.Since = e.since()
			s.Until = e.remarks().until
			s.Omitted = e.remarks().omitted
			ag.status.ExplainCopies(&s, offline)
			if !yield(s, nil) {
				return
			}
		}
	}
}
