package split

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxWaiting = 64               // maximum number of parts or stripes that wait for their holders
	fullTime   = 3 * time.Minute  // time that full members have to make room for a part
	stallTime  = 30 * time.Minute // time without progress after which a handover is a problem
)

// Handed is the result of a handover.
type Handed struct {
	Listed []parts.Listing // all parts, the manifest last
	Bytes  uint64          // size of the DAG, with repeated blocks counted once
}

// Into returns a split pin with the fields that describe the handed parts.
func (h Handed) Into(p, unfinished pinset.Pin) pinset.Pin {
	p.Split = true
	p.Raid = unfinished.Raid
	p.Scale = unfinished.Scale
	p.Size = h.Bytes
	p.PartSet = unfinished.PartSet
	p.Parts = uint32(len(h.Listed))
	p.Manifest = h.Listed[len(h.Listed)-1].CID.String()
	return p
}

// handover is one call of HandOver.
type handover struct {
	*Splitter
	parent pinset.Pin
	name   string // of the item, for people
	report func(pinset.Handover)
	fail   context.CancelCauseFunc
	cutter *parts.Cutter
	shared map[cid.Cid]bool // parts whose pins finished versions need, with the same options
	unread []parts.Listing  // parts whose own blocks are not in an index part yet
	own    ownParts

	mu       sync.Mutex
	progress pinset.Handover
}

// HandOver cuts the DAG that feed passes to the Cutter, and returns when each part has
// arrived (see hasArrived), except those with Listing.Unread. The parts belong to unfinished, which must be in the pinset with its Scale.
// Parts that have their copies already are not sent again, and the pins that other versions have of
// them are not written again. report can be nil; its calls do not overlap. The error is KindRefused
// if the members have no space.
//
// To finish, call Complete.
func (s *Splitter) HandOver(ctx context.Context, unfinished pinset.Pin, report func(pinset.Handover), feed func(context.Context, *parts.Cutter) error) (out Handed, err error) {
	name := cmp.Or(unfinished.Name, unfinished.CID.String())
	ctx, end := s.handovers.Begin(ctx, stallTime, kindSplitStalled.Found(health.Args{"item": name}).About(name))
	defer end()

	outer, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	g, ctx := errgroup.WithContext(outer)
	g.SetLimit(maxWaiting + 1)
	h := &handover{Splitter: s, parent: unfinished, name: name, report: report, fail: fail}
	h.own.room = semaphore.NewWeighted(maxInMemory)
	h.cutter = parts.NewCutter(unfinished, func(unit []parts.Part) error { return h.put(ctx, g, unit) })
	if err := h.findVersions(ctx); err != nil {
		return out, err
	}

	g.Go(func() error {
		err := feed(ctx, h.cutter)
		if err == nil {
			out.Listed, err = h.cutter.Finish()
		}
		out.Bytes = h.cutter.Bytes()
		return err
	})
	if err := g.Wait(); err != nil {
		return out, cmp.Or(context.Cause(outer), err)
	}
	return out, s.checkPinned(outer, out.Listed)
}

// findVersions finds the parts that the unfinished pin can share. While it is in the pinset, no part
// of its set is removed.
func (h *handover) findVersions(ctx context.Context) error {
	all, err := h.cfg.Status.SplitPins(ctx)
	if err != nil {
		return err
	}

	if last, found := predecessorOf(h.parent, all); found {
		h.inherit(ctx, last)
	}

	h.shared = map[cid.Cid]bool{}
	owner := h.parent.OwnerOfParts()
	versions := slices.DeleteFunc(all, func(p pinset.Pin) bool { return p.Manifest == "" || p.OwnerOfParts() != owner })
	cids, err := h.cfg.Status.PartsOfAll(ctx, versions)
	if err != nil {
		return err
	}
	for _, k := range cids {
		h.shared[k] = true
	}

	if h.parent.Raid != 0 && len(versions) > 0 {
		h.continueFrom(ctx, slices.MaxFunc(versions, pinset.CompareVersions))
	}
	return nil
}

// continueFrom lets the Cutter keep the stripes of a version, as far as they have their copies.
func (h *handover) continueFrom(ctx context.Context, last pinset.Pin) {
	listed, _ := h.Listed(ctx, last) // without the list, all stripes are computed
	block := func(k cid.Cid) ([]byte, error) { return h.cfg.Fetcher.Blocks().Get(ctx, cid.Undef, k) }
	keep := func(stripe []parts.Listing) bool { return h.keep(ctx, stripe) }
	h.cutter.Continue(parts.NewPrior(h.parent.Raid, listed, block, keep))
}

// keep reports whether a part or stripe needs no work, because another version has it on members
// who are online. It then counts as arrived.
func (h *handover) keep(ctx context.Context, unit []parts.Listing) bool {
	spare := spareShards(unit, h.parent.Raid)
	for _, l := range unit {
		if !h.shared[l.CID] {
			return false
		}
		if !h.isOnline(ctx, l.CID) {
			spare--
		}
	}

	if spare >= 0 {
		h.countArrived(ctx, unit)
	}
	return spare >= 0
}

// isOnline reports whether members who are online have reported the minimum of copies of a part,
// or this peer has.
func (h *handover) isOnline(ctx context.Context, k cid.Cid) bool {
	s, err := h.cfg.Status.ReportedCopies(ctx, k)
	offline := h.members.Offline()
	for _, m := range s.Holdings {
		if m.Status == pinset.StatusPinned && slices.Contains(offline, m.Peer) {
			s.Copies--
		}
	}
	return err == nil && len(s.Pins) > 0 && (s.Stored() || h.isHeldHere(s))
}

// put pins a part or the shards of a stripe, and keeps them in the spool until they have arrived.
func (h *handover) put(ctx context.Context, g *errgroup.Group, unit []parts.Part) error {
	stall.Progress(ctx)
	parent, err := h.currentParent(ctx)
	if err != nil {
		return err
	}

	// The pin of a manifest names the root of the DAG. Listing.Pin adds that note only if it gets the parent as it
	// will be when it is finished.
	if parent.PartSet != "" && parts.IsManifest(unit[0].Block) {
		if parent.IsPlaceholder() {
			parent.CID = h.cutter.Root()
		}
		parent.Manifest = unit[0].CID.String()
	}

	switch first := unit[0].Listing; {
	case first.IsHole():
		return h.writeNew(ctx, parent, []parts.Listing{first})
	case first.Unread: // its holders get its own block from the index, and the rest from elsewhere
		h.unread = append(h.unread, first)
		return nil
	}
	var indexed []parts.Listing
	if unit[0].Index {
		indexed = h.takeIndexed(unit[0])
	}

	listed := make([]parts.Listing, len(unit))
	for i, p := range unit {
		listed[i] = p.Listing
	}

	if h.keep(ctx, listed) {
		return h.writeNew(ctx, parent, indexed)
	}
	if err := h.prepareLoads(unit); err != nil {
		return err
	}
	pin := func() error { return h.writeNew(ctx, parent, slices.Concat(listed, indexed)) }
	if h.staysHere(parent, unit) {
		return h.putOwn(ctx, g, unit, pin)
	}

	remove, err := h.spool.put(ctx, unit)
	if err != nil {
		return err
	}
	if err := pin(); err != nil {
		remove()
		return err
	}

	base := unit[0].Base
	g.Go(func() error {
		defer remove()
		defer h.watchBase(ctx, listed[0].CID, base)()
		h.remindHolders(ctx, listed)
		return h.await(ctx, listed, parent.Raid)
	})
	return nil
}

// takeIndexed removes the parts whose own blocks are in an index part from h.unread, and returns them.
// The manifest takes all that are left.
func (h *handover) takeIndexed(index parts.Part) (indexed []parts.Listing) {
	isLast := parts.IsManifest(index.Block)
	has := cid.NewSet()
	for _, e := range index.Entries {
		has.Add(e.CID)
	}

	var rest []parts.Listing
	for _, l := range h.unread {
		if isLast || has.Has(parts.Raw(l.CID)) {
			indexed = append(indexed, l)
		} else {
			rest = append(rest, l)
		}
	}
	h.unread = rest
	return indexed
}

// writeNew writes the pins of those parts that no other version has. If the CID of the whole DAG is known, each
// data part names it in Notes.Root, for two reasons. The parts can be the only copy of the data even if this cut
// never ends, and the note keeps them while that CID needs them (see stillNeeds). And a holder that has a whole
// copy learns that the part shares its blocks, and so needs no space for them.
func (h *handover) writeNew(ctx context.Context, parent pinset.Pin, listed []parts.Listing) error {
	var pins []pinset.Pin
	for _, l := range listed {
		if h.shared[pinset.V1(l.CID)] {
			continue
		}
		p := l.Pin(parent)
		if !parent.IsPlaceholder() && !l.Index {
			p.Notes = &pinset.Notes{Root: pinset.CIDText(parent.CID)}
		}
		pins = append(pins, p)
	}
	return h.cfg.Pins.ChangePins(ctx, pins, func(i int, _ pinset.Pin, _ bool) (pinset.Pin, bool) { return pins[i], true })
}

// remindHolders makes the holders try again to fetch the parts that had their pins before this
// handover. If such a part was lost, they have looked for it in vain, and now wait for a long time.
func (h *handover) remindHolders(ctx context.Context, unit []parts.Listing) {
	for _, l := range unit {
		if h.shared[l.CID] {
			_, _ = h.cfg.Status.Recover(ctx, l.CID) // after an error, they still retry by themselves
		}
	}
}

// currentParent returns the pin whose options the next part gets. A user can change them meanwhile.
func (h *handover) currentParent(ctx context.Context) (pinset.Pin, error) {
	parent, err := h.cfg.State.Pin(ctx, h.parent.CID, h.parent.Owner)
	if err != nil {
		return parent, pinset.Wrap(pinset.KindOf(err), err, "the item was removed while it was being split")
	}
	if parent.PartSet != h.parent.PartSet {
		return parent, pinset.Errorf(pinset.KindConflict, "another member has begun to split the item")
	}
	if err := h.extend(ctx, parent); err != nil {
		return parent, err
	}
	parent.Manifest = ""
	parent.Raid = h.parent.Raid
	return parent, nil
}

// prepareLoads readies parts for the spool. If a block cannot be read when a holder asks for it, the handover fails.
func (h *handover) prepareLoads(unit []parts.Part) (err error) {
	if unit[0].Index { // its functions Load ask this peer first, and so would call themselves
		if unit[0].Entries, err = parts.Loaded(unit[0].Entries); err != nil {
			return err
		}
	}

	for i, e := range unit[0].Entries { // the entries of shards are loaded
		if e.Load == nil {
			continue
		}
		unit[0].Entries[i].Load = func() ([]byte, error) {
			data, err := e.Load()
			if err != nil {
				h.fail(err)
			}
			return data, err
		}
	}
	return nil
}

// checkPinned returns an error if a part has lost its pin during a handover. A member can do that
// before it hears of the handover.
func (s *Splitter) checkPinned(ctx context.Context, listed []parts.Listing) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	for _, l := range listed {
		pins, err := s.cfg.State.PinsOf(ctx, l.CID)
		if err != nil {
			return err
		}
		if len(pins) == 0 {
			return pinset.Errorf(pinset.KindConflict, "a part was removed while the data was being split").WithHint("try again")
		}
	}
	return nil
}

// spareShards returns how many shards of a stripe need not wait for a holder who is offline. That is one less than
// the parity shards, so that the stripe still survives another loss. A plain part has none to spare.
func spareShards(unit []parts.Listing, raid pinset.Raid) int {
	if len(unit) == 1 {
		return 0
	}
	return raid.Parity() - 1
}

// await waits until the holders have a part, or the shards of a stripe.
func (h *handover) await(ctx context.Context, unit []parts.Listing, raid pinset.Raid) error {
	spare := spareShards(unit, raid)
	for _, l := range unit {
		arrived, err := h.awaitPart(ctx, l.CID, spare > 0)
		if err != nil {
			return err
		}
		if !arrived {
			spare--
		}
	}
	h.countArrived(ctx, unit)
	return nil
}

func (h *handover) countArrived(ctx context.Context, unit []parts.Listing) {
	stall.Progress(ctx)
	var bytes uint64
	for _, l := range unit {
		// Only the data counts as progress. Shard is 0 for a plain part, and above Raid.Data for a parity shard.
		if !l.Index && int(l.Shard) <= h.parent.Raid.Data() {
			bytes += l.Size
		}
	}
	h.update(func(p *pinset.Handover) { p.Bytes, p.WaitsFor = p.Bytes+bytes, nil })
}

// awaitedHolders returns the named and drawn holders that lack a part.
func awaitedHolders(s pinset.Summary) []pinset.Holding {
	return slices.DeleteFunc(slices.Clone(s.Holdings), func(m pinset.Holding) bool {
		return !slices.Contains(s.Allocation, m.Peer) || m.Status == pinset.StatusPinned
	})
}

// hasArrived reports whether a part can leave the spool, because further holders can fetch it from a member.
func (h *handover) hasArrived(s pinset.Summary) bool {
	if s.Pins[0].Shard > 0 {
		return hasShardArrived(s)
	}
	return s.Stored() || h.isHeldHere(s) || s.HasSloppyQuorum(h.cfg.Self) && !h.members.RestsOnGuests(s)
}

// isHeldHere reports whether this peer's node pins a part other than a shard. The shards of a stripe must
// not gather on one member.
func (h *handover) isHeldHere(s pinset.Summary) bool {
	return s.Pins[0].Shard == 0 && slices.ContainsFunc(s.Holdings, func(m pinset.Holding) bool {
		return m.Peer == h.cfg.Self && m.Status == pinset.StatusPinned
	})
}

// hasShardArrived reports whether a shard has its copy. A mirror can have all shards of a
// stripe, so a shard also waits for its own holder, as long as that one can take it.
func hasShardArrived(s pinset.Summary) bool {
	isComing := func(m pinset.Holding) bool {
		return !m.Offline && m.Status != pinset.StatusRefused && m.Status != pinset.StatusPinError
	}
	return s.Stored() && !slices.ContainsFunc(awaitedHolders(s), isComing)
}

// awaitPart waits until a part has arrived. If maySkip is set, it returns false
// instead of waiting for holders who are offline.
func (h *handover) awaitPart(ctx context.Context, k cid.Cid, maySkip bool) (arrived bool, err error) {
	defer h.waits.end(k)

	fullSince := time.Now()
	refusals := 0
	var fetched uint64 // the most bytes of the part that a holder has had
	for s, err := range h.cfg.Status.Watch(ctx, k) {
		switch s = s.Arrived(); {
		case err != nil:
			return false, err
		case len(s.Pins) == 0:
			return false, pinset.NotFound("the item was removed while it was being split")
		case h.hasArrived(s):
			return true, nil
		}

		awaited := awaitedHolders(s)
		for _, m := range awaited {
			if m.Progress.Bytes > fetched {
				fetched = m.Progress.Bytes
				stall.Progress(ctx)
			}
		}
		if maySkip && len(awaited) > 0 && !slices.ContainsFunc(awaited, func(m pinset.Holding) bool { return !m.Offline }) {
			return false, nil
		}

		if err := h.askForStandIns(ctx, s, awaited); err != nil {
			return false, err
		}

		// After each refusal, the next member needs its own time.
		if n := len(h.members.Reports().Declined(k)); n > refusals {
			refusals = n
			fullSince = time.Now()
		}
		isFetching := func(m pinset.Holding) bool { return m.Status == pinset.StatusPinning }
		isWilling := func(m pinset.Holding) bool { return m.Status != pinset.StatusRefused }
		if slices.ContainsFunc(s.Holdings, isFetching) || slices.ContainsFunc(awaited, isWilling) {
			fullSince = time.Now()
		} else if time.Since(fullSince) > fullTime {
			advice := pinset.Advise("lend more disk space with %q, or invite somebody; parts that have arrived are not sent again", pinset.DoConfigSetGive.With("SIZE"))
			return false, pinset.NoSpace("the members cannot take a part: %s", s.Reason).WithHint("%s", h.members.ExplainShortage(advice))
		}

		h.waits.note(h.name, s)
		h.update(func(p *pinset.Handover) { p.WaitsFor = s.WaitsFor() })
	}
	return false, context.Cause(ctx)
}

// askForStandIns makes other members take temporary copies of a part that waits for an offline
// holder. They do not if that holder has once reported the part, even if the report no longer counts,
// as after a change of the policy. So askForStandIns writes the part's pin again, which makes the pin
// newer than that report.
func (h *handover) askForStandIns(ctx context.Context, s pinset.Summary, awaited []pinset.Holding) error {
	var pins []pinset.Pin
	for _, p := range s.Pins {
		blocks := func(m pinset.Holding) bool { return m.Offline && h.members.Reports().CoveredEarlier(ctx, p, m.Peer) }
		if p.IsPart() && slices.ContainsFunc(awaited, blocks) {
			pins = append(pins, p)
		}
	}
	return h.cfg.Pins.ChangePins(ctx, pins, func(_ int, p pinset.Pin, exists bool) (pinset.Pin, bool) { return p, exists })
}

func (h *handover) update(change func(*pinset.Handover)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(&h.progress)
	if h.report != nil {
		h.report(h.progress)
	}
}

// Complete ends a handover. write must store the finished pin (see Handed.Into), and return its
// CID and owner. If its options differ from those of the unfinished pin, Complete writes the parts
// with these. If this is interrupted, any writer can do it from the manifest. A placeholder is removed.
func (s *Splitter) Complete(ctx context.Context, unfinished pinset.Pin, handed Handed, write func() (pinset.Pin, error)) error {
	parent, err := write()
	if err == nil {
		parent, err = s.cfg.State.Pin(ctx, parent.CID, parent.Owner)
	}
	if err != nil {
		return err
	}

	s.writing.Lock()
	defer s.writing.Unlock()

	// If another member has been faster, the parts of this handover are removed later.
	if parent.Manifest == handed.Listed[len(handed.Listed)-1].CID.String() {
		err = s.writeParts(ctx, parent, handed.Listed, differs)
	}
	if err == nil && unfinished.IsPlaceholder() {
		_, err = s.cfg.State.Commit(ctx, pinset.Op{Key: unfinished.Key()})
	}
	if err != nil {
		return err
	}
	return s.removeReplaced(ctx, parent)
}

// writeParts writes the pins of parts that are missing, or for which isDue returns true.
func (s *Splitter) writeParts(ctx context.Context, parent pinset.Pin, listed []parts.Listing, isDue func(current, want pinset.Pin) bool) error {
	pins := make([]pinset.Pin, len(listed))
	for i, l := range listed {
		pins[i] = l.Pin(parent)
	}
	return s.cfg.Pins.ChangePins(ctx, pins, func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		return pins[i], !exists || isDue(current, pins[i])
	})
}

func always(_, _ pinset.Pin) bool { return true }

// differs reports whether the pin of a part must be written again. It does not compare the options, such as the
// number of copies. They are hashed into the owner (see pinset.Pin.OwnerOfParts), which both pins share.
func differs(current, want pinset.Pin) bool {
	otherNotes := want.IsIndex() && !current.Noted().Equal(want.Noted())
	lacksMark := want.Rescued && !current.Rescued
	return current.Name != want.Name || otherNotes || lacksMark || !current.By.Includes(want.By)
}
