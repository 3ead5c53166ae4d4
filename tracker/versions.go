package tracker

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

// Items with the same place are versions of each other, and share blocks. The ledger entry of a
// version names one other version, its base, and the bytes that the two have in common. These
// bytes count once towards the disk quota, as long as both items count in full. If the links to
// the bases form no cycle, the result is never lower than the real usage.

// minVersion is the size in bytes from which an item can be a base. Smaller ones are not worth
// their memory.
const minVersion = 256 << 10

// version is what the tracker keeps in memory about a large item.
type version struct {
	used      uint64 // see Entry.UsedBytes
	size      uint64 // size of the DAG if pinfold has pinned all of it, otherwise 0
	since     int64
	place     uint64
	v0        bool
	estimated bool
	base      cid.Cid
	baseSize  uint64
	overlap   uint64 // 0 if the item does not count in full
}

// versions is an index of the ledger. The mutex of usage guards it.
type versions struct {
	items   map[cid.Cid]*version
	byPlace map[uint64][]cid.Cid
	byBase  map[cid.Cid][]cid.Cid
	shared  uint64 // bytes that the sum of all items counts twice
}

func (vs *versions) hasBase(v *version) bool {
	base := vs.items[v.base]
	return base != nil && base.used >= v.baseSize
}

// sharedWith returns the part of vs.shared that depends on an item.
func (vs *versions) sharedWith(k cid.Cid) (bytes uint64) {
	for _, c := range append([]cid.Cid{k}, vs.byBase[k]...) {
		if v := vs.items[c]; v != nil && vs.hasBase(v) {
			bytes += v.overlap
		}
	}
	return bytes
}

// leadsTo reports whether the links to the bases lead from one item to another.
func (vs *versions) leadsTo(from, to cid.Cid) bool {
	for from != to && vs.items[from] != nil {
		from = vs.items[from].base
	}
	return from == to
}

// set records the new ledger entry of an item.
func (vs *versions) set(k cid.Cid, e entry) {
	old := vs.items[k]
	if old == nil && e.UsedBytes() < minVersion {
		return
	}
	if vs.items == nil {
		vs.items, vs.byPlace, vs.byBase = map[cid.Cid]*version{}, map[uint64][]cid.Cid{}, map[cid.Cid][]cid.Cid{}
	}
	vs.shared -= vs.sharedWith(k)
	if old != nil {
		delete(vs.items, k)
		unlist(vs.byPlace, old.place, k)
		unlist(vs.byBase, old.base, k)
	}
	if e.UsedBytes() >= minVersion {
		v := &version{used: e.UsedBytes(), since: e.Since, v0: e.V0}
		if e.Placed == wholeDAG && e.Size > 0 && e.State == pinset.StatusPinned && e.Place != 0 {
			v.size, v.place, v.estimated = e.Size, e.Place, e.Estimated
			vs.byPlace[v.place] = append(vs.byPlace[v.place], k)
		}
		if base, err := cid.Decode(e.Base); err == nil && v.used >= e.OwnSize && !vs.leadsTo(base, k) {
			v.base, v.baseSize, v.overlap = base, e.BaseSize, e.Overlap
			vs.byBase[base] = append(vs.byBase[base], k)
		}
		vs.items[k] = v
	}
	vs.shared += vs.sharedWith(k)
}

func unlist[K comparable](lists map[K][]cid.Cid, key K, k cid.Cid) {
	if lists[key] = slices.DeleteFunc(lists[key], func(c cid.Cid) bool { return c == k }); len(lists[key]) == 0 {
		delete(lists, key)
	}
}

// baseFor returns the latest pinned item of a place that can be the base of k, in the CID version
// of its pin. The size is 0 if there is none.
func (a *usage) baseFor(k cid.Cid, place uint64) (base cid.Cid, size uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	vs, since := &a.versions, int64(0)
	for _, c := range slices.Backward(vs.byPlace[place]) {
		v := vs.items[c]
		if v.estimated || vs.leadsTo(c, k) {
			continue
		}
		if size == 0 || v.since > since {
			base, size, since = entry{V0: v.v0}.PinnedCID(c), v.size, v.since
		}
	}
	return base, size
}

// lacksBase reports whether an item is a version without a base.
func (a *usage) lacksBase(k cid.Cid) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	v := a.versions.items[k]
	return v != nil && len(a.versions.byPlace[v.place]) > 1 && !a.versions.hasBase(v)
}

// placeOf returns the place of an item. If its pins differ, one that was given a place decides.
func placeOf(pins []pinset.Pin) uint64 {
	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Place != 0 })
	return uint64(allocation.PlaceOf(pins[max(i, 0)]))
}

// findBase looks for an earlier version of an item that the node has to fetch. If the node has
// just pinned the item, findBase measures what the two have in common.
func (t *Tracker) findBase(ctx context.Context, g *inspection) {
	e := &g.entry
	g.baseSize = 0
	switch {
	case e.Placed == wholeDAG || g.cid.Type() == cid.Raw:
	case g.node.extent == wholeDAG && g.isOurs(g.node):
		t.usage.NoteOverlap(g.reservation, t.measureOverlap(ctx, g.cid, e, e.Size))
		return
	case max(g.assigned.extent, g.assigned.temporary) == wholeDAG && e.Placed == nothing && g.incomplete.extent == nothing:
		_, g.baseSize = t.usage.baseFor(g.cid, e.Place)
	}
	t.usage.NoteOverlap(g.reservation, 0)
}

// measureOverlap chooses the base of an item whose blocks are all on the node, and records it in
// the entry. It returns the bytes that the two have in common.
func (t *Tracker) measureOverlap(ctx context.Context, k cid.Cid, e *entry, size uint64) uint64 {
	base, baseSize := t.baseFor(k, pinset.Place(e.Place))
	if baseSize == 0 || size < minVersion {
		t.additions.take(k, base)
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	found, known := t.additions.take(k, base)
	if !known {
		var err error
		if found.bytes, err = dagwalk.Added(ctx, e.PinnedCID(k), base, t.deps.Node.LocalLinks); err != nil {
			t.cfg.Log.Debug("cannot measure what two versions have in common, so both count in full", "cid", k, "err", err)
			return 0
		}
	}
	e.Base, e.BaseSize, e.OwnSize = pinset.V1(base).String(), baseSize, size
	e.Overlap = min(size-min(size, found.bytes), baseSize)
	return e.Overlap
}

// renewBase gives a version another base after its own is gone.
func (t *Tracker) renewBase(ctx context.Context, it item) error {
	found := it.Entry
	if t.measureOverlap(ctx, it.CID, &found, found.Size); found == it.Entry {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	j, err := t.takeJob(wait, it.CID)
	if err != nil {
		return ctx.Err() // a worker is busy with the item, so leave it to the next sweep
	}
	defer t.requeue(j)
	old, err := t.ledger.Get(ctx, it.CID)
	if err != nil || old.Placed < wholeDAG {
		return err
	}
	c := change{CID: it.CID, Old: old, New: old.WithBaseOf(found)}
	return t.countWrite(ctx, t.ledger.Note(ctx, c), nil, c)
}

// growth returns the least number of bytes that an item adds to its earlier version, or 0 if the
// item must fit in full.
func growth(f *facts) uint64 {
	if f.node.extent == wholeDAG {
		return f.entry.Growth
	}
	size := max(f.entry.Expected, f.assigned.size)
	if f.baseSize == 0 || f.space.Cluster != "" || size > 0 && f.entry.UsedBytes() >= size {
		return 0
	}
	return max(f.entry.Growth, size-min(size, f.baseSize), 1)
}

// tooLarge records that the new blocks of a version need more than the given space. The next
// attempt then waits until there is more.
func tooLarge(e *entry, s quota.Space) {
	if e.Growth > 0 {
		e.Growth = max(e.Growth, s.Lent-min(s.Lent, s.Used)+1)
	}
}
