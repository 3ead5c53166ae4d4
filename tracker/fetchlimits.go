package tracker

import (
	"context"

	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

// reserveImport counts imported data towards the disk quota. It returns false if the data
// does not fit.
func (t *Tracker) reserveImport(ctx context.Context, c *quota.Reservation, e ledger.Entry, bytes uint64) bool {
	if t.account.AwaitCount(ctx) != nil {
		return false
	}

	if t.account.OverheadMatters(bytes) && t.account.RefreshDisk(ctx) == nil {
		t.account.NoteStored(c, bytes)
	}
	_, ok := t.account.Reserve(c, e.UsedBytes(), bytes)
	if !ok && t.account.RefreshDisk(ctx) == nil { // the data can share blocks with other items, so find out how much space is really used
		t.account.NoteStored(c, bytes)
		_, ok = t.account.Reserve(c, e.UsedBytes(), bytes)
	}
	return ok || t.makeRoomForImport(ctx, c, e, bytes)
}

// makeRoomForImport frees space for imported data, and reserves it. It counts garbage as gone,
// because the node has the data already, and cannot collect garbage until the import has ended.
func (t *Tracker) makeRoomForImport(ctx context.Context, c *quota.Reservation, e ledger.Entry, bytes uint64) bool {
	var revived uint64 // the item's own garbage, which no collection will free
	if e.HasGarbage() {
		revived = min(e.Partial, t.account.Collectable())
	}
	counted := e.UsedBytes() - revived
	if !t.makeRoom(ctx, bytes-min(bytes, counted), t.account.LeftAfterCollection, importRoomWait) {
		return false
	}

	defer t.requestCollection()
	garbage := t.account.Collectable()
	_, ok := t.account.ReserveAhead(c, e.UsedBytes(), bytes, garbage-min(garbage, revived))
	return ok
}
