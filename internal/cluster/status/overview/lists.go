package overview

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// ListItem describes an item that is a list of addresses.
type ListItem struct {
	Name    string    `json:"name"`
	Created time.Time `json:"created"` // when its first row was added

	Total  int                  `json:"total"`   // number of rows
	Counts map[pinset.State]int `json:"counts"`  // number of rows in each state
	OnDisk uint64               `json:"on_disk"` // total size in bytes of what the members have, also with too few copies or in part

	NoNetwork bool `json:"no_network,omitempty"` // whether rows wait, because their holders cannot reach the public IPFS network

	rows   judge.List
	ending Ending // of its rows
}

// Added returns when an item was added.
func (it *Item) Added() time.Time {
	if it.List != nil {
		return it.List.Created
	}
	return it.Pin.Created
}

func isRow(p pinset.Pin) bool { return p.Type().Purpose == pinset.PurposeList }

// AreRows reports whether only lists have asked for a CID, so that it is no item of its own.
func AreRows(pins []pinset.Pin) bool {
	return slices.ContainsFunc(pins, isRow) && countItemsOf(pins, nil) == 0
}

// listItems maps the owner of each list to its item.
type listItems map[string]*Item

func (all listItems) clone() listItems {
	out := listItems{}
	for owner, it := range all {
		out[owner] = new(*it)
		out[owner].List = new(*it.List)
		out[owner].List.Counts = maps.Clone(it.List.Counts)
	}
	return out
}

// addRows adds a CID to the lists that have pinned it.
func (all listItems) addRows(e *entry, state pinset.State) {
	for owner := range e.allOwners {
		if pinset.PurposeOf(owner) == pinset.PurposeList {
			all.add(owner, e, state)
		}
	}
}

func (all listItems) add(owner string, row *entry, state pinset.State) {
	it := all[owner]
	if it == nil {
		name, _ := pinset.PurposeList.NameOf(owner)
		it = &Item{List: &ListItem{Name: name, Counts: map[pinset.State]int{}}}
		all[owner] = it
	}

	l := it.List
	l.rows.Add(state, row.isSought)
	it.State = l.rows.State()
	it.Size += row.size

	if until := row.remarks().until; !until.IsZero() {
		l.ending.add(1, until)
	}

	l.Total++
	l.Counts[state]++
	l.OnDisk += row.sizeOnDisk()
	l.NoNetwork = l.NoNetwork || state == pinset.StateWaiting && row.lacksFor(judge.CauseNoNetwork)
}

// prove applies judge.Proven to a list and its rows.
func (it *Item) prove(isCurrent bool) {
	it.State = judge.Proven(it.State, isCurrent)
	it.List.Counts = proven(it.List.Counts, isCurrent)
}

// proven returns a copy of the counts in which judge.Proven was applied to each state.
func proven(counts map[pinset.State]int, isCurrent bool) map[pinset.State]int {
	out := map[pinset.State]int{}
	for s, n := range counts {
		out[judge.Proven(s, isCurrent)] += n
	}
	return out
}

// isList reports whether an entry of the index stands for a whole list.
func (e *pinEntry) isList() bool { return e.cid == "" }

// group yields the index with one entry in place of all pins of a list, and completes the items
// with what only the index knows. A search, or a query for rows, also gets the pins. A query about a member or an owner gets only these.
func (all listItems) group(index []pinEntry, q *ItemQuery) iter.Seq[*pinEntry] {
	onlyPins := q.Owned || q.Peer != "" || q.Holder != ""
	withRows := q.Rows || q.Search != ""
	return func(yield func(*pinEntry) bool) {
		lists := map[string]*pinEntry{}
		pins := map[string]int{}
		for i := range index {
			r := &index[i]
			isGrouped := r.typ.Purpose == pinset.PurposeList && !onlyPins
			if (!isGrouped || withRows) && !yield(r) {
				return
			}
			if !isGrouped {
				continue
			}

			l := lists[r.owner]
			if l == nil {
				l = &pinEntry{owner: r.owner, created: r.created}
				lists[r.owner] = l
			}
			l.created = min(l.created, r.created)
			l.here = l.here || r.here
			pins[r.owner]++
		}

		for owner, l := range lists {
			for all[owner] == nil || all[owner].List.Total < pins[owner] { // these pins are newer than the snapshot
				all.add(owner, &entry{class: new(class)}, pinset.StateUnknown)
			}

			it := all[owner]
			it.List.Created = time.Unix(l.created, 0).UTC()
			l.name = fold(it.List.Name)
			l.size = it.Size
			if !yield(l) {
				return
			}
		}
	}
}
