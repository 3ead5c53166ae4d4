package tracker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// PreviewLeave returns what would happen to the copies on this peer if the peer left the
// cluster now.
func (t *Tracker) PreviewLeave(ctx context.Context) (pinset.LeaveResult, error) {
	w := pinset.LeaveResult{Examples: []string{}}
	view := t.deps.Views.View().Without(t.cfg.Self)
	for it, err := range t.ledger.All(ctx) {
		if err == nil {
			_, err = t.addToLeaveResult(ctx, view, it, &w)
		}
		if err != nil {
			return w, pinset.Wrap(pinset.KindOf(err), err, "list the pins of this cluster")
		}
	}
	if err := t.pingNode(ctx); err != nil {
		w.NodeError = err.Error()
	}
	return w, nil
}

// Leave unpins this peer's copies that the cluster no longer needs, for example because
// enough other members hold them. The other copies stay pinned on the IPFS node until the
// user unpins them. If this peer joins the cluster again, the cluster uses them again.
//
// Call Leave after this peer has left the cluster, and after Run has ended. After an
// error, the next call continues.
func (t *Tracker) Leave(ctx context.Context) (w pinset.LeaveResult, err error) {
	t.awaitLatePins(ctx)
	if err = t.checkIdentity(ctx); err == nil {
		err = t.wrongNode()
	}
	view := t.deps.Views.View().Without(t.cfg.Self)
	if err == nil {
		for it, failed := range t.ledger.All(ctx) {
			if err = failed; err == nil {
				err = t.leaveItem(ctx, view, it, &w)
			}
			if err != nil {
				break
			}
		}
	}
	err = errors.Join(err, t.ledger.Flush(context.WithoutCancel(ctx)))
	return w, pinset.Wrap(pinset.KindOf(err), err, "unpin the copies of the cluster that this peer has left")
}

// awaitLatePins waits until latePinWindow has passed since the last cancelled or failed pin
// request, or until ctx ends. During this time, the IPFS node may still create the pin.
func (t *Tracker) awaitLatePins(ctx context.Context) {
	var deadline int64
	t.mu.Lock()
	for j := range t.queue.All() {
		deadline = max(deadline, j.LatePinDeadline)
	}
	t.mu.Unlock()
	pause(ctx, min(time.Until(time.UnixMilli(deadline)), latePinWindow)) // limit the wait in case the clock was set back
}

func (t *Tracker) leaveItem(ctx context.Context, view *allocation.View, it item, w *pinset.LeaveResult) error {
	goes, err := t.addToLeaveResult(ctx, view, it, w)
	if err != nil || !goes && it.Entry.Placed > nothing {
		return err
	}
	f := facts{entry: it.Entry, keepsUnpinned: t.cfg.KeepsUnpinned}
	c := it.Entry.PinnedCID(it.CID)
	pin, err := t.deps.Node.PinOf(ctx, c)
	if err == nil {
		f.node = nodePin{ledger.ExtentOf(pin.Mode), pin.Name}
	} else if pinset.KindOf(err) != pinset.KindNotFound {
		return err
	}
	to := leftover(time.Now(), &f)
	if t.prefix.Matches(pin.Name) && pin.Name == it.Entry.Name {
		claimed, err := isKeptForFormerCluster(t.ledger.Others(ctx, it.CID))
		switch {
		case err != nil:
			return err
		case !goes: // the fetch was cancelled, or its ledger update was lost in a crash, or blocks are missing
			w.Need(c.String(), it.Entry.Expected)
			to = it.Entry
			to.Placed = f.node.extent
		case !claimed:
			if err := t.deps.Node.Unpin(ctx, c, pin.Mode); err != nil {
				return err
			}
			f.node = nodePin{}
			to = leftover(time.Now(), &f)
		}
	}
	return t.ledger.Note(ctx, change{CID: it.CID, Old: it.Entry, New: to})
}

// addToLeaveResult counts a copy in the LeaveResult. It returns true if this peer can
// unpin the copy.
func (t *Tracker) addToLeaveResult(ctx context.Context, view *allocation.View, it item, w *pinset.LeaveResult) (goes bool, err error) {
	e := it.Entry
	if goes, err = t.isRemovable(ctx, view, it); err != nil {
		return false, err
	}
	switch {
	case e.Placed == nothing && e.External > nothing:
		w.Owned++
	case e.Placed == nothing: // the copy was never fetched, or a crash has undone the record of its fetch
	case !goes:
		w.Need(e.PinnedCID(it.CID).String(), e.Size)
	default:
		claimed, err := isKeptForFormerCluster(t.ledger.Others(ctx, it.CID))
		if err != nil {
			return false, err
		}
		if claimed {
			w.Claimed.Add(e.Size)
		} else {
			w.Unpinned.Add(e.Size)
		}
	}
	return goes, nil
}

// isKeptForFormerCluster reports whether this peer keeps a copy for a cluster that it has
// left. The arguments are the results of Ledger.Others.
func isKeptForFormerCluster(others []entry, err error) (bool, error) {
	return slices.ContainsFunc(others, func(o entry) bool { return o.Assigned > nothing || o.Held() > nothing }), err
}

func (t *Tracker) isRemovable(ctx context.Context, view *allocation.View, it item) (bool, error) {
	if it.Entry.Placed == nothing && it.Entry.Name == "" {
		return true, nil
	}
	if !t.hasPinset() {
		return false, nil // this peer may not have received all pins of the item yet
	}
	pins, err := t.deps.State.PinsOf(ctx, it.CID)
	if err != nil {
		return false, err
	}
	return t.isCovered(ctx, view, &facts{entry: it.Entry}, pins)
}
