package account

import (
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// Items with the same place are versions of each other, and share blocks. The ledger entry of a
// version names one other version, its base, and the bytes that the two have in common. These
// bytes count once towards the disk quota, as long as both items count in full. If the links to
// the bases form no cycle, the result is never lower than the real usage.

// MinVersion is the size in bytes from which an item can be a base. Smaller ones are not worth
// their memory.
const MinVersion = 256 << 10

// version is what the tracker keeps in memory about a large item.
type version struct {
	used      uint64 // see Entry.UsedBytes
	size      uint64 // size of the DAG if pinfold has pinned all of it, otherwise 0
	since     int64
	place     uint64
	v0        bool
	estimated bool
	parent    cid.Cid // set for a remnant that the node has pinned
	wasListed bool
	base      cid.Cid
	baseSize  uint64
	overlap   uint64 // 0 if the item does not count in full
}

// versions is an index of the ledger. The mutex of usage guards it.
type versions struct {
	items    map[cid.Cid]*version
	byPlace  map[uint64][]cid.Cid
	byBase   map[cid.Cid][]cid.Cid
	byParent map[cid.Cid][]cid.Cid
	used     uint64 // sum of the bytes that the items use
	shared   uint64 // bytes that the sum of all items counts twice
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
func (vs *versions) set(k cid.Cid, e ledger.Entry) {
	old := vs.items[k]
	isRelated := e.UsedBytes() > 0 && (e.Parent != "" || e.Base != "")
	matters := e.UsedBytes() >= MinVersion || isRelated
	if old == nil && !matters {
		return
	}
	if vs.items == nil {
		vs.items, vs.byPlace, vs.byBase = map[cid.Cid]*version{}, map[uint64][]cid.Cid{}, map[cid.Cid][]cid.Cid{}
		vs.byParent = map[cid.Cid][]cid.Cid{}
	}

	vs.shared -= vs.sharedWith(k)
	if old != nil {
		delete(vs.items, k)
		vs.used -= old.used
		unlist(vs.byPlace, old.place, k)
		unlist(vs.byBase, old.base, k)
		unlist(vs.byParent, old.parent, k)
	}
	if matters {
		v := &version{used: e.UsedBytes(), since: e.Since, v0: e.V0}
		isWhole := e.Placed == ledger.WholeDAG && e.Size > 0 && e.State == pinset.StatusPinned
		if isWhole && e.Parent != "" {
			v.parent, _ = cid.Decode(e.Parent) // the tracker has written it
			v.wasListed, v.estimated = e.Retention.WasSeen(), e.Estimated
			vs.byParent[v.parent] = append(vs.byParent[v.parent], k)
		} else if isWhole && e.Place != 0 && v.used >= MinVersion {
			v.size, v.place, v.estimated = e.Size, e.Place, e.Estimated
			vs.byPlace[v.place] = append(vs.byPlace[v.place], k)
		}
		if base, err := cid.Decode(e.Base); err == nil && v.used >= e.OwnSize && !vs.leadsTo(base, k) {
			v.base, v.baseSize, v.overlap = base, e.BaseSize, e.Overlap
			vs.byBase[base] = append(vs.byBase[base], k)
		}
		vs.items[k] = v
		vs.used += v.used
	}
	vs.shared += vs.sharedWith(k)
}

func unlist[K comparable](lists map[K][]cid.Cid, key K, k cid.Cid) {
	if lists[key] = slices.DeleteFunc(lists[key], func(c cid.Cid) bool { return c == k }); len(lists[key]) == 0 {
		delete(lists, key)
	}
}

// latestVersion returns the latest pinned item of a place that can be the base of k, in the CID version
// of its pin. The size is 0 if there is none.
func (a *usage) latestVersion(k cid.Cid, place uint64) (base cid.Cid, size uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	vs, since := &a.versions, int64(0)
	for _, c := range slices.Backward(vs.byPlace[place]) {
		v := vs.items[c]
		if v.estimated || vs.leadsTo(c, k) {
			continue
		}
		if size == 0 || v.since > since {
			base, size, since = ledger.Entry{V0: v.v0}.PinnedCID(c), v.size, v.since
		}
	}
	return base, size
}

// LacksBase reports whether an item has versions or remnants, but no base.
func (a *usage) LacksBase(k cid.Cid) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	v := a.versions.items[k]
	if v == nil || a.versions.hasBase(v) {
		return false
	}
	hasRemnants := len(a.versions.byParent[k]) > 0 || len(a.versions.byParent[v.parent]) > 1
	return hasRemnants || len(a.versions.byPlace[v.place]) > 1
}
