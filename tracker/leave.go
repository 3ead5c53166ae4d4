package tracker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/tracker/internal/trash"
)

// PreviewLeave returns what would happen to the copies on this peer if the peer left the
// cluster now. It asks the other holders to confirm their copies, and stores the answers for
// Leave.
func (t *Tracker) PreviewLeave(ctx context.Context) (pinset.LeaveResult, error) {
	w := pinset.LeaveResult{Examples: []string{}}
	how := askHolders
	if !t.holders.IsMember() {
		how = trustReports
	}

	err := t.visitForLeave(ctx, how, true, &w, func(it ledger.Item, why deletion.Verdict) error {
		return t.addToLeaveResult(ctx, it, why.Allowed(), &w)
	})
	if err != nil {
		return w, pinset.Wrap(pinset.KindOf(err), err, "list the pins of this cluster")
	}
	if names := t.holders.AwaitedGuests(); len(names) > 0 && w.Needed.Copies > 0 {
		w.Guests = names
	}
	if err := t.node.Ping(ctx); err != nil {
		w.NodeError = pinset.Message(err)
	}
	return w, nil
}

// Leave unpins this peer's copies that the cluster no longer needs, for example because
// enough other members hold them. The other copies stay pinned on the IPFS node until the
// user unpins them. If this peer joins the cluster again, the cluster uses them again.
//
// Call Leave after this peer has left the cluster, and after Run has ended. After an
// error, the next call continues. By then, nobody can be asked any more, so Leave relies on the
// confirmations that PreviewLeave has stored. If this peer was evicted before it left, it could
// not ask. The status reports then decide alone, but only after ConsentToLeave.
func (t *Tracker) Leave(ctx context.Context, evicted bool) (w pinset.LeaveResult, err error) {
	t.scheduler.AwaitLatePins(ctx)
	if err = errors.Join(t.account.Count(ctx), t.node.CheckIdentity(ctx)); err == nil {
		err = t.node.IdentityError()
	}

	how := storedAnswers
	if evicted {
		how = trustReports
	}
	if err == nil {
		err = t.visitForLeave(ctx, how, t.leavesByChoice.Load(), &w, func(it ledger.Item, why deletion.Verdict) error { return t.leaveItem(ctx, it, why, &w) })
	}

	err = errors.Join(err, t.account.Flush(context.WithoutCancel(ctx)))
	return w, pinset.Wrap(pinset.KindOf(err), err, "unpin the copies of the cluster that this peer has left")
}

// ConsentToLeave records whether the person at this computer has decided to leave. Only then does
// Leave delete the trash before its time is over.
func (t *Tracker) ConsentToLeave(given bool) { t.leavesByChoice.Store(given) }

func (t *Tracker) leaveItem(ctx context.Context, it ledger.Item, why deletion.Verdict, w *pinset.LeaveResult) error {
	goes := why.Allowed()
	err := t.addToLeaveResult(ctx, it, goes, w)
	if err != nil || !goes && it.Entry.Placed > ledger.Nothing {
		return err
	}

	l, err := t.scheduler.Acquire(ctx, it.CID)
	if err != nil {
		return err
	}
	defer l.Release(scheduler.Outcome{}) // no worker runs any more

	f := facts{entry: it.Entry, keepsUnpinned: t.node.KeepsUnpinned()}
	c := it.Entry.PinnedCID(it.CID)
	pin, err := t.node.FindPin(ctx, it.CID, it.Entry)
	if err == nil {
		f.node = nodePin{ledger.ExtentOf(pin.Mode), pin.Name}
	} else if pinset.KindOf(err) != pinset.KindNotFound {
		return err
	}

	to := garbageEntry(time.Now(), &f)
	if t.prefix.Matches(pin.Name) && pin.Name == it.Entry.Name {
		claimed, err := isKeptForFormerCluster(t.account.Others(ctx, it.CID))
		switch {
		case err != nil:
			return err
		case !goes: // the fetch was cancelled, or its ledger update was lost in a crash, or blocks are missing
			w.Need(c.String(), it.Entry.Expected)
			to = it.Entry
			to.Placed = f.node.extent
		case !claimed:
			if err := t.node.Unpin(ctx, it.CID, it.Entry, pin.Mode, why); err != nil {
				return err
			}
			if it.Entry.Wrapped && pin.Mode == pinset.Recursive {
				_ = t.node.Unpin(ctx, it.CID, it.Entry, pinset.Direct, why) // this wrapper exists only if the pin was once direct
			}
			f.node = nodePin{}
			to = garbageEntry(time.Now(), &f)
		}
	}
	return l.WriteBuffered(ctx, to)
}

// addToLeaveResult counts a copy in the LeaveResult. goes is true if this peer can
// unpin the copy.
func (t *Tracker) addToLeaveResult(ctx context.Context, it ledger.Item, goes bool, w *pinset.LeaveResult) error {
	e := it.Entry
	switch {
	case e.Placed == ledger.Nothing && e.External > ledger.Nothing:
		w.Owned++
	case e.Placed == ledger.Nothing: // the copy was never fetched, or a crash has undone the record of its fetch
	case !goes:
		w.Need(e.PinnedCID(it.CID).String(), e.Size)
	default:
		claimed, err := isKeptForFormerCluster(t.account.Others(ctx, it.CID))
		if err != nil {
			return err
		}
		if claimed {
			w.Claimed.Add(e.Size)
		} else {
			w.Unpinned.Add(e.Size)
		}
	}
	return nil
}

// isKeptForFormerCluster reports whether this peer keeps a copy for a cluster that it has
// left. The arguments are the results of Ledger.Others.
func isKeptForFormerCluster(others []ledger.Entry, err error) (bool, error) {
	return slices.ContainsFunc(others, func(o ledger.Entry) bool { return o.Assigned > ledger.Nothing || o.Held() > ledger.Nothing }), err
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
func (t *Tracker) visitForLeave(ctx context.Context, how evidence, consent bool, w *pinset.LeaveResult, visit func(it ledger.Item, why deletion.Verdict) error) error {
	view := t.holders.View().Without(t.cfg.Self)
	for batch, err := range ledger.InBatches(t.account.All(ctx), holders.MaxBatch) {
		if err != nil {
			return err
		}
		required := map[cid.Cid][]holders.Requirement{}
		for _, it := range batch {
			if required[it.CID], err = t.requiredForLeave(ctx, view, it); err != nil {
				return err
			}
		}

		got, err := t.holders.CollectConfirmations(ctx, required, how == askHolders)
		if err != nil {
			return err
		}

		for _, it := range batch {
			list := required[it.CID]
			ownerDecides := how == trustReports && consent
			goes := t.holders.IsCovered(ctx, list) && (ownerDecides || t.holders.IsConfirmed(ctx, list, got[it.CID]))
			if !goes && it.Entry.Placed > ledger.Nothing {
				t.addAwaited(ctx, list, got[it.CID], w)
			}

			confirmed := t.holders.CountConfirmed(ctx, view, pinsOf(list), list, got[it.CID])
			why, err := t.leaveVerdict(ctx, it, goes, confirmed, consent)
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

func pinsOf(required []holders.Requirement) (pins []pinset.Pin) {
	for _, r := range required {
		pins = append(pins, r.Pin)
	}
	return pins
}

// leaveVerdict decides about a copy of a leaving peer. confirmed is true if the other members have
// all that the pins of the item need. The consent to leave does not cover unlisted copies.
func (t *Tracker) leaveVerdict(ctx context.Context, it ledger.Item, confirmed bool, holders int, consent bool) (deletion.Verdict, error) {
	pins, err := t.holders.Pins(ctx, it.CID)
	if err != nil {
		return deletion.Verdict{}, err
	}

	e, now := &it.Entry, time.Now()
	t.trash.NotePins(e, t.holders.View(), pins)
	f := e.Retention.Excess(now, t.trash.Periods(), holders)
	if confirmed && trash.IsRemoved(e, pins) {
		f = e.Retention.Removal(now, t.trash.Periods())
	}

	f.Consent = f.Consent || consent && !e.Retention.IsUnlisted()
	f.Confirmed = confirmed
	return deletion.Decide(f), nil
}

// requiredForLeave returns the copies that must exist before a leaving peer unpins an item.
func (t *Tracker) requiredForLeave(ctx context.Context, view *allocation.View, it ledger.Item) ([]holders.Requirement, error) {
	impossible := []holders.Requirement{{Need: 1}}
	if it.Entry.Placed == ledger.Nothing && it.Entry.Name == "" {
		return nil, nil
	}
	if !t.holders.HasPinset() {
		return impossible, nil // this peer may not have received all pins of the item yet
	}

	pins, err := t.holders.Pins(ctx, it.CID)
	if err != nil {
		return nil, err
	}

	required, possible, err := t.holders.RequirementsToLeave(ctx, view, pins)
	if !possible {
		return impossible, err
	}
	return required, err
}

func (t *Tracker) addAwaited(ctx context.Context, required []holders.Requirement, got holders.Confirmations, w *pinset.LeaveResult) {
	for _, r := range required {
		for _, id := range r.Among {
			if i, listed := slices.BinarySearch(w.WaitsFor, id); !listed && !t.holders.Confirms(ctx, &r, id, got) {
				w.WaitsFor = slices.Insert(w.WaitsFor, i, id)
			}
		}
	}
}
