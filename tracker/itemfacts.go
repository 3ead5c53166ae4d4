package tracker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/attempt"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/quota"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

// answerTime is the maximum age of the facts with which the tracker unpins an item.
const answerTime = time.Second

// inspection is the work on one CID under one lease, with everything that it has found out.
type inspection struct {
	lease    *scheduler.Lease // has the stored entry; facts.entry can already contain changes
	cause    cause
	progress pinset.Progress // of the last attempt

	facts
	now  time.Time // time at which the facts were collected
	view *allocation.View
	pins []pinset.Pin // pins of the CID in the pinset
}

// inspect collects the facts from which decide chooses the next action.
func (t *Tracker) inspect(ctx context.Context, g *inspection) error {
	g.now, g.view = time.Now(), t.holders.View()
	g.facts = facts{
		cid: g.lease.CID(), entry: g.lease.Entry(), latePinDeadline: g.lease.LatePinDeadline(),
		prefix: t.prefix, keepsUnpinned: t.node.KeepsUnpinned(),
	}

	if err := t.askPins(ctx, g); err != nil {
		return err
	}
	if err := t.askNode(ctx, g); err != nil {
		return err
	}
	return t.measure(ctx, g)
}

func (g *inspection) setFetched(a action) {
	g.entry, g.fetched, g.broken, g.collected = g.lease.Entry(), true, false, false
	g.node, g.incomplete = nodePin{ledger.ExtentOf(a.mode), a.entry.Name}, nodePin{}
}

// measure updates those facts of an inspection that a fetch can change, such as the
// available disk space and traffic.
func (t *Tracker) measure(ctx context.Context, g *inspection) error {
	if err := t.checkFormerClusters(ctx, g); err != nil {
		return err
	}
	t.checkPartial(ctx, g)
	t.countBlocks(ctx, g)
	if g.fetched && t.account.OverheadMatters(g.entry.Size) && t.account.RefreshDisk(ctx) == nil {
		t.account.NoteStored(&g.lease.Space, g.entry.Size)
	}

	t.account.RefreshDiskIfOld(ctx)
	if time.Since(g.now) > answerTime { // the requests took long, so look again for changes of the pins and the members
		g.view = t.holders.View()
		if err := errors.Join(t.askPins(ctx, g), t.askNode(ctx, g)); err != nil {
			return err
		}
	}

	t.findBase(ctx, g)
	t.findStored(ctx, g)
	g.now, g.periods = time.Now(), t.trash.Periods()
	g.periods.NeedsSpace = g.cause.freshTrash || g.cause.excess != nil && g.cause.excess.isValid(g)
	g.awaited = t.trash.IsAwaited(ctx, g.entry, g.pins)
	if err := t.judgeRemnant(ctx, g); err != nil {
		return err
	}

	g.space, g.traffic = t.account.Space(&g.lease.Space, g.lease.Entry().UsedBytes()), quota.Decision{}
	g.entry.Growth = growth(&g.facts)
	if g.assigned.Spare && !g.fetched {
		g.space.Wanted = t.wantedRoom()
	}
	if !g.fetched && g.lease.MayFetch() { // the traffic limits matter only if a fetch can follow
		g.traffic = t.account.Traffic.May(time.Now(), &g.lease.Traffic, attempt.TrafficFor(g.lease, g.entry, g.assigned))
	}
	return nil
}

func (t *Tracker) askPins(ctx context.Context, g *inspection) (err error) {
	g.importing = t.isImporting(g.cid) // check this before reading the pins, so that an import or its pin is always found
	if read := g.lease.TakeReading(); read != nil {
		g.pins, g.assigned = read.Pins, read.Assigned
	} else if err := t.askState(ctx, g); err != nil {
		return err
	}

	t.trash.NotePins(&g.entry, g.view, g.pins)
	if g.cause.excess != nil && g.cause.excess.isValid(g) {
		g.holders, g.possibleHolders = g.cause.excess.holders, g.cause.excess.holders
		g.assigned.Extent, g.entry.Assigned = ledger.Nothing, ledger.Nothing
		g.pinCount, g.pinned, g.covered, g.unconfirmed, g.grace = len(g.pins), ledger.PinnedExtent(g.pins), true, false, 0
		return nil
	}

	g.pinCount, g.pinned, g.grace = len(g.pins), ledger.PinnedExtent(g.pins), t.cfg.GracePeriod()
	isRemoved := g.pinCount == 0 && (g.entry.Seen || g.entry.Temporary == ledger.Nothing)
	g.lease.ShowRemoved(isRemoved && g.entry.Held() > ledger.Nothing)
	g.entry.Temporary = max(g.entry.Temporary, g.assigned.Temporary)
	if max(g.entry.Held(), g.entry.Temporary) > g.assigned.Extent {
		return t.checkSurplus(ctx, g)
	}
	return nil
}

func (t *Tracker) askState(ctx context.Context, g *inspection) (err error) {
	g.pins, g.assigned, err = t.holders.Read(ctx, g.view, g.cid)
	return err
}

// pinnedCID returns the item's CID in the version (0 or 1) that the node's pin uses.
func (g *inspection) pinnedCID() cid.Cid {
	e := g.entry
	if e.Name == "" && e.Held() == ledger.Nothing {
		e.V0 = g.assigned.V0
	}
	return e.PinnedCID(g.cid)
}

func (t *Tracker) askNode(ctx context.Context, g *inspection) error {
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	p, err := t.findOwnPin(ctx, g)
	g.node, g.incomplete = nodePin{}, nodePin{}
	switch {
	case err == nil && p.Incomplete:
		g.incomplete = nodePin{ledger.ExtentOf(p.Mode), p.Name}
	case err == nil:
		g.node = nodePin{ledger.ExtentOf(p.Mode), p.Name}
	case pinset.KindOf(err) != pinset.KindNotFound:
		return t.node.Failed(err)
	case g.entry.Held() > ledger.Nothing && !g.entry.Unpinning(): // perhaps another node has just taken the place of the right one, so that the pin only seems to be missing
		if err := t.node.CheckIdentity(ctx); err != nil {
			return err
		}
		if why := t.node.IdentityError(); why != nil {
			return fmt.Errorf("%w: %w", node.ErrOffline, why)
		}
	}

	t.node.NoteOnline()
	return nil
}

// checkFormerClusters finds out whether clusters that this peer has left still use the
// item's pin.
func (t *Tracker) checkFormerClusters(ctx context.Context, g *inspection) error {
	name := g.node.name
	if g.incomplete.extent > ledger.Nothing {
		name = g.incomplete.name
	}
	if !t.prefix.Matches(name) {
		return nil
	}

	others, err := t.account.Others(ctx, g.cid)
	for _, o := range others {
		g.sharedPin = g.sharedPin || o.Name == name
		g.heldElsewhere = g.heldElsewhere || o.Held() > ledger.Nothing
	}
	return err
}

// checkPartial checks whether a garbage collection has removed the data of an incomplete
// fetch. If so, this data no longer counts towards the disk quota.
func (t *Tracker) checkPartial(ctx context.Context, g *inspection) {
	if g.entry.UsedBytes() == 0 || max(g.node.extent, g.incomplete.extent) > ledger.Nothing || g.fetched {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()

	err := t.node.FindData(ctx, g.pinnedCID())
	if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
		g.entry.Partial, g.entry.MaxPartial, g.collected = 0, 0, true
		return
	}

	// Other items, such as the parts of a split pin, can have saved the root block from the
	// collection. Counting takes time, so it is done only while space is short.
	if err == nil && g.entry.State == pinset.StatusRefused && g.entry.Placed == ledger.Nothing && g.cid.Type() != cid.Raw {
		if found, err := t.node.StoredBytes(ctx, g.pinnedCID(), g.entry.Partial); err == nil {
			g.entry.Partial = found
		}
	}
}

// countBlocks measures the pinned DAG if its size is unknown. It also detects missing
// blocks.
func (t *Tracker) countBlocks(ctx context.Context, g *inspection) {
	e := &g.entry
	if !g.isOurs(g.node) || g.node.extent < g.assigned.Extent || e.Placed == g.node.extent && e.Size > 0 {
		return
	}

	g.lease.ShowConfirmed(true)
	c := g.pinnedCID()
	size, err := t.sizeOf(ctx, g, c)
	e.Estimated = false
	switch {
	case err == nil:
		e.Size = max(size.Distinct, 1) // in the ledger, 0 means that the size is unknown
		if g.node.extent == ledger.WholeDAG && g.assigned.Extent > ledger.Nothing {
			if isExact := size.Size == 0; isExact || !pinset.IsAbout(g.assigned.Size, size.LikelySize()) { // otherwise the size would creep up
				t.deps.Sizes.PublishSize(c, size.LikelySize(), g.assigned.Rank)
			}
			g.lease.ShowMeasured(c)
		}
		if g.assigned.Extent == ledger.Nothing { // a wrong size can be the reason
			t.planner.CheckSize(ctx, g.cid, *e)
		}
	case pinset.KindOf(err) == pinset.KindNotFound:
		g.broken = true
		g.lease.ShowConfirmed(false)
		t.account.SuspectBase(c, pinset.Place(e.Place))
	default:
		e.Size, e.Estimated = max(e.Size, e.Expected, g.progress.Bytes), true
	}
}

func (t *Tracker) sizeOf(ctx context.Context, g *inspection, c cid.Cid) (pinset.Added, error) {
	if told := g.progress; g.fetched && c.Type() == cid.Raw && told.Blocks == 1 && told.Bytes > 0 {
		return pinset.Added{Distinct: told.Bytes}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	if g.node.extent == ledger.WholeDAG {
		return t.account.Measure(ctx, c, pinset.Place(g.entry.Place))
	}
	size, err := t.node.DAGSize(ctx, c, g.node.extent.Mode())
	return pinset.Added{Distinct: size.Bytes}, err
}

// findStored is for items that seem to exceed the disk quota. It checks whether the IPFS
// node already has all data of the item, for example as a part of a pinned folder. The
// item then needs no more space.
func (t *Tracker) findStored(ctx context.Context, g *inspection) {
	e := &g.entry
	need := cmp.Or(max(e.Size, e.Expected, g.assigned.Size), 1<<30) // if the size is unknown, assume 1 GiB
	pinned := g.node.extent >= g.assigned.Extent
	if e.Placed >= g.assigned.Extent || pinned && !g.isOurs(g.node) || !t.account.Space(&g.lease.Space, g.lease.Entry().UsedBytes()).Over(need) {
		return
	}

	size := e.Size // if pinfold has already pinned the item, its size was measured before
	if !pinned {
		if e.Partial > attempt.SmallPartial && !g.lease.IsSuspect() {
			return // blocks are missing, because an earlier fetch has stopped before the end
		}
		call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
		defer cancel()
		found, err := t.node.DAGSize(call, g.pinnedCID(), g.assigned.Extent.Mode())
		if err != nil {
			return
		}
		size = found.Bytes
	}
	if t.account.RefreshDisk(ctx) == nil {
		t.account.NoteStored(&g.lease.Space, size)
	}
}
