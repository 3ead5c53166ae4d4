// Package catalog keeps counts of copies up to date without counting everything again. It has an entry
// for each pinned CID, and looks up only the entries that an event can have changed:
//
//   - A pin, a size or a dispute changes: its entry.
//   - A report arrives: the entries in which its exceptions differ from the last ones, and those that await the member.
//   - A member goes or returns, or its report has another view or knows less: the entries of that member.
//   - The members or the policy change: all entries.
//   - A part, a remnant, a target or a folder was looked up: the entries that count by it.
//
// The caller does the lookups, and decides what an entry keeps. While they take long, Snapshot.Doubtful says
// which entries of the last snapshot can no longer be trusted.
package catalog

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// State is the replicated state.
type State interface {
	pinset.RecordReader
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	Size(ctx context.Context, c cid.Cid) (uint64, error)
}

// Lookup counts the copies of a CID. The pins have their published size. old is the last result, or nil.
type Lookup[V any] func(ctx context.Context, pins []pinset.Pin, old *V) (V, Found, error)

// Catalog keeps a value for each pinned CID. One goroutine owns it, and the others read snapshots.
type Catalog[V any] struct {
	state   State
	watcher *Watcher
	entries *Snapshot[V]
}

// New returns an empty catalog. Nobody else may take the watcher's events.
func New[V any](state State, w *Watcher) *Catalog[V] {
	return &Catalog[V]{state: state, watcher: w, entries: new(Snapshot[V])}
}

// Touch makes the next update look up a CID.
func (c *Catalog[V]) Touch(k cid.Cid) { c.watcher.pending.touch(KeyOf(k)) }

// TouchMember makes the next update look up the entries of a member.
func (c *Catalog[V]) TouchMember(id peer.ID) {
	c.watcher.pending.touchMember(c.watcher.last.members[id])
}

// TouchParents makes the next update look up the pins that have parts or remnants.
func (c *Catalog[V]) TouchParents() { c.watcher.pending.touch(anyPiece) }

// Update returns a snapshot that includes some changes of the pinset, and all other events before
// the call. If they concern no entry, that is the previous snapshot.
func (c *Catalog[V]) Update(ctx context.Context, changes pinset.Changes, lookup Lookup[V]) (*Snapshot[V], error) {
	if changes.Rescan {
		c.watcher.last = inputs{}
	}
	events := c.watcher.Take(ctx)
	changed := slices.Concat(changes.CIDs, changes.Sized)
	if events.IsEmpty() && len(changed) == 0 {
		return c.entries, nil
	}

	u := &update[V]{Catalog: c, lookup: lookup, events: events, inputs: c.watcher.last, done: map[cid.Cid]bool{}}
	next, err := u.run(ctx, changed)
	if err != nil {
		c.watcher.pending.all = true
		return nil, err
	}

	// A member can have gone offline during the lookups, and be back before the next update. The watcher would then
	// see no change, and the entries would stay wrong. So let it see the present state, too.
	c.watcher.readInputs(ctx)
	c.entries = next
	return next, nil
}

// update is one call of Update.
type update[V any] struct {
	*Catalog[V]
	lookup Lookup[V]
	events Events
	inputs inputs           // at the beginning
	done   map[cid.Cid]bool // CIDs whose old entries are replaced
	fresh  Snapshot[V]      // their new entries, unsorted
}

// readCost is about how many pins a scan of the whole pinset reads in the time that it takes to look up one by its
// CID. If more than one in readCost entries is due, the scan is faster.
const readCost = 8

func (u *update[V]) run(ctx context.Context, changed []cid.Cid) (*Snapshot[V], error) {
	if u.events.all {
		err := u.scan(ctx, func(cid.Cid) bool { return true })
		next := new(Snapshot[V]).with(&u.fresh, nil, u.inputs)
		next.isWholeCount = true
		return next, err
	}

	due := map[cid.Cid]bool{}
	for _, k := range changed {
		due[pinset.V1(k)] = true
	}
	for u.addAffected(due); len(due) > 0; u.addAffected(due) {
		if err := u.replace(ctx, due); err != nil {
			return nil, err
		}
		clear(due)
	}

	if len(u.done) == 0 {
		return u.entries, nil
	}
	return u.entries.with(&u.fresh, u.done, u.inputs), nil
}

// addAffected adds the entries that the events concern, and that were not looked up yet.
func (u *update[V]) addAffected(due map[cid.Cid]bool) {
	for _, page := range u.entries.pages {
		for i := range page {
			r := &page[i]
			if (u.events.Affect(r.Inputs) || r.links.needsAny(u.events.keys)) && !u.done[r.cid] {
				due[r.cid] = true
			}
		}
	}
}

// replace looks up some CIDs. That is an event for the entries that count by them.
func (u *update[V]) replace(ctx context.Context, due map[cid.Cid]bool) error {
	if err := u.read(ctx, due); err != nil {
		return err
	}

	for k := range due {
		key := KeyOf(k)
		u.events.touch(key)
		if old := u.entries.find(key, k.KeyString()); old != nil {
			old.links.notify(&u.events)
		} else if !u.done[k] { // its pin has come and gone, and a parent may have counted it meanwhile
			u.events.touch(anyPiece)
		}
		u.done[k] = true
	}
	return nil
}

func (u *update[V]) read(ctx context.Context, due map[cid.Cid]bool) error {
	if len(due)*readCost > u.entries.len() {
		return u.scan(ctx, func(k cid.Cid) bool { return due[k] })
	}

	for k := range due {
		pins, err := u.state.PinsOf(ctx, k)
		if err != nil {
			return err
		}
		if len(pins) == 0 {
			continue
		}
		size, err := u.state.Size(ctx, k)
		if err != nil {
			return err
		}

		pins = slices.Clone(pins)
		for i := range pins {
			pins[i].Size = cmp.Or(size, pins[i].Size)
		}
		if err := u.add(ctx, pins); err != nil {
			return err
		}
	}
	return nil
}

func (u *update[V]) scan(ctx context.Context, isDue func(cid.Cid) bool) error {
	for pins, err := range stream.GroupByCID(u.state.SizedPins(ctx, "")) {
		if err == nil && isDue(pinset.V1(pins[0].CID)) {
			err = u.add(ctx, pins)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// add makes the entry of a CID.
func (u *update[V]) add(ctx context.Context, pins []pinset.Pin) error {
	k := pinset.V1(pins[0].CID)
	value, found, err := u.lookup(ctx, pins, u.entries.Get(k))
	if err != nil {
		return err
	}

	r := entry[V]{Inputs: u.watcher.InputsOf(ctx, k, found), cid: k, value: value}
	if r.links, err = linksOf(ctx, u.state, pins, found); err != nil {
		return err
	}
	if !u.events.all {
		u.done[k] = true
		r.links.notify(&u.events)
	}

	page := &u.fresh.pages[r.key.page()]
	*page = append(*page, r)
	return nil
}

// Snapshot is the catalog at one time. It is never modified. The zero value is empty.
type Snapshot[V any] struct {
	pages  [256][]entry[V] // each sorted by key; snapshots share the pages that have not changed
	inputs inputs          // no entry is older than these

	isWholeCount bool
}

// IsWholeCount reports whether all entries were looked up for this snapshot.
func (s *Snapshot[V]) IsWholeCount() bool { return s.isWholeCount }

func (k Key) page() uint8 { return uint8(k >> 56) }

type entry[V any] struct {
	Inputs
	cid   cid.Cid // of version 1
	links *links
	value V
}

// All yields the CIDs in version 1, with their values. The same CIDs always come in the same order.
func (s *Snapshot[V]) All(yield func(cid.Cid, *V) bool) {
	for _, page := range s.pages {
		for i := range page {
			if !yield(page[i].cid, &page[i].value) {
				return
			}
		}
	}
}

// Get returns the value of a CID, or nil.
func (s *Snapshot[V]) Get(k cid.Cid) *V { return s.Find(KeyOf(k), pinset.V1(k).KeyString()) }

// Find is like Get, for a caller that has the key and the bytes of the CID in version 1.
func (s *Snapshot[V]) Find(key Key, binary string) *V {
	if r := s.find(key, binary); r != nil {
		return &r.value
	}
	return nil
}

func (s *Snapshot[V]) find(key Key, binary string) *entry[V] {
	page := s.pages[key.page()]
	first := sort.Search(len(page), func(i int) bool { return page[i].key >= key })
	for i := first; i < len(page) && page[i].key == key; i++ {
		if page[i].cid.KeyString() == binary {
			return &page[i]
		}
	}
	return nil
}

func (s *Snapshot[V]) len() (n int) {
	for _, page := range s.pages {
		n += len(page)
	}
	return n
}

// with returns a copy of s without the replaced entries, and moves the fresh ones there.
func (s *Snapshot[V]) with(fresh *Snapshot[V], replaced map[cid.Cid]bool, at inputs) *Snapshot[V] {
	gone := map[uint8]map[*entry[V]]bool{}
	for k := range replaced {
		if r := s.find(KeyOf(k), k.KeyString()); r != nil {
			if gone[r.key.page()] == nil {
				gone[r.key.page()] = map[*entry[V]]bool{}
			}
			gone[r.key.page()][r] = true
		}
	}

	next := &Snapshot[V]{inputs: at}
	for i := range next.pages {
		next.pages[i] = merge(s.pages[i], fresh.pages[i], gone[uint8(i)])
		fresh.pages[i] = nil
	}
	return next
}

// merge returns a sorted page with further entries, and without those that are gone.
func merge[V any](page, added []entry[V], gone map[*entry[V]]bool) []entry[V] {
	if len(added)+len(gone) == 0 {
		return page
	}
	compare := func(a, b entry[V]) int {
		if a.key != b.key {
			return cmp.Compare(a.key, b.key)
		}
		return strings.Compare(a.cid.KeyString(), b.cid.KeyString())
	}
	slices.SortFunc(added, compare)

	out := make([]entry[V], 0, len(page)+len(added)-len(gone))
	for i := range page {
		for len(added) > 0 && compare(added[0], page[i]) < 0 {
			out = append(out, added[0])
			added = added[1:]
		}
		if !gone[&page[i]] {
			out = append(out, page[i])
		}
	}
	return append(out, added...)
}
