package overview

import (
	"context"
	"iter"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/catalog"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// snapshot is the catalog at one time, with its sums. It is never modified, only replaced.
type snapshot struct {
	rows *catalog.Snapshot[entry]

	sum    *tally
	lists  listItems
	newest newestItems
	rest   worst  // the least safe of the items that have all their copies
	pins   uint64 // number of pins, without derived ones
	bytes  uint64 // total size of the items, without those of unknown size

	// Numbers of CIDs.
	lacking     int // see class.lacksCopy
	short       int // those with fewer copies than their minimum
	notFound    int // those of the short ones that no member has ever had
	partial     int
	onlyOffline Affected
	derivedHere int

	unsafe map[Word]Affected // the short CIDs, without those that were not found

	longestShort      oldest // without those that were not found
	longestUnfinished oldest
	conflicts         []pinset.Item // sorted by name
	oneHousehold      []health.Finding
}

// oldest is the CID that has had a problem for the longest time. Its entry is nil if there is none.
type oldest struct {
	cid cid.Cid
	*entry
}

func (o *oldest) add(k cid.Cid, e *entry) {
	if o.entry == nil || e.details.since.Before(o.details.since) {
		*o = oldest{k, e}
	}
}

// newSnapshot adds up the catalog. It reads nothing from the state.
func newSnapshot(self peer.ID, rows *catalog.Snapshot[entry], v *versions) *snapshot {
	s := &snapshot{rows: rows, sum: newTally(self), lists: listItems{}, unsafe: map[Word]Affected{}, conflicts: v.conflicts()}
	households := newHouseholdCount()
	safe := 0
	for k, e := range rows.All {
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
			s.lists.addRows(e)
		}
		if e.details != nil {
			households.add(e.details.risk)
		}

		if e.state == ItemSafe {
			safe += e.items
		}
		if e.lacksCopy {
			if keys := v.keys[k]; len(keys) == 1 && e.pins == 1 {
				s.sum.sizes.items[k] = keys[0]
			}
			s.addLacking(k, e)
		} else {
			s.rest.add(e.worst)
		}
	}

	// An older version counts as an item only while it lacks copies, as in the list of items.
	for k, items := range v.older {
		e := rows.Get(k)
		if e == nil || e.pins == 0 {
			continue
		}
		if items == 0 {
			s.bytes -= e.size
		}
		if e.state == ItemSafe {
			safe -= max(0, e.items-items)
		}
	}

	s.sum.count(ItemSafe, Safe, safe)
	s.sum.worst.add(s.rest)
	for _, list := range s.lists {
		s.sum.count(list.State, list.Word(), 1)
	}
	s.oneHousehold = households.findings()
	return s
}

func (s *snapshot) addLacking(k cid.Cid, e *entry) {
	it := e.item(k)
	s.lacking++
	s.sum.addFetches(it)
	s.sum.addHoles(it)
	if !e.isOnlyInLists() || e.asRow != ItemIncomplete {
		s.sum.addCopies(it)
	}
	if e.state != ItemSafe {
		s.sum.countRows(it, e.items)
	}

	if e.isShort && !e.isNotFound {
		s.unsafe[e.word] = s.unsafe[e.word].with(it)
	}

	switch {
	case e.isShort && e.isNotFound:
		s.short++
		s.notFound++
	case e.isShort:
		s.short++
		s.longestShort.add(k, e)
	case e.isPlaceholder:
		s.longestUnfinished.add(k, e)
	case e.standing.State == ItemPartial && !e.isSought:
		s.partial++
	}
	if e.isOnlyOffline {
		s.onlyOffline = s.onlyOffline.with(it)
	}
}

// Deficit yields the CIDs that have too few copies. It asks no other members. It waits until all
// pins are counted, because an empty list says that they are safe.
func (sv *Surveyor) Deficit(ctx context.Context) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		last, err := sv.await(ctx)
		if err != nil {
			yield(pinset.Summary{}, err)
			return
		}

		var cids []cid.Cid
		for k, e := range last.rows.All {
			if e.standing.State != ItemSafe {
				cids = append(cids, k)
			}
		}
		slices.SortFunc(cids, pinset.CompareCIDs)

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

			s.Since = last.rows.Get(k).details.since
			sv.status.ExplainCopies(&s, offline)
			if !yield(s, nil) {
				return
			}
		}
	}
}
