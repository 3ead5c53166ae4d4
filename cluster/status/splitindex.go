package status

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Feed reports changes of the pinset.
type Feed interface {
	Pending() pinset.Changes
}

// splitIndex finds the parts of split pins. It is built and updated when somebody asks, so it
// costs nothing in a cluster without split pins.
type splitIndex struct {
	mu      sync.Mutex
	parents map[cid.Cid][]pinset.Pin      // split pins by their CIDs; nil until the pinset was read
	parts   map[string]map[cid.Cid]string // for each owner, its parts with their pinset.Notes.Root
	owners  map[cid.Cid][]string          // for each part, its owners

	changes  uint64 // counts the changes after which a split pin can lack parts
	complete uint64 // value of changes at which no split pin lacked parts; 0 for never
}

func (x *splitIndex) add(p pinset.Pin) {
	k := pinset.V1(p.CID)
	switch {
	case p.IsSplit():
		x.changes++
		x.parents[k] = append(x.parents[k], p)
	case p.IsPart():
		if x.parts[p.Owner] == nil {
			x.parts[p.Owner] = map[cid.Cid]string{}
		}
		x.parts[p.Owner][k] = p.PartOf()
		x.owners[k] = append(x.owners[k], p.Owner)
	}
}

func (x *splitIndex) remove(k cid.Cid) {
	for _, owner := range x.owners[k] {
		x.changes++
		delete(x.parts[owner], k)
		if len(x.parts[owner]) == 0 {
			delete(x.parts, owner)
		}
	}
	delete(x.owners, k)
	delete(x.parents, k)
}

func (x *splitIndex) allParents() []pinset.Pin {
	return slices.Concat(slices.Collect(maps.Values(x.parents))...)
}

// partsOf is like Reporter.PartsOf. listed is the content of the manifest, or nil.
func (x *splitIndex) partsOf(parent pinset.Pin, listed partList) (cids []cid.Cid) {
	pinned := x.parts[parent.OwnerOfParts()]
	if listed == nil {
		return slices.Collect(maps.Keys(pinned))
	}
	for _, k := range listed {
		if _, found := pinned[k.Value()]; found {
			cids = append(cids, k.Value())
		}
	}
	return cids
}

// withIndex brings the index up to date, and calls read with it.
func (rp *Reporter) withIndex(ctx context.Context, read func(*splitIndex)) error {
	x := &rp.splitPins
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := rp.updateIndex(context.WithoutCancel(ctx), x); err != nil {
		x.parents = nil
		return err
	}
	read(x)
	return nil
}

func (rp *Reporter) updateIndex(ctx context.Context, x *splitIndex) error {
	changes := pinset.Changes{Rescan: true}
	if rp.feed != nil {
		changes = rp.feed.Pending()
	}

	fewerThanChanges := len(x.parents)+len(x.owners) < len(changes.CIDs) // reading them all again is then less work
	if x.parents == nil || changes.Rescan || fewerThanChanges {
		x.changes++
		x.parents, x.parts, x.owners = map[cid.Cid][]pinset.Pin{}, map[string]map[cid.Cid]string{}, map[cid.Cid][]string{}
		for p, err := range rp.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.SplitPins, Sized: true}) {
			if err != nil {
				return err
			}
			x.add(p)
		}
		return nil
	}

	for _, k := range changes.CIDs {
		a, err := rp.reports.AssignmentOf(ctx, k)
		if err != nil {
			return err
		}
		x.remove(pinset.V1(k))
		for _, p := range a.Pins {
			x.add(p)
		}
	}
	return nil
}

// PartsOf returns the CIDs of a split pin's parts that are in the pinset, in no particular order.
// While its manifest is not known, the result can also contain parts of other versions.
func (rp *Reporter) PartsOf(ctx context.Context, parent pinset.Pin) ([]cid.Cid, error) {
	cids, _, err := rp.partsOf(ctx, parent)
	return cids, err
}

// partsOf also reports whether the result is known to contain only parts of this pin.
func (rp *Reporter) partsOf(ctx context.Context, parent pinset.Pin) (cids []cid.Cid, exact bool, err error) {
	listed := rp.manifests.get(ctx, parent)
	err = rp.withIndex(ctx, func(x *splitIndex) { cids = x.partsOf(parent, listed) })
	return cids, listed != nil || parent.PartSet == "", err
}

// HasAllParts reports whether a split pin is finished, and all its parts are known to be in the pinset.
func (rp *Reporter) HasAllParts(ctx context.Context, parent pinset.Pin) (bool, error) {
	cids, exact, err := rp.partsOf(ctx, parent)
	return exact && parent.Manifest != "" && len(cids) >= int(parent.Parts), err
}

// SplitPins returns all split pins.
func (rp *Reporter) SplitPins(ctx context.Context) (parents []pinset.Pin, err error) {
	if err = rp.withIndex(ctx, func(x *splitIndex) { parents = x.allParents() }); err == nil {
		rp.manifests.keepOnly(parents)
	}
	return parents, err
}

// AwaitsParts reports whether a finished split pin lacks pins of its parts, for example because it
// was just restored. If the pinset cannot be read, it returns true.
func (rp *Reporter) AwaitsParts(ctx context.Context) bool {
	var parents []pinset.Pin
	var changes uint64
	err := rp.withIndex(ctx, func(x *splitIndex) {
		if changes = x.changes; changes != x.complete {
			parents = x.allParents()
		}
	})
	if err != nil || slices.ContainsFunc(parents, func(p pinset.Pin) bool { return rp.lacksParts(ctx, p) }) {
		return true
	}
	return rp.withIndex(ctx, func(x *splitIndex) { x.complete = changes }) != nil
}

func (rp *Reporter) lacksParts(ctx context.Context, parent pinset.Pin) bool {
	if parent.Manifest == "" {
		return false
	}
	cids, exact, err := rp.partsOf(ctx, parent)
	return err != nil || !isComplete(parent, cids, exact)
}

// isComplete judges the result of partsOf. If nobody can send the manifest, it trusts the number
// of parts only if there are no others that could stand in for a missing one.
func isComplete(parent pinset.Pin, cids []cid.Cid, exact bool) bool {
	return len(cids) == int(parent.Parts) || exact && len(cids) > int(parent.Parts)
}

// UnneededParts returns the pins of parts that no finished split pin is known to need, by the set
// of their owners; see pinset.SetOfOwner.
func (rp *Reporter) UnneededParts(ctx context.Context) (map[string][]pinset.UnneededPart, error) {
	parents, err := rp.SplitPins(ctx)
	if err != nil {
		return nil, err
	}

	listed := map[string]partList{} // a pin that arrives meanwhile has none, so it holds its set
	for _, p := range parents {
		listed[p.Manifest] = rp.manifests.get(ctx, p)
	}

	out := map[string][]pinset.UnneededPart{}
	err = rp.withIndex(ctx, func(x *splitIndex) {
		n := needs{pins: map[partPin]bool{}, elsewhere: map[partPin]bool{}, open: map[string]bool{}, openSets: map[string]bool{}}
		for _, p := range x.allParents() {
			n.add(x, p, listed[p.Manifest])
		}

		for owner, pinned := range x.parts {
			set, _ := pinset.SetOfOwner(owner)
			for k, root := range pinned {
				if !n.pins[partPin{owner, k}] {
					replaced := n.elsewhere[partPin{set, k}] && !n.open[owner]
					out[set] = append(out[set], pinset.UnneededPart{CID: k, Owner: owner, Root: root, Held: n.openSets[set], Replaced: replaced})
				}
			}
		}
	})
	return out, err
}

// IsListedPart reports whether a split pin is known to contain the data of a part.
func (rp *Reporter) IsListedPart(ctx context.Context, part pinset.Pin) bool {
	parents, err := rp.SplitPins(ctx)
	if err != nil {
		return false
	}
	set, isShared := pinset.SetOfOwner(part.Owner)
	handle := unique.Make(pinset.V1(part.CID))
	return slices.ContainsFunc(parents, func(parent pinset.Pin) bool {
		if own, _ := pinset.SetOfOwner(parent.OwnerOfParts()); own != set || parent.Expired(time.Now()) {
			return false
		}
		return !isShared || slices.Contains(rp.manifests.get(ctx, parent), handle)
	})
}

// partPin is a part together with its owner, or with the set of that owner.
type partPin struct {
	of  string
	cid cid.Cid
}

// needs says which pins of parts the split pins need.
type needs struct {
	pins           map[partPin]bool // by owner
	elsewhere      map[partPin]bool // by set: the parts that have a needed pin
	open, openSets map[string]bool  // owners and sets with a split pin whose parts are not known
}

func (n needs) add(x *splitIndex, parent pinset.Pin, listed partList) {
	owner := parent.OwnerOfParts()
	set, isShared := pinset.SetOfOwner(owner)
	switch {
	case !isShared:
		for k := range x.parts[owner] {
			n.pins[partPin{owner, k}] = true
		}
		return
	case listed == nil:
		n.open[owner], n.openSets[set] = true, true
	}

	for _, handle := range listed {
		k := handle.Value()
		if _, isPinned := x.parts[owner][k]; isPinned {
			n.pins[partPin{owner, k}], n.elsewhere[partPin{set, k}] = true, true
			continue
		}
		for _, other := range x.owners[k] { // the options have changed, and the new pin is not written yet
			n.pins[partPin{other, k}] = true
		}
	}
}
