package overview

import (
	"iter"
	"slices"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// A list of addresses is one item, with the worst state of its rows. Most lists have rows that
// nobody will ever find. These make the list incomplete, which is no alarm.

// ListItem describes an item that is a list.
type ListItem struct {
	Name    string    `json:"name"`
	Created time.Time `json:"created"`        // when its first row was added
	Word    Word      `json:"word,omitempty"` // what people read about its state

	Total int `json:"total"` // number of rows
	Safe  int `json:"safe"`  // number of rows that have their copies
	Short int `json:"short"` // number of rows that have too few copies, or that members refuse
	Lost  int `json:"lost"`  // number of rows that have had a copy, and have none online
}

// Added returns when an item was added.
func (it *Item) Added() time.Time {
	if it.List != nil {
		return it.List.Created
	}
	return it.Pin.Created
}

func isRow(p pinset.Pin) bool { return p.Type().Role == pinset.RoleList }

// AreRows reports whether only lists have asked for a CID, so that it is no item of its own.
func AreRows(pins []pinset.Pin) bool {
	return slices.ContainsFunc(pins, isRow) && rowsOf(pins, nil) == 0
}

// asRow returns the state that a CID gives to its lists.
func (it *incomplete) asRow(own Item) ItemState {
	isWrong := it.Path != nil && it.Path.Wrong != ""
	if isWrong || own.State == ItemPartial || own.IsNotFound() {
		return ItemIncomplete
	}

	wasFound := it.hasHadData() || len(own.Holders) > 0
	isAwaited := slices.Contains([]ItemState{ItemFetching, ItemWaiting, ItemShort}, own.State)
	if isAwaited && !wasFound && !it.standing(own.State).Refused {
		return ItemIncomplete
	}
	return own.State
}

// isSoughtRow reports whether a CID only makes lists incomplete.
func (it *incomplete) isSoughtRow(own Item) bool {
	return AreRows(it.Pins) && it.asRow(own) == ItemIncomplete
}

// listItems maps the owner of each list to its item.
type listItems map[string]*Item

func (all listItems) clone() listItems {
	out := listItems{}
	for owner, it := range all {
		out[owner] = new(*it)
		out[owner].List = new(*it.List)
	}
	return out
}

// addRows adds a CID to the lists that have pinned it.
func (all listItems) addRows(e *entry) {
	for owner := range e.allOwners {
		if pinset.RoleOf(owner) == pinset.RoleList {
			all.add(owner, e.asRow, e.word, e.size)
		}
	}
}

func (all listItems) add(owner string, row ItemState, word Word, size uint64) {
	it := all[owner]
	if it == nil {
		name, _ := pinset.RoleList.NameOf(owner)
		it = &Item{State: row, List: &ListItem{Name: name, Word: word}}
		all[owner] = it
	}

	it.List.Word = it.wordWith(row, word)
	if slices.Index(ItemStates(), row) > slices.Index(ItemStates(), it.State) {
		it.State = row
	}

	it.Size += size
	it.List.Total++
	switch row {
	case ItemSafe:
		it.List.Safe++
	case ItemFetching, ItemWaiting, ItemShort:
		it.List.Short++
	case ItemFailed, ItemLost:
		it.List.Lost++
	}
}

// wordWith returns the word of a list with one more row. That is the word of its worst row, but an
// incomplete list of which something has arrived is partly found.
func (it *Item) wordWith(row ItemState, word Word) Word {
	own := it.List.Word
	ownRank, rowRank := slices.Index(ItemStates(), it.State), slices.Index(ItemStates(), row)
	hasArrived := func(w Word) bool { return w == Safe || w == PartlyFound }
	switch {
	case ItemStates()[max(ownRank, rowRank)] == ItemIncomplete && (hasArrived(own) || hasArrived(word)):
		return PartlyFound
	case rowRank > ownRank, rowRank == ownRank && slices.Index(Words(), word) > slices.Index(Words(), own):
		return word
	}
	return own
}

// isList reports whether a row of the index stands for a whole list.
func (r *pinRow) isList() bool { return r.cid == "" }

// group yields the index with one row in place of all pins of a list, and completes the items
// with what only the index knows. A search also gets the pins. A query about a member or an owner gets only these.
func (all listItems) group(index []pinRow, q *ItemQuery) iter.Seq[*pinRow] {
	onlyPins := q.Owned || q.Peer != "" || q.Holder != ""
	return func(yield func(*pinRow) bool) {
		lists, pins := map[string]*pinRow{}, map[string]int{}
		for i := range index {
			r := &index[i]
			isGrouped := r.typ.Role == pinset.RoleList && !onlyPins
			if (!isGrouped || q.Search != "") && !yield(r) {
				return
			}
			if !isGrouped {
				continue
			}

			l := lists[r.owner]
			if l == nil {
				l = &pinRow{owner: r.owner, created: r.created}
				lists[r.owner] = l
			}
			l.created = min(l.created, r.created)
			l.here = l.here || r.here
			pins[r.owner]++
		}

		for owner, l := range lists {
			for all[owner] == nil || all[owner].List.Total < pins[owner] { // these pins are newer than the snapshot
				all.add(owner, ItemIncomplete, Waiting, 0)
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
