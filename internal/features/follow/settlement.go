package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// settlement is one decision about the versions of a source.
type settlement struct {
	source
	rules    Pass
	versions []pinset.Pin // the oldest first, with the changes so far
	memory   memory

	spread    map[int]copies // by the position in versions
	statusErr error
}

// settleVersions applies the anomaly check, the high-water marks and the retention to the versions.
func (s source) settleVersions(ctx context.Context) error {
	_ = s.clear(ctx, false) // health warns of the versions that stay, and they count as they are

	stored, err := s.pins(ctx)
	if err != nil || len(stored) == 0 {
		return err
	}
	newest := stored[len(stored)-1]
	item, err := pinset.FindItem(ctx, s.cfg.State, newest.ItemKey())
	if err != nil {
		return err
	}

	st := &settlement{source: s, rules: s.goodPass(false), versions: slices.Clone(stored), memory: s.local.loadMemory(s.name), spread: map[int]copies{}}
	st.memory.HighWaterMarks.ToLock = slices.DeleteFunc(st.memory.HighWaterMarks.ToLock, func(root cid.Cid) bool {
		i := st.indexOf(root)
		return i < 0 || i == len(stored)-1 || isLockedForGood(stored[i])
	})
	compareErr := st.compareVersions(ctx)
	arrived, countErr := st.noteVersions(ctx)
	if len(stored) == 1 { // nothing can expire, and a later pass counts again
		countErr = nil
	}
	st.lockScans()
	next, waits := planExpiry(st.versions, expiryRules{
		retention: s.def.retention(), Pass: st.rules, isShort: st.memory.HighWaterMarks.IsShort(), arrived: arrived,
		copies:  func(i int) copies { return st.copiesOf(ctx, i) },
		current: func(v pinset.Pin) bool { return isRoot(v, s.current.Root) || item.IsInConflict(v) },
	})
	delay := st.delay(ctx)
	if err := s.commitWithMemory(ctx, stored, changesOf(stored, next), st.memory, st.statusErr); err != nil {
		return err
	}

	own := st.measureSurplus(ctx, next)
	s.observe(s.watcher, func(o *observation) { o.delay, o.own = delay, own })
	isArriving := !st.copiesOf(ctx, len(next)-1).reached
	isArriving = isArriving || len(st.memory.Late) > 0
	if waits || isArriving || slices.ContainsFunc(next[:len(next)-1], awaitsComparison) {
		s.settleLater(newest.Created)
	}
	return cmp.Or(compareErr, countErr)
}

func (st *settlement) indexOf(root cid.Cid) int {
	return slices.IndexFunc(st.versions, func(v pinset.Pin) bool { return isRoot(v, root) })
}

// copies describes how far a version has spread.
type copies struct {
	exist   bool // a member has the version
	reached bool // its holders have it
	safe    bool // it also has as many copies as its pin asks for

	isAsleep  bool   // all its holders are offline
	isStuck   bool   // it has no copy or no room, and not because its holders are offline
	lacksRoom bool   // a holder has no room for it
	size      uint64 // in bytes, as a holder has measured it; 0 if not known
}

// copiesOf asks the members about a version, once. After an error, no version has a copy.
func (st *settlement) copiesOf(ctx context.Context, i int) copies {
	if _, known := st.spread[i]; !known && st.statusErr == nil {
		st.spread[i], st.statusErr = st.askCopies(ctx, st.versions[i])
	}
	return st.spread[i]
}

// askCopies finds out whether a version has reached its holders.
func (s source) askCopies(ctx context.Context, v pinset.Pin) (copies, error) {
	status, err := s.cfg.Status(ctx, v.CID, false)
	v.Size = 0 // a version that is too large for some members has fewer holders than the others
	hasAllHolders := len(status.Allocation) >= len(s.cfg.Pins.Allocate(v))
	if slices.ContainsFunc(status.Holdings, func(h pinset.Holding) bool {
		return slices.Contains(status.Allocation, h.Peer) && h.Status != pinset.StatusPinned
	}) {
		hasAllHolders = false // Stored also counts the copies of others
	}
	stored := status.Stored() && !s.members.RestsOnGuests(status)
	safe := stored && status.Short == 0

	c := copies{exist: status.Copies > 0, reached: safe || stored && hasAllHolders, safe: safe}
	c.lacksRoom = !c.reached && lacksRoom(status)
	c.isAsleep = s.waitsForSleepers(status)
	c.isStuck = c.lacksRoom || !c.exist && !c.isAsleep
	for _, h := range status.Holdings {
		if h.Status == pinset.StatusPinned {
			c.size = max(c.size, h.Size)
		}
	}
	return c, err
}

// lacksRoom reports whether a member has no space for a copy that it should have, or the pin fits nobody.
func lacksRoom(status pinset.Summary) bool {
	isFull := func(h pinset.Holding) bool {
		return h.Status != pinset.StatusPinned && (h.Reason.NeedsLentSpace() || h.Reason == pinset.ReasonDiskFull)
	}
	return slices.ContainsFunc(status.Holdings, isFull) || status.Shortage == pinset.ReasonTooLarge
}

// waitsForSleepers reports whether all holders of a pin are offline. Other checks report that.
func (s source) waitsForSleepers(status pinset.Summary) bool {
	offline := s.members.Offline()
	for _, id := range status.Allocation {
		if !slices.Contains(offline, id) {
			return false
		}
	}
	return len(status.Allocation) > 0
}

// delay describes the newest versions, if they are stuck.
func (st *settlement) delay(ctx context.Context) (d Delay) {
	for i, v := range slices.Backward(st.versions) {
		c := st.copiesOf(ctx, i)
		if !c.isStuck {
			break
		}
		if d.Count == 0 {
			d.Add(v.CID.String())
			d.LacksSpace = c.lacksRoom
		}
		d.Since = v.Created
	}
	return d
}

// noteVersions gives the high-water marks each version that has reached its holders, also those that another
// watcher has made. It returns the time of the last good scan, or zero if no version has arrived.
func (st *settlement) noteVersions(ctx context.Context) (arrived time.Time, err error) {
	m := &st.memory
	st.resetIfAccepted(ctx)
	if err := st.recountMarks(ctx); err != nil {
		return time.Time{}, fmt.Errorf("count the visible files: %w", err)
	}
	if err := st.noteNewVersions(ctx); err != nil {
		return time.Time{}, err
	}
	if slices.ContainsFunc(m.HighWaterMarks.awaited(), func(root cid.Cid) bool { return st.indexOf(root) < 0 }) {
		m.HighWaterMarks.Reset() // the version is gone, so the best of the others takes its place
		m.Next = m.Accepted
		if err := st.noteNewVersions(ctx); err != nil {
			return time.Time{}, err
		}
	}

	last := st.indexOf(m.HighWaterMarks.Last.Root)
	if last < 0 || !st.copiesOf(ctx, last).reached {
		return time.Time{}, nil
	}
	for i, v := range st.versions[:last] {
		if isLockedByShrinking(v) && st.copiesOf(ctx, i).exist && st.hasReturned(ctx, i, st.versions[last].CID) {
			st.versions[i] = withRetentionLock(v, "")
			m.HighWaterMarks.ToLock = slices.DeleteFunc(m.HighWaterMarks.ToLock, func(root cid.Cid) bool { return isRoot(v, root) })
		}
	}

	return st.scannedAt, nil
}

// noteNewVersions moves the high-water marks. The newest version counts in each pass, so that the week can end.
func (st *settlement) noteNewVersions(ctx context.Context) error {
	m := &st.memory
	first := st.firstToNote()
	if err := st.noteLateVersions(ctx, first); err != nil {
		return err
	}

	var complete []int
	for i := first; i < len(st.versions); i++ {
		c := st.copiesOf(ctx, i)
		if c.reached && c.isAsleep { // its files cannot be counted now
			break
		}
		if c.reached {
			complete = append(complete, i)
		}
	}

	scans, err := st.measure(ctx, complete)
	if err != nil {
		return err
	}
	for n, scan := range scans {
		m.HighWaterMarks.Observe(scan, st.rules)
		m.Next = max(m.Next, st.versions[complete[n]].Number+1)
	}

	for i := first; i < len(st.versions); i++ {
		v := st.versions[i]
		isAccepted := m.Accepted > 0 && v.Number <= m.Accepted
		if v.Number < m.Next && !slices.Contains(complete, i) && !isAccepted {
			m.Late = append(m.Late, v.CID)
		}
	}
	return nil
}

// noteLateVersions raises the high-water marks for the versions that have arrived after their successors. It leaves
// those from the position first on to its caller.
func (st *settlement) noteLateVersions(ctx context.Context, first int) error {
	var arrived []int
	var late []cid.Cid
	for i, v := range st.versions[:first] {
		if !slices.Contains(st.memory.Late, v.CID) {
			continue
		}
		c := st.copiesOf(ctx, i)
		isLastChance := c.exist && st.rules.HasEnded(v) // it may never fit its other holders
		if (c.reached || isLastChance) && !c.isAsleep {
			arrived = append(arrived, i)
		} else {
			late = append(late, v.CID)
		}
	}

	scans, err := st.measure(ctx, arrived)
	if err != nil {
		return err
	}
	for _, scan := range scans {
		st.memory.HighWaterMarks.observeLate(scan, st.rules)
	}
	st.memory.Late = late
	return nil
}

// firstToNote returns the position of the oldest version that the high-water marks have yet to see.
func (st *settlement) firstToNote() int {
	first := len(st.versions) - 1
	for first > 0 && st.versions[first-1].Number >= st.memory.Next {
		// Missing high-water marks are rebuilt from the versions after the last loss that is over.
		if st.memory.HighWaterMarks.isMissing() && st.versions[first].Noted().Loss && !slices.ContainsFunc(st.versions[:first], isLockedForGood) {
			break
		}
		first--
	}
	return first
}

// measure returns the extents of some versions, which are sorted. It counts each from a neighbour,
// and begins with the one next to a version whose files are known.
func (st *settlement) measure(ctx context.Context, positions []int) ([]Scan, error) {
	scans := make([]Scan, len(positions))
	known := st.memory.HighWaterMarks.Last
	order := slices.All(positions)
	if st.current.Files > 0 {
		known = st.current
		order = slices.Backward(positions)
	} else if st.indexOf(known.Root) < 0 {
		known = Scan{}
	}

	for n, i := range order {
		v := st.versions[i]
		extent, err := st.count(ctx, v.CID, known)
		if err != nil {
			return nil, fmt.Errorf("count the files of version %s: %w", v.CID, err)
		}
		published, err := st.cfg.State.Size(ctx, v.CID)
		if err != nil {
			return nil, err
		}

		if st.judged() == dagwalk.AllFiles { // the data of a name need not be files
			extent.Bytes = cmp.Or(v.Size, published, st.copiesOf(ctx, i).size)
		}
		known = Scan{Root: v.CID, Extent: extent}
		scans[n] = known
	}
	return scans, nil
}

// lockScans locks the versions that the high-water marks ask for.
func (st *settlement) lockScans() {
	highWater := &st.memory.HighWaterMarks
	if st.def.kind() == KindName && highWater.IsShort() {
		// Other watchers may have no high-water marks, or later ones, so the retention lock must come before the version's end.
		kept := st.def.retention().keeps(st.versions, st.rules.Corrected)
		highWater.lockNow(func(root cid.Cid) bool {
			i := st.indexOf(root)
			return i >= 0 && (!kept[i] || isLockedByShrinking(st.versions[i]))
		})
	}

	for _, root := range highWater.ToLock {
		if i := st.indexOf(root); i >= 0 && !isLockedForGood(st.versions[i]) {
			st.versions[i] = withRetentionLock(st.versions[i], HasShrunk)
		}
	}
}

// measureSurplus returns the results of ownData for the versions that are kept beyond the retention.
func (st *settlement) measureSurplus(ctx context.Context, versions []pinset.Pin) map[cid.Cid]Extent {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // the next pass goes on from there
	defer cancel()
	own := map[cid.Cid]Extent{}
	for i, v := range versions[:len(versions)-1] {
		if isSurplusVersion(v, st.rules, &st.memory.HighWaterMarks) && ctx.Err() == nil {
			own[v.CID] = st.ownData(ctx, versions, i)
		}
	}
	return own
}

// acceptances has the number of the newest version of a name when a person last accepted its losses.
// All writers watch a name, and each has high-water marks of its own.
const acceptances pinset.RecordKind[uint64] = "accepted"

// resetIfAccepted resets the high-water marks of a name whose losses were accepted on another computer.
func (st *settlement) resetIfAccepted(ctx context.Context) {
	if st.def.kind() != KindName {
		return
	}
	entries, _ := st.cfg.State.Records(ctx, acceptances.Prefix()) // after an error, the high-water marks stay
	if number := acceptances.Decode(entries)[st.name]; number > st.memory.Accepted {
		st.memory.accept(number)
	}
}

// accept resets the high-water marks, so that they begin with the version that has the given number.
func (m *memory) accept(number uint64) {
	m.HighWaterMarks.Reset()
	m.Accepted = number
	m.Next = number
	m.Late = nil
}

// acceptLosses leaves the locked ones among the given versions to the retention. The newest of them then
// counts as good, and as complete.
func (s source) acceptLosses(ctx context.Context, accepted []pinset.Pin) error {
	versions, err := s.pins(ctx)
	if err != nil {
		return err
	}

	number := accepted[len(accepted)-1].Number
	isAccepted := func(v pinset.Pin) bool {
		wasLocked := slices.ContainsFunc(accepted, func(a pinset.Pin) bool { return a.Key() == v.Key() && isLocked(a) })
		return wasLocked && isLocked(v) || isLockedByShrinking(v) && v.Number < number
	}
	next := slices.Clone(versions)
	if slices.ContainsFunc(versions, isAccepted) {
		for i, v := range versions {
			next[i] = v.WithNotes(func(n *pinset.Notes) { n.Damaged = false })
			if isAccepted(v) {
				next[i] = withRetentionLock(next[i], "").WithNotes(func(n *pinset.Notes) { n.Compared = true })
			}
		}
	}

	// The other watchers must know before a retention lock ends, or they would write it again.
	if s.def.kind() == KindName {
		op, err := acceptances.Set(s.name, number)
		if err == nil {
			_, err = s.cfg.State.Commit(ctx, op)
		}
		if err != nil {
			return err
		}
	}

	m := s.local.loadMemory(s.name)
	m.accept(number)
	if err := s.commitWithMemory(ctx, versions, changesOf(versions, next), m, nil); err != nil {
		return err
	}
	return s.settle(ctx)
}
