package account

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// WithRemnants returns the given DAGs and their remnants, each once and as a CIDv1.
func (a *Account) WithRemnants(cids []cid.Cid) []cid.Cid {
	all := cid.NewSet()
	for _, c := range cids {
		all.Add(pinset.V1(c))
		for _, r := range a.Remnants(pinset.V1(c)) {
			all.Add(r.CID)
		}
	}
	return all.Keys()
}

// RemnantSize returns the size of this peer's largest remnant of a DAG, or 0.
func (a *Account) RemnantSize(k cid.Cid) uint64 {
	_, size := a.RemnantFor(k, k)
	return size
}

// CountedFor returns how many bytes of the quota the incomplete DAG k and its remnants use. It leaves
// out the remnant that is the base of added, the entry of a new remnant.
func (a *Account) CountedFor(k cid.Cid, parent, added ledger.Entry) uint64 {
	bytes := parent.UsedBytes()
	for _, other := range a.Remnants(k) {
		if other.CID.String() != added.Base {
			bytes += other.Size
		}
	}
	return bytes
}

// Remnant is a remnant that the node has pinned. It can be in the trash. It shares its blocks with its
// parent, and with the parent's other remnants. They count once like those of versions, however small it is.
type Remnant struct {
	CID       cid.Cid
	Size      uint64
	WasListed bool // whether this peer has ever seen a pin of it
}

// Remnants returns the remnants of a DAG, the largest first.
func (a *usage) Remnants(parent cid.Cid) (all []Remnant) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.versions.byParent[parent] {
		v := a.versions.replicas[k]
		all = append(all, Remnant{CID: k, Size: v.used, WasListed: v.wasListed})
	}
	slices.SortFunc(all, func(a, b Remnant) int { return cmp.Or(cmp.Compare(b.Size, a.Size), pinset.CompareCIDs(a.CID, b.CID)) })
	return all
}

// Parents returns the DAGs that have remnants.
func (a *usage) Parents() []cid.Cid {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Keys(a.versions.byParent))
}

// RemnantFor returns the largest remnant of a DAG that can be the base of k, which is the DAG or
// another of its remnants. The size is 0 if there is none.
func (a *usage) RemnantFor(k, parent cid.Cid) (base cid.Cid, size uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.versions.byParent[parent] {
		if v := a.versions.replicas[c]; v.used > size && !v.estimated && !a.versions.leadsTo(c, k) {
			base = c
			size = v.used
		}
	}
	return base, size
}
