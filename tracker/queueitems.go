package tracker

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/retention"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

type assignedItem struct {
	cid      cid.Cid // always a CIDv1
	assigned holders.Assignment
	pins     []pinset.Pin // pins of the CID in the pinset, by all owners
}

// queueItems records in the ledger what is assigned to this peer, and queues the items
// that need work. It also checks their sizes, because it has their entries at hand.
func (t *Tracker) queueItems(ctx context.Context, view *allocation.View, readAt time.Time, items []assignedItem, isNew bool) error {
	cids := make([]cid.Cid, len(items))
	for i, it := range items {
		cids[i] = it.cid
	}
	leases, err := t.scheduler.TryAcquire(ctx, cids...)
	if err != nil {
		return err
	}

	plans := make([]scheduler.Plan, 0, len(items))
	for i, it := range items {
		l := leases[i]
		read := scheduler.Reading{Pins: it.pins, Assigned: it.assigned, View: view, At: readAt}
		if l == nil {
			t.scheduler.NoteChange(it.cid, read)
			t.checkSizes(ctx, []cid.Cid{it.cid})
			continue
		}
		t.checkSize(ctx, it.cid, l.Entry())

		e := planned(time.Now(), l.Entry(), it.assigned, len(it.pins))
		t.notePins(&e, view, it.pins)
		plans = append(plans, scheduler.Plan{Update: scheduler.Update{Lease: l, Entry: e}, Reading: read})
	}
	return t.scheduler.Enqueue(ctx, plans, isNew)
}

func planned(now time.Time, e ledger.Entry, w holders.Assignment, pinCount int) ledger.Entry {
	if !e.Exists() {
		if w.Extent == ledger.Nothing && w.Temporary == ledger.Nothing {
			return e
		}
		e = ledger.Entry{Name: w.Name, V0: w.V0, Expected: w.Size, Claimed: w.Size, Partial: e.Partial, Garbage: e.HasGarbage()}
		e.SetState(pinset.StatusQueued, now)
	}

	recordAssignment(&e, w, pinCount)
	if pinCount == 0 {
		e.Apply(retention.LastPinGone{})
	}
	if e.State == pinset.StatusPinned && e.Held() < e.Assigned { // a direct pin has become recursive
		e.SetState(pinset.StatusQueued, now)
	}
	if e.Unpinning() && e.Held() == ledger.Nothing && e.Assigned > ledger.Nothing { // the item is assigned again after a cancelled fetch
		e.SetState(pinset.StatusQueued, now)
	}
	return e
}
