package status

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Feed reports changes of the pinset.
type Feed interface {
	Pending() pinset.Changes
}

// partSets finds the parts of split pins. Its answers remove pins and admit strangers, so each
// question first reads the latest changes. It costs nothing while nobody asks.
type partSets struct {
	mu      sync.Mutex
	parents map[cid.Cid][]pinset.Pin // split pins by their CIDs; nil until the pinset was read
	sets    map[string]*partSet      // see pinset.SetOfOwner
	owners  map[cid.Cid][]string     // for each part, its owners
	removed int                      // number of pins that have gone since the parts were numbered

	changes  uint64 // counts the changes after which a split pin can lack parts
	complete uint64 // value of changes at which no split pin lacked parts; 0 for never
}

// partSet numbers the parts that the versions of an item share, so that a version is a set of bits.
type partSet struct {
	numbers  map[cid.Cid]int
	cids     []cid.Cid // by number
	owned    map[string]*ownedParts
	versions map[string]*version // by the key of the pin
	changed  bitSet              // parts whose pins or copies have changed since the last call of sumOf
}

// ownedParts are the pins that one owner has in a partSet.
type ownedParts struct {
	pinned  bitSet
	entries []*partEntry // by number
}

// partEntry is the pin of a part. It is replaced when a pin or the size of its CID changes.
type partEntry struct {
	cid          cid.Cid
	root         string // see pinset.Notes.Root
	placementKey pinset.PlacementKey
	isShard      bool
	created      int64 // in Unix seconds

	counts [numReadings]*unitCount // of the unit that begins with this part, or nil; each is guarded by its partCounts.mu
}

type version struct {
	pin    pinset.Pin
	listed bitSet                   // nil until its manifest was read
	sums   *[numReadings]versionSum // nil after one of its parts has changed
}

// sumOf returns where the sum of a version's parts is kept.
func (s *partSet) sumOf(parent pinset.Pin, r reading) *versionSum {
	if s.changed != nil {
		for _, v := range s.versions {
			if v.listed.and(s.changed).len() > 0 {
				v.sums = nil
			}
		}
		s.changed = nil
	}

	v := s.versions[parent.Key()]
	if v == nil || v.listed == nil || v.pin.Manifest != parent.Manifest || v.pin.OwnerOfParts() != parent.OwnerOfParts() {
		return &versionSum{}
	}
	if v.sums == nil {
		v.sums = new([numReadings]versionSum)
	}
	return &v.sums[r]
}

// setOf returns the set of an owner of parts, and the owner's pins in it.
func (x *partSets) setOf(owner string) (*partSet, *ownedParts) {
	name, _ := pinset.SetOfOwner(owner)
	s := x.sets[name]
	if s == nil {
		s = &partSet{numbers: map[cid.Cid]int{}, owned: map[string]*ownedParts{}, versions: map[string]*version{}}
		x.sets[name] = s
	}
	if s.owned[owner] == nil {
		s.owned[owner] = &ownedParts{}
	}
	return s, s.owned[owner]
}

func (s *partSet) number(k cid.Cid) int {
	n, known := s.numbers[k]
	if !known {
		n = len(s.cids)
		s.numbers[k] = n
		s.cids = append(s.cids, k)
	}
	return n
}

// bitsOf returns the content of a split pin's manifest as bits, or nil if it is not known.
func (s *partSet) bitsOf(parent pinset.Pin, listed partList) bitSet {
	v := s.versions[parent.Key()]
	if v == nil || v.pin.Manifest != parent.Manifest { // the caller's pin is not the one in the pinset
		v = &version{}
	}
	if v.listed == nil {
		for _, k := range listed {
			v.listed.add(s.number(k.Value()))
		}
	}
	return v.listed
}

func (x *partSets) add(p pinset.Pin) {
	k := pinset.V1(p.CID)
	switch {
	case p.IsSplit():
		x.changes++
		x.parents[k] = append(x.parents[k], p)
		s, _ := x.setOf(p.OwnerOfParts())
		s.versions[p.Key()] = &version{pin: p}
	case p.IsPart():
		s, own := x.setOf(p.Owner)
		n := s.number(k)
		for len(own.entries) <= n {
			own.entries = append(own.entries, nil)
		}
		own.entries[n] = &partEntry{cid: k, root: p.PartOf(), placementKey: p.PlacementKey, isShard: p.Shard > 0, created: p.Created.Unix()}
		own.pinned.add(n)
		s.changed.add(n)
		x.owners[k] = append(x.owners[k], p.Owner)
	}
}

// replace sets the pins of a CID.
func (x *partSets) replace(k cid.Cid, pins []pinset.Pin) {
	before := len(x.owners[k]) + len(x.parents[k])
	for _, owner := range x.owners[k] {
		x.changes++
		s, own := x.setOf(owner)
		own.pinned.remove(s.numbers[k])
		own.entries[s.numbers[k]] = nil
		s.changed.add(s.numbers[k])
	}
	for _, p := range x.parents[k] {
		s, _ := x.setOf(p.OwnerOfParts())
		delete(s.versions, p.Key())
	}
	delete(x.owners, k)
	delete(x.parents, k)

	for _, p := range pins {
		x.add(p)
	}
	x.removed += max(0, before-len(x.owners[k])-len(x.parents[k]))
}

func (x *partSets) allParents() []pinset.Pin {
	return slices.Concat(slices.Collect(maps.Values(x.parents))...)
}

// partsOf returns the numbers of a split pin's parts among the pins of their owner. listed is the
// content of the manifest. If it is nil, all these pins count.
func (x *partSets) partsOf(parent pinset.Pin, listed partList) (bitSet, *ownedParts) {
	s, own := x.setOf(parent.OwnerOfParts())
	if listed == nil {
		return own.pinned, own
	}
	return own.pinned.and(s.bitsOf(parent, listed)), own
}

// withSets brings the sets up to date, and calls read with them.
func (rp *Reporter) withSets(ctx context.Context, read func(*partSets)) error {
	x := &rp.sets
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := rp.updateSets(context.WithoutCancel(ctx), x); err != nil {
		x.parents = nil
		return err
	}
	read(x)
	return nil
}

func (rp *Reporter) updateSets(ctx context.Context, x *partSets) error {
	changes := rp.feed.Pending()

	// Reading all pins again can be less work than the changes. It also frees the numbers of removed parts.
	isSmall := len(x.parents)+len(x.owners) < max(len(changes.CIDs), x.removed)
	if x.parents == nil || changes.Rescan || isSmall {
		x.changes++
		x.removed = 0
		x.parents = map[cid.Cid][]pinset.Pin{}
		x.sets = map[string]*partSet{}
		x.owners = map[cid.Cid][]string{}
		for p, err := range rp.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.SplitPins, Sized: true}) {
			if err != nil {
				return err
			}
			x.add(p)
		}
		return nil
	}

	sizedParts := slices.DeleteFunc(changes.Sized, func(k cid.Cid) bool { return x.owners[pinset.V1(k)] == nil })
	for _, k := range slices.Concat(changes.CIDs, sizedParts) {
		pins, err := rp.state.PinsOf(ctx, k)
		if err != nil {
			return err
		}
		x.replace(pinset.V1(k), pins)
	}
	return nil
}

// PartsOf returns the CIDs of a split pin's parts that are in the pinset, in the order of its manifest.
// While that is not known, the result can also contain parts of other versions.
func (rp *Reporter) PartsOf(ctx context.Context, parent pinset.Pin) (cids []cid.Cid, err error) {
	listed := rp.manifests.get(ctx, parent)
	if listed == nil {
		return rp.PartsOfAll(ctx, []pinset.Pin{parent})
	}

	owner := parent.OwnerOfParts()
	err = rp.withSets(ctx, func(x *partSets) {
		for _, k := range listed {
			if slices.Contains(x.owners[k.Value()], owner) {
				cids = append(cids, k.Value())
			}
		}
	})
	return cids, err
}

// PartsOfAll is like PartsOf for several versions, in no particular order. The pin of a shared part occurs once.
func (rp *Reporter) PartsOfAll(ctx context.Context, versions []pinset.Pin) (cids []cid.Cid, err error) {
	listed := rp.manifests.getAll(ctx, versions)
	err = rp.withSets(ctx, func(x *partSets) {
		unions := map[*ownedParts]*bitSet{}
		for _, p := range versions {
			numbers, own := x.partsOf(p, listed[p.Manifest])
			if unions[own] == nil {
				unions[own] = new(bitSet)
			}
			unions[own].addAll(numbers)
		}

		for own, numbers := range unions {
			for n := range numbers.all {
				cids = append(cids, own.entries[n].cid)
			}
		}
	})
	return cids, err
}

// addedBy returns the entries that an unfinished add has written, without those of other versions. If
// several attempts have changed a part, it returns one entry for it, because they share most blocks.
func addedBy(placeholder pinset.Pin, entries []*partEntry) (own []*partEntry) {
	seen := map[pinset.PlacementKey]bool{}
	for _, r := range slices.Backward(entries) {
		if r.created == placeholder.Created.Unix() && (r.isShard || !seen[r.placementKey]) {
			seen[r.placementKey] = true
			own = append(own, r)
		}
	}
	return own
}

func cidsOf(entries []*partEntry) (cids []cid.Cid) {
	for _, r := range entries {
		cids = append(cids, r.cid)
	}
	return cids
}

// numberOfParts counts the result of PartsOf, and reports whether that is known to contain only parts of this pin.
func (rp *Reporter) numberOfParts(ctx context.Context, parent pinset.Pin) (n int, exact bool, err error) {
	listed := rp.manifests.get(ctx, parent)
	err = rp.withSets(ctx, func(x *partSets) {
		numbers, _ := x.partsOf(parent, listed)
		n = numbers.len()
	})
	return n, listed != nil || parent.PartSet == "", err
}

// HasAllParts reports whether a split pin is finished, and all its parts are known to be in the pinset.
func (rp *Reporter) HasAllParts(ctx context.Context, parent pinset.Pin) (bool, error) {
	n, exact, err := rp.numberOfParts(ctx, parent)
	return exact && parent.Manifest != "" && n >= int(parent.Parts), err
}

// SplitPins returns all split pins.
func (rp *Reporter) SplitPins(ctx context.Context) (parents []pinset.Pin, err error) {
	if err = rp.withSets(ctx, func(x *partSets) { parents = x.allParents() }); err == nil {
		rp.manifests.keepOnly(parents)
	}
	return parents, err
}

// AwaitsParts reports whether a finished split pin lacks pins of its parts, for example because it
// was just restored. If the pinset cannot be read, it returns true.
func (rp *Reporter) AwaitsParts(ctx context.Context) bool {
	var parents []pinset.Pin
	var changes uint64
	err := rp.withSets(ctx, func(x *partSets) {
		if changes = x.changes; changes != x.complete {
			parents = x.allParents()
		}
	})
	if err != nil || slices.ContainsFunc(parents, func(p pinset.Pin) bool { return rp.lacksParts(ctx, p) }) {
		return true
	}
	return rp.withSets(ctx, func(x *partSets) { x.complete = changes }) != nil
}

func (rp *Reporter) lacksParts(ctx context.Context, parent pinset.Pin) bool {
	if parent.Manifest == "" {
		return false
	}
	n, exact, err := rp.numberOfParts(ctx, parent)
	return err != nil || !isComplete(parent, n, exact)
}

// isComplete reports whether all parts of a split pin have pins, given the results of numberOfParts.
// Without the manifest, exact is false, and the number must be equal: a higher one includes parts of
// other versions, which could hide a missing part.
func isComplete(parent pinset.Pin, parts int, exact bool) bool {
	return parts == int(parent.Parts) || exact && parts > int(parent.Parts)
}

// UnneededParts returns the pins of parts that no finished split pin is known to need, by the set
// of their owners; see pinset.SetOfOwner.
func (rp *Reporter) UnneededParts(ctx context.Context) (map[string][]pinset.UnneededPart, error) {
	parents, err := rp.SplitPins(ctx)
	if err != nil {
		return nil, err
	}

	// A split pin that arrives after this call is missing in listed. Its parts then count as unknown, and all
	// unneeded parts of its set as Held.
	listed := rp.manifests.getAll(ctx, parents)
	out := map[string][]pinset.UnneededPart{}
	err = rp.withSets(ctx, func(x *partSets) {
		// If the options have changed and the new pin of a part is not written yet, its other pins stay.
		unwritten := map[cid.Cid]bool{}
		all := map[string]needs{}
		for name, s := range x.sets {
			all[name] = s.needs(listed, unwritten)
		}

		for name, n := range all {
			for owner, own := range x.sets[name].owned {
				wanted := n.byOwner[owner]
				for i := range own.pinned.all {
					if r := own.entries[i]; !wanted.has(i) && !unwritten[r.cid] {
						replaced := n.pinned.has(i) && !n.open[owner]
						out[name] = append(out[name], pinset.UnneededPart{CID: r.cid, Owner: owner, Root: r.root, Held: len(n.open) > 0, Replaced: replaced})
					}
				}
			}
		}
	})
	return out, err
}

// needs says which pins of parts the versions in a set need.
type needs struct {
	byOwner map[string]bitSet
	pinned  bitSet          // the parts that have a needed pin
	open    map[string]bool // owners with a split pin whose parts are not known
}

// needs returns which pins of parts the versions in the set need. It adds the needed parts that have
// no pin to unwritten.
func (s *partSet) needs(manifests map[string]partList, unwritten map[cid.Cid]bool) needs {
	n := needs{byOwner: map[string]bitSet{}, open: map[string]bool{}}
	for _, v := range s.versions {
		owner := v.pin.OwnerOfParts()
		wanted := n.byOwner[owner]
		listed := manifests[v.pin.Manifest]
		switch _, isShared := pinset.SetOfOwner(owner); {
		case !isShared:
			wanted.addAll(s.owned[owner].pinned)
		case listed == nil:
			n.open[owner] = true
		default:
			wanted.addAll(s.bitsOf(v.pin, listed))
		}
		n.byOwner[owner] = wanted
	}

	for owner, wanted := range n.byOwner {
		pinned := s.owned[owner].pinned
		n.pinned.addAll(wanted.and(pinned))
		for i := range wanted.all {
			if !pinned.has(i) {
				unwritten[s.cids[i]] = true
			}
		}
	}
	return n
}

// IsListedPart reports whether a split pin is known to contain the data of a part.
func (rp *Reporter) IsListedPart(ctx context.Context, part pinset.Pin) bool {
	found, unread := rp.findPart(ctx, part)
	for ; !found && len(unread) > 0; unread = unread[1:] {
		if _, isRead, _ := rp.numberOfParts(ctx, unread[0]); isRead { // after an error, findPart finds nothing
			found, _ = rp.findPart(ctx, part)
		}
	}
	return found
}

// ParentsOf returns the CIDs of the split pins to which a part can belong. It returns none after an error.
func (rp *Reporter) ParentsOf(ctx context.Context, part pinset.Pin) (parents []cid.Cid) {
	_ = rp.withSets(ctx, func(x *partSets) {
		s, _ := x.setOf(part.Owner)
		for _, v := range s.versions {
			parents = append(parents, v.pin.CID)
		}
	})
	return parents
}

// findPart looks for a part in the versions whose manifests were read, and returns the other finished ones.
func (rp *Reporter) findPart(ctx context.Context, part pinset.Pin) (found bool, unread []pinset.Pin) {
	_, isShared := pinset.SetOfOwner(part.Owner)
	now := time.Now()
	err := rp.withSets(ctx, func(x *partSets) {
		s, _ := x.setOf(part.Owner)
		n, isKnown := s.numbers[pinset.V1(part.CID)]
		for _, v := range s.versions {
			contains := !isShared || isKnown && v.listed.has(n)
			if contains && !v.pin.Expired(now) {
				found = true
				return
			}
			if v.listed == nil && v.pin.Manifest != "" {
				unread = append(unread, v.pin)
			}
		}
	})
	return found && err == nil, unread
}
