package status

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/pinset"
)

// A unit is what survives or is lost as a whole: one part, or the shards of a stripe. It is counted
// once for all versions, and again only after an event that concerns it. A version adds up its units.

// partCounts guards the counts in all partEntries and versionSums.
type partCounts struct {
	mu      sync.Mutex
	watcher *catalog.Watcher
	members []peer.ID // see unitShare.member
}

// unitCount is the short form of the pinset.SplitStatus of a unit.
type unitCount struct {
	entries []*partEntry
	inputs  []catalog.Inputs
	raid    pinset.Raid
	isKept  bool // see countUnit

	parts, copies, online, short int
	unreachable                  uint64
	oneHousehold                 bool
	shortage                     pinset.Reason

	byCopies []uint64
	shares   []unitShare
	each     []pinset.PartCopies
	thin     map[cid.Cid]int
	gaps     []pinset.PartGap
}

// unitShare is the short form of a pinset.SplitShare.
type unitShare struct {
	held, missing, refused uint64
	member                 int32 // index in partCounts.members
	awaited                bool
	reason                 pinset.Reason
}

// versionSum keeps the sum of a version's units until one of them changes.
type versionSum struct {
	status *pinset.SplitStatus // nil if it is not known
}

// SplitOf counts the copies of a split pin's parts, according to the latest status reports. The
// result has the field Each only if there are gaps; see AddEachPart.
func (rp *Reporter) SplitOf(ctx context.Context, parent pinset.Pin) (*pinset.SplitStatus, error) {
	return rp.splitOf(ctx, parent, false)
}

// AddEachPart fills in s.Split.Each, if the CID is split.
func (rp *Reporter) AddEachPart(ctx context.Context, s pinset.Summary) error {
	if s.Split == nil {
		return nil
	}
	pins := s.Pins
	if s.Path != nil {
		pins = s.Path.Pins[0].Pins
	}

	a, err := rp.bestSplit(ctx, pins, true)
	if a != nil {
		s.Split.Each = a.Each
	}
	return err
}

// bestSplit counts the parts of the pin that keeps a CID best. It returns nil if none is split.
func (rp *Reporter) bestSplit(ctx context.Context, pins []pinset.Pin, withEach bool) (best *pinset.SplitStatus, err error) {
	for _, p := range pins {
		if !p.IsSplit() {
			continue
		}
		a, err := rp.splitOf(ctx, p, withEach)
		if err != nil {
			return nil, err
		}
		if best == nil || isBetter(a, best) {
			best = a
		}
	}
	return best, nil
}

func (rp *Reporter) splitOf(ctx context.Context, parent pinset.Pin, withEach bool) (*pinset.SplitStatus, error) {
	listed := rp.manifests.get(ctx, parent)
	declared := rp.manifests.unreadOf(ctx, parent)
	rp.counts.mu.Lock()
	defer rp.counts.mu.Unlock()

	events := rp.counts.watcher.Take(ctx)
	sum := &versionSum{}
	var entries []*partEntry
	var pinned int
	err := rp.withSets(ctx, func(x *partSets) { // after an error, all entries are made again
		x.dropCounts(&events, rp.reading)
		numbers, own := x.partsOf(parent, listed)
		pinned = numbers.len()
		if listed != nil && !withEach {
			s, _ := x.setOf(parent.OwnerOfParts())
			sum = s.sumOf(parent, rp.reading)
		}
		if sum.status == nil {
			entries = make([]*partEntry, 0, pinned)
			for n := range numbers.all {
				entries = append(entries, own.entries[n])
			}
		}
		if parent.IsPlaceholder() && parent.PartSet != "" && !withEach {
			entries = addedBy(parent, entries)
		}
	})
	if err != nil {
		return nil, err
	}

	a := sum.status
	if a == nil {
		var isKept bool
		if a, isKept, err = rp.addUnits(ctx, parent, entries, declared, withEach); err != nil {
			return nil, err
		}
		if isKept {
			sum.status = a
		}
	}
	a = new(*a)
	a.Members = slices.Clone(a.Members)
	rp.describeMembers(a.Members)

	// Parts of other versions must not make it seem complete.
	exact := listed != nil || parent.PartSet == ""
	hasAll := isComplete(parent, pinned, exact) && parent.Parts > 0 && a.Parts >= int(parent.Parts)

	// Without the manifest, only the number of parts was compared, and another version often has the same number.
	// That is good enough to show that copies are missing, but not to call the pin safe.
	seemsSafe := a.Short == 0 && a.Unreachable == 0
	a.Complete = a.Complete && hasAll && (exact || !seemsSafe)
	if !a.Complete {
		a.Copies = 0
		a.Online = 0
		a.Short = max(a.Short, 1)
	}
	return a, nil
}

// describeMembers completes and sorts the shares of a split pin.
func (rp *Reporter) describeMembers(shares []pinset.SplitShare) {
	offline, isolated := rp.members.OfflineSince()
	for i := range shares {
		m := &shares[i]
		record, _ := rp.state.Authority().Member(m.Peer)
		_, isOffline := offline[m.Peer]
		m.Name = record.Name
		m.Offline = isOffline || isolated && m.Peer != rp.self
		m.DiskAway = rp.members.DiskAway(m.Peer)
	}
	slices.SortFunc(shares, func(a, b pinset.SplitShare) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Peer, b.Peer))
	})
}

// addUnits returns the sum of the units that some parts form, which is Complete if any of them
// exists. isKept is true if the counts of all units are kept.
func (rp *Reporter) addUnits(ctx context.Context, parent pinset.Pin, entries []*partEntry, declared map[cid.Cid]uint64, withEach bool) (a *pinset.SplitStatus, isKept bool, err error) {
	a = &pinset.SplitStatus{Raid: parent.Raid, Copies: pinset.MaxCopies, Online: pinset.MaxCopies, Thin: map[cid.Cid]int{}, ByCopies: []uint64{0}}
	isKept = true
	counts := make([]*unitCount, 0, len(entries))
	for unit := range unitsOf(entries) {
		u := unit[0].counts[rp.reading]
		if u == nil || u.raid != parent.Raid || unit[0].isShard && !slices.Equal(u.entries, unit) {
			if u, err = rp.countUnit(ctx, parent, unit, declared); err != nil {
				return nil, false, err
			}
		}
		u.addTo(a, rp.counts.members)
		counts = append(counts, u)
		isKept = isKept && u.isKept
	}

	a.Members = slices.DeleteFunc(a.Members, func(m pinset.SplitShare) bool { return m.Peer == "" })
	if withEach || a.Gaps > 0 {
		for _, u := range counts {
			a.Each = append(a.Each, u.each...)
		}
	}
	return a, isKept, nil
}

// dropCounts forgets the counts that some events concern.
func (x *partSets) dropCounts(events *catalog.Events, of reading) {
	if events.IsEmpty() {
		return
	}
	for _, s := range x.sets {
		for _, own := range s.owned {
			for n, r := range own.entries {
				if r != nil && r.counts[of] != nil && slices.ContainsFunc(r.counts[of].inputs, events.Affect) {
					r.counts[of] = nil
					s.changed.add(n)
				}
			}
		}
	}
}

func unitsOf(entries []*partEntry) iter.Seq[[]*partEntry] {
	return func(yield func([]*partEntry) bool) {
		var placementKeys []pinset.PlacementKey
		stripes := map[pinset.PlacementKey][]*partEntry{}
		for i, r := range entries {
			if !r.isShard {
				if !yield(entries[i : i+1]) {
					return
				}
				continue
			}
			if stripes[r.placementKey] == nil {
				placementKeys = append(placementKeys, r.placementKey)
			}
			stripes[r.placementKey] = append(stripes[r.placementKey], r)
		}

		for _, placementKey := range placementKeys {
			if !yield(stripes[placementKey]) {
				return
			}
		}
	}
}

// countUnit looks up the parts of a unit. It keeps the result if all have a measured size, because
// the others also depend on the manifest and on remnants.
func (rp *Reporter) countUnit(ctx context.Context, parent pinset.Pin, unit []*partEntry, declared map[cid.Cid]uint64) (*unitCount, error) {
	kept, err := rp.keptOf(ctx, parent, cidsOf(unit), declared)
	if err = cmp.Or(err, ctx.Err()); err != nil { // a lookup that was cancelled finds no copies
		return nil, err
	}

	c := &rp.counts
	a := rp.countKept(parent, kept, c.watcher.Offline())
	u := &unitCount{
		entries: slices.Clone(unit), raid: parent.Raid, parts: a.Parts, copies: a.Copies, online: a.Online, short: a.Short, shortage: a.Shortage,
		unreachable: a.Unreachable, oneHousehold: a.OneHousehold, byCopies: a.ByCopies, each: a.Each, gaps: a.Lacking,
		shares: make([]unitShare, 0, len(a.Members)),
	}
	if len(a.Thin) > 0 {
		u.thin = a.Thin
	}
	for _, m := range a.Members {
		if !slices.Contains(c.members, m.Peer) {
			c.members = append(c.members, m.Peer)
		}
		u.shares = append(u.shares, unitShare{m.Held, m.Missing, m.Refused, int32(slices.Index(c.members, m.Peer)), m.Awaited, m.Reason})
	}

	isMeasured := kept.parts == len(unit) && len(kept.gaps) == 0
	for i := range kept.pieces {
		p := &kept.pieces[i]
		isMeasured = isMeasured && p.had && p.declared == 0
		u.inputs = append(u.inputs, c.watcher.InputsOf(ctx, p.CID, catalog.FoundIn(&p.Summary)))
	}
	if isMeasured {
		// The old count was for a stripe with the same first shard, but other further ones. The sums of other versions
		// still include it. Keep its inputs, so that an event for those shards still drops these sums.
		if old := unit[0].counts[rp.reading]; old != nil {
			u.inputs = append(u.inputs, slices.DeleteFunc(old.inputs, func(in catalog.Inputs) bool { return slices.Contains(u.inputs, in) })...)
		}
		u.isKept = true
		unit[0].counts[rp.reading] = u
	}
	return u, nil
}

// addTo adds a unit to a sum whose Members are in the order of partCounts.members.
func (u *unitCount) addTo(a *pinset.SplitStatus, members []peer.ID) {
	a.Parts += u.parts
	a.Gaps += len(u.gaps)
	a.Lacking = append(a.Lacking, u.gaps...)
	if len(u.each) == 0 {
		return
	}

	a.Copies = min(a.Copies, u.copies)
	a.Online = min(a.Online, u.online)
	a.Short = max(a.Short, u.short)
	a.Shortage = max(a.Shortage, u.shortage)
	a.Unreachable += u.unreachable
	a.OneHousehold = a.OneHousehold || u.oneHousehold
	a.Complete = true
	if u.thin != nil {
		maps.Copy(a.Thin, u.thin)
	}

	for n, bytes := range u.byCopies {
		if n == len(a.ByCopies) {
			a.ByCopies = append(a.ByCopies, 0)
		}
		a.ByCopies[n] += bytes
		a.Bytes += bytes
	}

	for len(a.Members) < len(members) {
		a.Members = append(a.Members, pinset.SplitShare{})
	}
	for _, share := range u.shares {
		m := &a.Members[share.member]
		m.Peer = members[share.member]
		m.Held += share.held
		m.Missing += share.missing
		m.Refused += share.refused
		m.Reason = graver(m.Reason, share.reason)
		m.Awaited = m.Awaited || share.awaited
	}
}
