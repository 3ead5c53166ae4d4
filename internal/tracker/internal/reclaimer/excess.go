package reclaimer

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Candidate is a copy that this peer could give up.
type Candidate struct {
	reconciler.Excess
	cid      cid.Cid
	kind     kind
	bytes    uint64
	required []holders.Requirement
}

func totalBytes(copies []Candidate) (total uint64) {
	for _, c := range copies {
		total += c.bytes
	}
	return total
}

// kind says how readily a copy is given up, the first kind first.
type kind uint8

const (
	unassigned  kind = iota
	extra            // this peer is ranked after the required holders
	replaceable      // this peer is a required holder, but later ones have extra copies
	needed
)

func kindOf(w holders.Assignment) kind {
	switch {
	case w.Handoff > ledger.Nothing, w.Named:
		return needed
	case w.Depth == ledger.Nothing:
		return unassigned
	case w.Excess:
		return extra
	}
	return replaceable
}

// FindExcess returns copies that enough other members confirm, until they have the given total size. Those
// that are not assigned to this peer come first. soon is true if further copies will probably become excess
// replicas in a moment.
func (r *Reclaimer) FindExcess(ctx context.Context, bytes uint64) (found []Candidate, soon bool, err error) {
	return r.findCopies(ctx, bytes, forFetches)
}

// purpose says what needs the space.
type purpose uint8

const (
	forFetches purpose = iota
	forUpload
	forRetry // of an upload that was refused, and that may never come
)

// takes reports whether a copy may be deleted for this purpose. An upload never takes the last copy
// outside a household.
func (p purpose) takes(c *Candidate) bool {
	return p == forFetches || !holders.IsLastOutside(c.required)
}

// lastKind returns the most valuable kind of copy that may be deleted for this purpose. An upload may
// take more than a fetch, because no other member can receive it instead.
func (p purpose) lastKind() kind {
	if p == forUpload {
		return replaceable
	}
	return extra
}

// findCopies is like FindExcess for any purpose.
func (r *Reclaimer) findCopies(ctx context.Context, bytes uint64, why purpose) (found []Candidate, soon bool, err error) {
	for k := range why.lastKind() + 1 {
		assigned := k != unassigned
		for batch, err := range ledger.InBatches(r.account.All(ctx), holders.MaxBatch) {
			if err != nil {
				return nil, false, err
			}
			var candidates []Candidate
			for _, it := range batch {
				e := it.Entry
				// Trash is left to findFresh, which takes only copies without a pin. A cut copy still has its
				// pin, so it is a candidate here if it is fresh.
				mustStay := e.InTrash() && !(e.Retention.IsCut() && e.Retention.IsFresh())
				if mustStay || e.Actual == ledger.Nothing || e.Beside || e.State != pinset.StatusPinned || (e.Desired > ledger.Nothing) != assigned {
					continue
				}
				if c, err := r.asExcess(ctx, it, k, k); err != nil {
					return nil, false, err
				} else if c != nil && why.takes(c) {
					candidates = append(candidates, *c)
				} else if !soon {
					soon = r.isBriefHandoff(ctx, it.CID)
				}
			}

			confirmed := r.confirmedNow(ctx, candidates)
			soon = soon || len(confirmed) < len(candidates) && slices.ContainsFunc(candidates, func(c Candidate) bool { return r.holders.WasBeingRead(c.cid) || r.isBeingCopied(ctx, &c) })
			if found = append(found, confirmed...); totalBytes(found) >= bytes {
				return found, soon, nil
			}
		}
	}
	return found, soon, nil
}

// asExcess returns nil if this peer's copy of a DAG is of no kind between the given ones, if a pin needs it, or if it
// is not pinned any more, and so belongs into the trash.
func (r *Reclaimer) asExcess(ctx context.Context, it ledger.Replica, first, last kind) (*Candidate, error) {
	view := r.holders.View()
	pins, w, err := r.holders.Read(ctx, view, it.CID)
	k := kindOf(w)
	if err != nil || ledger.PinnedDepth(pins) < it.Entry.Actual || k < first || k > last {
		return nil, err
	}

	required, possible, err := r.holders.Requirements(ctx, view, pins, ledger.Nothing, it.Entry.Retention.FirstSeen())
	if err != nil || !possible {
		return nil, err
	}
	if k == replaceable && !r.holders.IsCovered(ctx, required) && r.holders.IsDeclined(it.CID) {
		return nil, nil // it has no extra copy, and will get none
	}
	r.holders.AddHandoffs(it.CID, required)

	c := &Candidate{cid: it.CID, kind: k, bytes: it.Entry.Size, required: required}
	c.Excess = reconciler.Excess{View: view, Pins: pins, Assigned: w, Holders: holders.CountSplit(view, pins)}
	r.trash.NotePins(&it.Entry, view, pins)
	periods := r.trash.Periods()
	periods.NeedsSpace = true
	if !c.requireEnough(periods, &it.Entry) {
		return nil, nil
	}
	return c, nil
}

// requireEnough raises the requirements if a change of options would otherwise leave too few
// holders. It returns false if there are not that many.
func (c *Candidate) requireEnough(p retention.Periods, e *ledger.Entry) bool {
	isEnough := func() bool { return deletion.Decide(e.Retention.Excess(time.Now(), p, c.Holders)).Allowed() }
	var widest *holders.Requirement // of those that cover all pinned data, the one with most members
	for i := range c.required {
		r := &c.required[i]
		if ledger.DepthOf(r.Pin.Mode) < ledger.PinnedDepth(c.Pins) {
			continue
		}
		c.Holders = max(c.Holders, r.Need)
		if widest == nil || len(r.Among) > len(widest.Among) {
			widest = r
		}
	}

	if !isEnough() && widest != nil && len(widest.Among) >= deletion.SafeHolders {
		widest.Need = deletion.SafeHolders
		c.Holders = deletion.SafeHolders
	}
	return isEnough()
}

// isBeingCopied reports whether enough members are online and willing to hold a DAG, although
// their reports do not cover it yet.
func (r *Reclaimer) isBeingCopied(ctx context.Context, c *Candidate) bool {
	young := slices.ContainsFunc(c.Pins, func(p pinset.Pin) bool { return time.Since(p.Created) < youngPin })
	return young && r.holders.AreOnline(c.required) && !r.holders.IsCovered(ctx, c.required)
}

// isBriefHandoff reports whether this peer holds a new DAG only because its required holders
// have just refused it. They are then giving up their own excess replicas, which takes a moment.
func (r *Reclaimer) isBriefHandoff(ctx context.Context, k cid.Cid) bool {
	if !r.holders.IsDeclined(k) {
		return false
	}
	pins, w, err := r.holders.Read(ctx, r.holders.View(), k)
	return err == nil && !w.Required && slices.ContainsFunc(pins, func(p pinset.Pin) bool { return time.Since(p.Created).Abs() < refusalSettles })
}

// confirmedNow asks the holders, and returns the copies that enough of them confirm.
func (r *Reclaimer) confirmedNow(ctx context.Context, copies []Candidate) []Candidate {
	required := map[cid.Cid][]holders.Requirement{}
	for _, c := range copies {
		required[c.cid] = c.required
	}
	confirmed := r.holders.ConfirmedNow(ctx, required)
	return slices.DeleteFunc(slices.Clone(copies), func(c Candidate) bool { return !confirmed[c.cid] })
}

// reclaimExcess unpins excess replicas, and returns their total size. This peer first stops confirming
// them, and reports the assigned ones as refused. Only then does it ask the holders again.
func (r *Reclaimer) reclaimExcess(ctx context.Context, copies []Candidate) (freed uint64) {
	for part := range slices.Chunk(copies, holders.MaxBatch) {
		isAssigned := map[cid.Cid]bool{}
		for _, c := range part {
			isAssigned[c.cid] = c.Assigned.Depth > ledger.Nothing
		}
		leases, err := r.scheduler.Withdraw(ctx, isAssigned)
		if err != nil {
			r.cfg.Log.Debug("cannot give up extra copies", "err", err)
			continue
		}

		part = slices.DeleteFunc(slices.Clone(part), func(c Candidate) bool { return leases[c.cid] == nil })
		for _, c := range r.confirmedNow(ctx, r.awaitRefusals(ctx, part)) {
			if r.unpinExcess(ctx, leases[c.cid], &c) {
				freed += c.bytes
			}
		}

		for _, l := range leases {
			l.ReleaseForCheck() // the worker finds out whether the copy is still there
		}
	}
	return freed
}

// awaitRefusals waits until this peer's own status report no longer claims the given copies. It
// returns those for which that has happened in time.
func (r *Reclaimer) awaitRefusals(ctx context.Context, copies []Candidate) []Candidate {
	ctx, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	isClaimed := func(c Candidate) bool {
		return c.Assigned.Depth > ledger.Nothing && r.holders.IsClaimed(context.WithoutCancel(ctx), c.Pins)
	}
	for slices.ContainsFunc(copies, isClaimed) && wait.Sleep(ctx, 50*time.Millisecond) == nil {
	}
	return slices.DeleteFunc(copies, isClaimed)
}

// unpinExcess unpins a copy, and reports whether it is gone.
func (r *Reclaimer) unpinExcess(ctx context.Context, l *scheduler.Lease, c *Candidate) bool {
	out, err := r.reconciler.Reconcile(ctx, l, reconciler.Confirmed(c.Excess))
	// A copy that is still assigned to this peer needs an entry again, so that it comes back. With its size in
	// Expected, the fetch waits until there is room for all of it.
	if next := c.Assigned.Plan(time.Now(), out.Entry, len(c.Pins)); err == nil && !out.Entry.Exists() && next != out.Entry {
		next.Expected = max(next.Expected, c.bytes)
		err = l.Write(ctx, next)
	}
	if err != nil {
		r.cfg.Log.Debug("cannot give up an extra copy", "cid", c.cid, "err", err)
	}
	return err == nil && out.Entry.Actual == ledger.Nothing
}
