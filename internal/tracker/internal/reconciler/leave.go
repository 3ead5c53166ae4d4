package reconciler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/tracker/internal/trash"
	"github.com/pinfold/pinfold/pinset"
)

// Departure decides about the copies of a peer that leaves the cluster.
type Departure struct {
	rc       *Reconciler
	byChoice atomic.Bool // see ConsentToLeave
}

// NewDeparture returns a Departure.
func NewDeparture(rc *Reconciler) *Departure { return &Departure{rc: rc} }

// PreviewLeave returns what would happen to the copies on this peer if the peer left the
// cluster now.
// See the tracker's method of this name.
func (d *Departure) PreviewLeave(ctx context.Context) (pinset.LeaveResult, error) {
	w := pinset.LeaveResult{Examples: []string{}}
	how := askHolders
	if !d.rc.holders.IsMember() {
		how = trustReports
	}

	err := d.visitForLeave(ctx, how, true, &w, func(it ledger.Replica, why deletion.Verdict) error {
		return d.addToLeaveResult(ctx, it, why.Allowed(), &w)
	})
	if err != nil {
		return w, pinset.Wrap(pinset.KindOf(err), err, "list the pins of this cluster")
	}
	if names := d.rc.holders.AwaitedGuests(); len(names) > 0 && w.Needed.Copies > 0 {
		w.Guests = names
	}
	if err := d.rc.node.Ping(ctx); err != nil {
		w.NodeError = pinset.Message(err)
	}
	return w, nil
}

// Leave unpins this peer's copies that the cluster no longer needs, for example because
// enough other members hold them.
// See the tracker's method of this name.
func (d *Departure) Leave(ctx context.Context, evicted bool) (w pinset.LeaveResult, err error) {
	d.rc.scheduler.AwaitLatePins(ctx)
	if err = errors.Join(d.rc.account.Count(ctx), d.rc.node.CheckIdentity(ctx)); err == nil {
		err = d.rc.node.IdentityError()
	}

	how := storedAnswers
	if evicted {
		how = trustReports
	}
	if err == nil {
		err = d.visitForLeave(ctx, how, d.byChoice.Load(), &w, func(it ledger.Replica, why deletion.Verdict) error { return d.leaveCopy(ctx, it, why, &w) })
	}

	err = errors.Join(err, d.rc.account.Flush(context.WithoutCancel(ctx)))
	return w, pinset.Wrap(pinset.KindOf(err), err, "unpin the copies of the cluster that this computer has left")
}

// ConsentToLeave records whether the person at this computer has decided to leave.
// See the tracker's method of this name.
func (d *Departure) ConsentToLeave(given bool) { d.byChoice.Store(given) }

func (d *Departure) leaveCopy(ctx context.Context, it ledger.Replica, why deletion.Verdict, w *pinset.LeaveResult) error {
	goes := why.Allowed()
	err := d.addToLeaveResult(ctx, it, goes, w)
	if err != nil || !goes && it.Entry.Actual > ledger.Nothing {
		return err
	}

	l, err := d.rc.scheduler.Acquire(ctx, it.CID)
	if err != nil {
		return err
	}
	defer l.Release(scheduler.Outcome{}) // no worker runs any more

	g := &inspection{rc: d.rc, lease: l, facts: facts{cid: it.CID, entry: it.Entry, prefix: d.rc.prefix, keepsUnpinned: d.rc.node.KeepsUnpinned()}}
	g.assigned.V0 = it.Entry.V0
	for range rounds { // a copy can have a plain pin and two wrappers
		if err := g.inspectNode(ctx); err != nil {
			return err
		}
		g.node = cmp.Or(g.node, g.incomplete)
		if !g.isOurs(g.node) {
			break
		}

		if !goes { // the fetch was cancelled, or its ledger update was lost in a crash, or blocks are missing
			w.Need(g.pinnedCID().String(), it.Entry.Expected)
			g.entry.Actual = g.node.depth
			return l.WriteBuffered(ctx, g.entry)
		}
		isKept, err := isKeptForFormerCluster(d.rc.sharers(ctx, it.CID, g.entry.Wrapped))
		if err != nil {
			return err
		}
		if isKept {
			break
		}
		if err := d.rc.node.Unpin(ctx, it.CID, g.entry, g.node.depth.Mode(), why); err != nil {
			return err
		}
	}
	return l.WriteBuffered(ctx, garbageEntry(time.Now(), &g.facts))
}

// addToLeaveResult counts a copy in the LeaveResult. goes is true if this peer can
// unpin the copy.
func (d *Departure) addToLeaveResult(ctx context.Context, it ledger.Replica, goes bool, w *pinset.LeaveResult) error {
	e := it.Entry
	if e.Beside || e.External > ledger.Nothing {
		w.Owned++
	}

	size := d.rc.account.AddedBy(it.CID, e.Size) // what versions share counts once
	switch {
	case e.Actual == ledger.Nothing: // the copy is external or was never fetched, or a crash has undone the record of its fetch
	case !goes:
		w.Need(e.PinnedCID(it.CID).String(), size)
	default:
		claimed, err := isKeptForFormerCluster(d.rc.sharers(ctx, it.CID, e.Wrapped))
		if err != nil {
			return err
		}
		if claimed {
			w.Claimed.Add(size)
		} else {
			w.Unpinned.Add(size)
		}
	}
	return nil
}

// isKeptForFormerCluster reports whether this peer keeps a copy for a cluster that it has
// left. The arguments are the results of sharers.
func isKeptForFormerCluster(others []ledger.Entry, err error) (bool, error) {
	return slices.ContainsFunc(others, func(o ledger.Entry) bool { return o.Desired > ledger.Nothing || o.Held() > ledger.Nothing }), err
}

// evidence is what a leaving peer relies on when it deletes a copy.
type evidence int

const (
	askHolders    evidence = iota // reports and confirmations, for which the peer asks now
	storedAnswers                 // reports and the confirmations that it has stored
	trustReports                  // only reports, because nobody answers an evicted peer
)

// visitForLeave calls visit for each ledger entry, and tells it whether this peer can unpin the
// copy. It adds the members that still have to confirm a copy to w.
func (d *Departure) visitForLeave(ctx context.Context, how evidence, consent bool, w *pinset.LeaveResult, visit func(it ledger.Replica, why deletion.Verdict) error) error {
	view := d.rc.holders.View().Without(d.rc.cfg.Self)
	for batch, err := range ledger.InBatches(d.rc.account.All(ctx), holders.MaxBatch) {
		if err != nil {
			return err
		}
		required := map[cid.Cid][]holders.Requirement{}
		for _, it := range batch {
			if required[it.CID], err = d.requiredForLeave(ctx, view, it); err != nil {
				return err
			}
		}

		got, err := d.rc.holders.CollectConfirmations(ctx, required, how == askHolders)
		if err != nil {
			return err
		}

		for _, it := range batch {
			list := required[it.CID]
			ownerDecides := how == trustReports && consent && d.rc.holders.WasCoveredLast(ctx, list)
			goes := d.rc.holders.IsCovered(ctx, list) && (ownerDecides || d.rc.holders.IsConfirmed(ctx, list, got[it.CID]))
			isHeld := it.Entry.Actual > ledger.Nothing
			isShort, whyNobody := shortageAmong(view, list, it.Entry.Size)
			if isHeld && isShort {
				w.Short.Add(d.rc.account.AddedBy(it.CID, it.Entry.Size))
			}
			if isHeld && !goes {
				d.addAwaited(ctx, list, got[it.CID], w)
				w.Shortage = cmp.Or(w.Shortage, whyNobody)
			}

			confirmed := d.rc.holders.CountConfirmed(ctx, view, pinsOf(list), list, got[it.CID])
			why, err := d.leaveVerdict(ctx, it, goes, confirmed, consent)
			if err == nil {
				err = visit(it, why)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// shortageAmong reports whether the other members are too few for the minimum of one of the pins. If none
// of them may hold that pin, it also returns the allocation's reason.
func shortageAmong(others *allocation.View, required []holders.Requirement, size uint64) (isShort bool, whyNobody pinset.Reason) {
	for _, r := range required {
		if !r.Pin.CID.Defined() { // the impossible requirement of requiredForLeave has no pin
			continue
		}
		placed := others.Allocate(allocation.ItemOf(r.Pin, size))
		if len(placed.Holders) == 0 {
			return true, placed.Shortage
		}
		isShort = isShort || placed.Short > 0
	}
	return isShort, pinset.NoReason
}

func pinsOf(required []holders.Requirement) (pins []pinset.Pin) {
	for _, r := range required {
		pins = append(pins, r.Pin)
	}
	return pins
}

// leaveVerdict decides about a copy of a leaving peer. confirmed is true if the other members have
// all that the pins of the CID need. The consent to leave does not cover unlisted copies.
func (d *Departure) leaveVerdict(ctx context.Context, it ledger.Replica, confirmed bool, holders int, consent bool) (deletion.Verdict, error) {
	pins, err := d.rc.holders.Pins(ctx, it.CID)
	if err != nil {
		return deletion.Verdict{}, err
	}

	e := &it.Entry
	now := time.Now()
	d.rc.trash.NotePins(e, d.rc.holders.View(), pins)
	f := e.Retention.Excess(now, d.rc.trash.Periods(), holders)
	if confirmed && trash.IsRemoved(e, pins) {
		f = e.Retention.Removal(now, d.rc.trash.Periods())
	}

	f.Consent = f.Consent || consent && !e.Retention.IsUnlisted()
	f.Confirmed = confirmed
	return deletion.Decide(f), nil
}

// requiredForLeave returns the copies that must exist before a leaving peer unpins a CID.
func (d *Departure) requiredForLeave(ctx context.Context, view *allocation.View, it ledger.Replica) ([]holders.Requirement, error) {
	impossible := []holders.Requirement{{Need: 1}}
	if it.Entry.Actual == ledger.Nothing && it.Entry.Name == "" {
		return nil, nil
	}
	if !d.rc.holders.HasPinset() {
		return impossible, nil // this peer may not have received all pins of the CID yet
	}

	pins, err := d.rc.holders.Pins(ctx, it.CID)
	if err != nil {
		return nil, err
	}

	required, possible, err := d.rc.holders.RequirementsToLeave(ctx, view, pins)
	if !possible {
		return impossible, err
	}
	return required, err
}

func (d *Departure) addAwaited(ctx context.Context, required []holders.Requirement, got holders.Confirmations, w *pinset.LeaveResult) {
	for _, r := range required {
		for _, id := range r.Among {
			if i, listed := slices.BinarySearch(w.WaitsFor, id); !listed && !d.rc.holders.Confirms(ctx, &r, id, got) {
				w.WaitsFor = slices.Insert(w.WaitsFor, i, id)
			}
		}
	}
}
