// Package planner follows the pinset and the members. It records in the ledger what they assign to this
// peer, and queues the CIDs that need work. It never calls the IPFS node.
package planner

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/tracker/internal/trash"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// State is the replicated pinset. See tracker.State.
type State interface {
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	Vector() pinset.Vector
}

// Feed reports changes of the pinset.
type Feed interface {
	// Next waits until the pinset changes, and returns all changes since the last call.
	Next(ctx context.Context) (pinset.Changes, error)
}

// Config is what a Planner needs.
type Config struct {
	Holders   *holders.Holders
	Account   *account.Account
	Scheduler *scheduler.Scheduler
	Searches  *scheduler.Searches
	Trash     *trash.Trash

	State   State
	Feed    Feed
	Views   holders.Views
	Absence holders.Absence
	Sizes   Sizes

	CatchUps *catchup.Counter // can be nil
}

// Planner turns changes of the cluster into jobs.
type Planner struct {
	cfg       Config
	holders   *holders.Holders
	scheduler *scheduler.Scheduler
	fed       catchup.Feed

	mu      sync.Mutex
	problem node.Problem
}

// New returns a Planner that does nothing until Run is called.
func New(cfg Config) *Planner {
	return &Planner{cfg: cfg, holders: cfg.Holders, scheduler: cfg.Scheduler}
}

// Run evaluates all changes until ctx ends, or until the feed fails.
func (pl *Planner) Run(ctx context.Context) error {
	changes := make(chan pinset.Changes)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return pl.listen(ctx, changes) })
	g.Go(func() error { return pl.evaluate(ctx, changes) })
	return g.Wait()
}

// Problem returns why the pinset cannot be read, if that is so.
func (pl *Planner) Problem() node.Problem {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.problem
}

func (pl *Planner) setProblem(err error) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.problem.Set(err)
}

const (
	batchSize  = 1024            // maximum number of CIDs in one write to the ledger
	stateRetry = 5 * time.Second // delay before the next attempt to read the pinset
)

// After an evaluation, the planner pauses in proportion to the work, so that more changes
// can arrive and then be evaluated together.
const (
	pauseFactor    = 3                      // after it has evaluated changed pins, the planner pauses this many times as long
	maxPause       = 100 * time.Millisecond // longest pause after changed pins
	pauseFactorAll = 10                     // after it has evaluated all CIDs, the planner pauses this many times as long
	maxPauseAll    = time.Second            // longest pause after all CIDs
)

// listen sends all changes of the pinset to evaluate, until ctx is cancelled or the
// pinset cannot be read.
func (pl *Planner) listen(ctx context.Context, out chan<- pinset.Changes) error {
	for {
		c, err := pl.cfg.Feed.Next(ctx)
		if err != nil {
			return pinset.Wrap(pinset.KindInternal, err, "read changes of the list of items")
		}
		pl.fed.Observe(c.Vector)
		if c.Rescan {
			pl.cfg.Trash.NoteRescan()
		}

		pl.scheduler.AddBacklog(1)
		select {
		case out <- c:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// evaluate queues the CIDs whose ledger entry differs from the assignment. It checks all
// CIDs when the members change, and only the changed pins at other times.
func (pl *Planner) evaluate(ctx context.Context, changes <-chan pinset.Changes) error {
	if !pl.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	var view *allocation.View // the members and policy with which all CIDs were last evaluated
	var away map[peer.ID]bool
	var others <-chan struct{} // closed when other members have gone offline or returned
	taken := 0                 // number of pinset.Changes that were taken from the channel, but not evaluated
	for {
		moved := pl.cfg.Views.Changed()
		var c pinset.Changes
		all := pl.holders.View() != view
		if !all {
			select {
			case c = <-changes:
				taken++
				all = c.Rescan || pl.holders.View() != view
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
			away, _, others = pl.cfg.Absence.Away()
			view, err = pl.EvaluateAll(ctx, c.Rescan)
			pl.cfg.Searches.MemberReturned(was, away)
		} else {
			err = pl.EvaluateChanges(ctx, view, c)
		}

		pl.setProblem(err)
		var pause time.Duration
		if err != nil {
			view = nil // evaluate all CIDs again in the next iteration
			pause = stateRetry
		} else {
			pl.scheduler.AddBacklog(-taken)
			taken = 0
			switch {
			case !all:
				pause = min(pauseFactor*time.Since(began), maxPause)
			case pl.holders.View() == view: // if the members have changed again, do not pause
				pause = min(pauseFactorAll*time.Since(began), maxPauseAll)
			}
		}
		if wait.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
	}
}

// EvaluateChanges queues the changed CIDs that need work.
func (pl *Planner) EvaluateChanges(ctx context.Context, view *allocation.View, c pinset.Changes) error {
	for part := range slices.Chunk(c.CIDs, batchSize) {
		began := time.Now()
		cids := pl.cfg.Account.WithRemnants(part) // a remnant may have no pin whose change would show the item's removal
		slices.SortFunc(cids, pinset.CompareCIDs)

		items := make([]assignedCID, len(cids))
		for i, k := range cids {
			pins, w, err := pl.holders.Read(ctx, view, k)
			if err != nil {
				return err
			}
			items[i] = assignedCID{k, w, pins}
		}

		if err := pl.enqueue(ctx, view, began, items, true); err != nil {
			return err
		}
		pl.scheduler.WakeSearches(cids...) // the pins can have new origins
	}

	pl.checkSizes(ctx, c.Sized)
	pl.scheduler.WakeSearches(c.Sized...) // a member has measured its copy
	pl.scheduler.NoteEvaluated(c)
	return nil
}

// EvaluateAll queues all CIDs for which this peer's copy differs from the assignment. It
// returns the members and the policy that it used. isNew says whether the fetches count as those of new
// pins; see Scheduler.Enqueue.
func (pl *Planner) EvaluateAll(ctx context.Context, isNew bool) (*allocation.View, error) {
	began := time.Now()
	vector := pl.cfg.State.Vector() // read the vector before the view, so that the view contains all changes in the vector
	view := pl.holders.View()
	pl.scheduler.BeginEvaluation(view.Digest(), vector)

	var batch []assignedCID
	policy := trash.PolicyHash(view)
	err := ledger.Join(ctx, pl.cfg.State.SizedPins(ctx, ""), pl.cfg.Account.All(ctx), func(k cid.Cid, pins []pinset.Pin, e ledger.Entry) (err error) {
		pl.correctSize(k, e, pins, 0)
		w := pl.holders.AssignmentOf(ctx, view, pins, 0)
		if len(pins) > 0 && pins[0].Size == 0 { // this peer may have stopped before it published a size
			pl.NoteCopy(ctx, k, e, pins, w.Rank)
		}

		it := assignedCID{k, w, pins}
		dependsOnPins := e.Retention.IsCut() || e.Retention.IsItemPinned()
		if e.InTrash() && !dependsOnPins && len(pins) == 0 {
			return nil
		}
		if heldAsAssigned(e, w, len(pins)) && (!e.Exists() || trash.HasNoted(e, policy, pins)) {
			return nil
		}

		unchanged := e.Exists() && e.Held() == ledger.Nothing && w.Plan(began, e, len(pins)) == e
		if unchanged && pl.scheduler.UpdateWaiting(k, scheduler.Reading{Pins: pins, Assigned: w, View: view, At: began}) {
			return nil
		}
		if batch = append(batch, it); len(batch) == batchSize {
			err = pl.enqueue(ctx, view, began, batch, isNew)
			batch = batch[:0]
		}
		return err
	})
	if err == nil {
		err = pl.enqueue(ctx, view, began, batch, isNew)
	}
	if err != nil {
		return nil, err
	}

	pl.scheduler.EndEvaluation(vector)
	pl.cfg.CatchUps.Found(catchup.Tracker, func() bool { return pl.fed.Covers(vector) })
	return view, nil
}

func heldAsAssigned(e ledger.Entry, w holders.Assignment, pinCount int) bool {
	if !e.Exists() {
		return w.Depth == ledger.Nothing && w.Handoff == ledger.Nothing
	}
	return e.State == pinset.StatusPinned && w.Depth > ledger.Nothing && e.Held() == w.Depth && e.Handoff == ledger.Nothing && w.Handoff == ledger.Nothing &&
		e.Desired == w.Depth && e.Seen == (pinCount > 0) && !e.SizeUnknown()
}

type assignedCID struct {
	cid      cid.Cid // always a CIDv1
	assigned holders.Assignment
	pins     []pinset.Pin // pins of the CID in the pinset, by all owners
}

// enqueue records in the ledger what is assigned to this peer, and queues the CIDs
// that need work. It also checks their sizes, because it has their entries at hand.
func (pl *Planner) enqueue(ctx context.Context, view *allocation.View, readAt time.Time, items []assignedCID, isNew bool) error {
	cids := make([]cid.Cid, len(items))
	for i, it := range items {
		cids[i] = it.cid
	}
	leases, err := pl.scheduler.TryAcquire(ctx, cids...)
	if err != nil {
		return err
	}

	var failed error
	plans := make([]scheduler.Plan, 0, len(items))
	for i, it := range items {
		l := leases[i]
		read := scheduler.Reading{Pins: it.pins, Assigned: it.assigned, View: view, At: readAt}
		if l == nil {
			pl.scheduler.NoteChange(it.cid, read)
			pl.checkSizes(ctx, []cid.Cid{it.cid})
			continue
		}
		pl.CheckSize(ctx, it.cid, l.Entry())
		pl.NoteCopy(ctx, it.cid, l.Entry(), it.pins, it.assigned.Rank)

		e := it.assigned.Plan(time.Now(), l.Entry(), len(it.pins))
		pl.cfg.Trash.NotePins(&e, view, it.pins)
		failed = cmp.Or(failed, pl.cfg.Trash.NoteItem(ctx, &e)) // no worker looks at a remnant that is in the trash already
		failed = cmp.Or(failed, pl.cfg.Trash.NoteRemoval(ctx, it.cid, &e, it.pins))
		plans = append(plans, scheduler.Plan{Update: scheduler.Update{Lease: l, Entry: e}, Reading: read})
	}
	return cmp.Or(pl.scheduler.Enqueue(ctx, plans, isNew), failed)
}
