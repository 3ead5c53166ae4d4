package tracker

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

const (
	batchSize  = 1024            // maximum number of items in one write to the ledger
	stateRetry = 5 * time.Second // delay before the next attempt to read the pinset
)

// After an evaluation, the tracker pauses in proportion to the work, so that more changes
// can arrive and then be evaluated together.
const (
	restFactor    = 3                      // after it has evaluated changed pins, the tracker pauses this many times as long
	maxRest       = 100 * time.Millisecond // longest pause after changed pins
	restFactorAll = 10                     // after it has evaluated all items, the tracker pauses this many times as long
	maxRestAll    = time.Second            // longest pause after all items
)

// listen sends all changes of the pinset to evaluate, until ctx is cancelled or the
// pinset cannot be read.
func (t *Tracker) listen(ctx context.Context, out chan<- pinset.Changes) error {
	for {
		c, err := t.deps.Feed.Next(ctx)
		if err != nil {
			return pinset.Wrap(pinset.KindInternal, err, "read changes of the pinset")
		}
		if c.Rescan {
			wait.Signal(t.rescanned)
		}

		t.scheduler.AddBacklog(1)
		select {
		case out <- c:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// evaluate queues the items whose ledger entry differs from the assignment. It checks all
// items when the members change, and only the changed pins at other times.
func (t *Tracker) evaluate(ctx context.Context, changes <-chan pinset.Changes) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	var view *allocation.View // the members and policy with which all items were last evaluated
	var away map[peer.ID]bool
	var others <-chan struct{} // closed when other members have gone offline or returned
	taken := 0                 // number of pinset.Changes that were taken from the channel, but not evaluated
	for {
		moved := t.deps.Views.Changed()
		var c pinset.Changes
		all := t.holders.View() != view
		if !all {
			select {
			case c = <-changes:
				taken++
				all = c.Rescan || t.holders.View() != view
			case <-others:
				all = true
			case <-moved:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}

		began := time.Now()
		var err error
		if all {
			was := away
			away, _, others = t.deps.Absence.Away()
			view, err = t.evaluateAll(ctx, c.Rescan)
			t.searches.MemberReturned(was, away)
		} else {
			err = t.evaluateChanges(ctx, view, c)
		}

		t.setProblem(&t.problems.Pinset, err)
		var rest time.Duration
		if err != nil {
			view, rest = nil, stateRetry // evaluate all items again in the next iteration
		} else {
			t.scheduler.AddBacklog(-taken)
			taken = 0
			switch {
			case !all:
				rest = min(restFactor*time.Since(began), maxRest)
			case t.holders.View() == view: // if the members have changed again, do not pause
				rest = min(restFactorAll*time.Since(began), maxRestAll)
			}
		}
		if wait.Sleep(ctx, rest) != nil {
			return ctx.Err()
		}
	}
}

func (t *Tracker) evaluateChanges(ctx context.Context, view *allocation.View, c pinset.Changes) error {
	for part := range slices.Chunk(c.CIDs, batchSize) {
		began := time.Now()
		cids := make([]cid.Cid, len(part))
		for i, c := range part {
			cids[i] = pinset.V1(c)
		}

		slices.SortFunc(cids, pinset.CompareCIDs)
		cids = slices.Compact(cids) // the changes can contain the same CID in version 0 and 1
		items := make([]assignedItem, len(cids))
		for i, k := range cids {
			pins, w, err := t.holders.Read(ctx, view, k)
			if err != nil {
				return err
			}
			items[i] = assignedItem{k, w, pins}
		}

		if err := t.queueItems(ctx, view, began, items, true); err != nil {
			return err
		}
		t.scheduler.WakeSearches(cids...) // the pins can have new origins
	}

	t.checkSizes(ctx, c.Sized)
	t.scheduler.WakeSearches(c.Sized...) // a member has measured its copy
	t.scheduler.NoteEvaluated(c)
	return nil
}

// evaluateAll queues all items for which this peer's copy differs from the assignment. It
// returns the members and the policy that it used.
func (t *Tracker) evaluateAll(ctx context.Context, isNew bool) (*allocation.View, error) {
	began := time.Now()
	vector := t.deps.State.Vector() // read the vector before the view, so that the view contains all changes in the vector
	view := t.holders.View()
	t.scheduler.BeginEvaluation(view.Digest(), vector)

	var batch []assignedItem
	policy := policyHash(view)
	err := t.visitAll(ctx, func(k cid.Cid, pins []pinset.Pin, e ledger.Entry) (err error) {
		t.correctSize(k, e, pins, 0)
		w := t.holders.AssignmentOf(ctx, view, pins, 0)
		it := assignedItem{k, w, pins}
		if e.InTrash() && !e.Retention.IsCut() && len(pins) == 0 {
			return nil
		}
		if heldAsAssigned(e, w, len(pins)) && (!e.Exists() || hasNoted(e, policy, pins)) {
			return nil
		}

		unchanged := e.Exists() && e.Held() == ledger.Nothing && planned(began, e, w, len(pins)) == e
		if unchanged && t.scheduler.UpdateWaiting(k, scheduler.Reading{Pins: pins, Assigned: w, View: view, At: began}) {
			return nil
		}
		if batch = append(batch, it); len(batch) == batchSize {
			err = t.queueItems(ctx, view, began, batch, isNew)
			batch = batch[:0]
		}
		return err
	})
	if err == nil {
		err = t.queueItems(ctx, view, began, batch, isNew)
	}
	if err != nil {
		return nil, err
	}

	t.scheduler.EndEvaluation(vector)
	return view, nil
}

// visitAll calls visit for every CID that has pins or a ledger entry, sorted by the text
// of the CIDs.
func (t *Tracker) visitAll(ctx context.Context, visit func(k cid.Cid, pins []pinset.Pin, e ledger.Entry) error) error {
	nextPins, stopPins := iter.Pull2(groupByCID(t.deps.State.SizedPins(ctx, "")))
	defer stopPins()
	nextEntry, stopEntries := iter.Pull2(t.account.All(ctx))
	defer stopEntries()

	g, err1, pinned := nextPins()
	it, err2, known := nextEntry()
	for pinned || known {
		err := errors.Join(err1, err2, ctx.Err())
		var k cid.Cid
		var pins []pinset.Pin
		var e ledger.Entry
		order := 0
		if pinned && known {
			order = pinset.CompareCIDs(g.cid, it.CID)
		}

		usePins, useEntry := pinned && order <= 0, known && order >= 0
		if usePins {
			k, pins = g.cid, g.pins
			g, err1, pinned = nextPins()
		}
		if useEntry {
			k, e = it.CID, it.Entry
			it, err2, known = nextEntry()
		}
		if err == nil {
			err = visit(k, pins, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type cidPins struct {
	cid  cid.Cid // always a CIDv1
	pins []pinset.Pin
}

func groupByCID(pins iter.Seq2[pinset.Pin, error]) iter.Seq2[cidPins, error] {
	return func(yield func(cidPins, error) bool) {
		var g cidPins
		for p, err := range pins {
			if err != nil {
				yield(cidPins{}, err)
				return
			}
			if k := pinset.V1(p.CID); k != g.cid {
				if g.cid.Defined() && !yield(g, nil) {
					return
				}
				g = cidPins{cid: k}
			}
			g.pins = append(g.pins, p)
		}

		if g.cid.Defined() {
			yield(g, nil)
		}
	}
}

func heldAsAssigned(e ledger.Entry, w holders.Assignment, pinCount int) bool {
	if !e.Exists() {
		return w.Extent == ledger.Nothing && w.Temporary == ledger.Nothing
	}
	return e.State == pinset.StatusPinned && w.Extent > ledger.Nothing && e.Held() == w.Extent && e.Temporary == ledger.Nothing && w.Temporary == ledger.Nothing &&
		e.Assigned == w.Extent && e.Seen == (pinCount > 0) && !e.SizeUnknown()
}
