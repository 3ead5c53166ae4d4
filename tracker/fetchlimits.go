package tracker

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

// IPFS nodes report the progress of a fetch with a delay, for example Kubo every 500 ms.
// So when little of the quota is left, the tracker controls a fetch more closely.
const (
	// If less than unknownSizeSpace of the disk quota is free, a fetch of unknown size must
	// first learn the size of the DAG.
	unknownSizeSpace = 64 << 30
	// If less than reportLag of the disk quota is free, the tracker checks the quota before
	// the node stores each block. Between two progress reports, a node downloads less than
	// this.
	reportLag = 1 << 30
)

// reserveImport counts imported data towards the disk quota. It returns false if the data
// does not fit.
func (t *Tracker) reserveImport(ctx context.Context, c *quota.Reservation, e entry, bytes uint64) bool {
	select {
	case <-t.counted:
	case <-ctx.Done():
		return false
	}

	if t.usage.OverheadMatters(bytes) && t.refreshDisk(ctx) == nil {
		t.usage.NoteStored(c, bytes)
	}
	_, ok := t.usage.Reserve(c, e.UsedBytes(), bytes)
	if !ok && t.refreshDisk(ctx) == nil { // the data can share blocks with other items, so find out how much space is really used
		t.usage.NoteStored(c, bytes)
		_, ok = t.usage.Reserve(c, e.UsedBytes(), bytes)
	}
	return ok || t.makeRoomForImport(ctx, c, e, bytes)
}

// makeRoomForImport frees space for imported data, and reserves it. It counts garbage as gone,
// because the node has the data already, and cannot collect garbage until the import has ended.
func (t *Tracker) makeRoomForImport(ctx context.Context, c *quota.Reservation, e entry, bytes uint64) bool {
	var revived uint64 // the item's own garbage, which no collection will free
	if e.HasGarbage() {
		revived = min(e.Partial, t.collectable())
	}
	counted := e.UsedBytes() - revived
	if !t.makeRoom(ctx, bytes-min(bytes, counted), t.leftAfterCollection, importRoomWait) {
		return false
	}

	defer t.requestCollection()
	garbage := t.collectable()
	_, ok := t.usage.ReserveAhead(c, e.UsedBytes(), bytes, garbage-min(garbage, revived))
	return ok
}

func (t *Tracker) reserveSpace(r *run, e entry) bool {
	left, ok := t.usage.Reserve(&r.reservation, e.UsedBytes(), e.Need())
	r.askPerBlock, r.need, r.allowed = left < reportLag || e.Growth > 0, 0, e.MaxPartial
	r.usedBefore, r.onlyNew = e.UsedBytes(), e.Growth > 0
	r.copied = false
	r.askSize = e.Expected == 0 && left < unknownSizeSpace
	return ok
}

// smallPartial is how many bytes a fetch can receive before they are recorded in the
// ledger. For all running fetches together, this is less than reportLag.
const smallPartial = 8 << 20

// maxPartial returns how many bytes a fetch can leave on the IPFS node after a crash.
func (r *run) maxPartial(e entry) uint64 {
	if !r.askPerBlock && e.Expected >= smallPartial {
		return max(e.UsedBytes(), e.Expected)
	}
	return e.MaxPartial
}

func (t *Tracker) limitFetch(ctx context.Context, r *run, g *inspection, opts *pinset.PinOptions) {
	if r.askPerBlock {
		opts.Reserve = func(most uint64) bool { return t.allowBlock(ctx, r, g, most) }
	}
	if r.askSize {
		opts.Announced = func(bytes uint64) bool { return t.sizeAnnounced(ctx, r, g, bytes) }
	}
}

// allowBlock reports whether the disk quota allows a fetch to store its next block. size
// is the total size of the fetched blocks, including this one, in bytes.
func (t *Tracker) allowBlock(ctx context.Context, r *run, g *inspection, size uint64) bool {
	r.asking.Lock()
	defer r.asking.Unlock()
	if !t.usage.Extend(&r.reservation, size) {
		return false
	}

	first := r.allowed == 0
	r.allowed = max(r.allowed, size)
	if size <= g.stored.MaxPartial {
		return true
	}
	if first && slices.ContainsFunc(g.pins, pinset.Pin.IsPart) { // its block can come from the index, although nobody has its data
		return t.recordMaxPartial(ctx, g, size) == nil
	}

	// Record up to 8 MiB more in the ledger, so that not every block needs a write.
	return t.recordMaxPartial(ctx, g, min(size+smallPartial, max(size, t.usage.Size(&r.reservation)))) == nil
}

func (t *Tracker) recordMaxPartial(ctx context.Context, g *inspection, bytes uint64) error {
	to := g.stored
	to.MaxPartial = max(to.MaxPartial, bytes)
	return t.write(ctx, g, to)
}

// recordReceived records how much data a fetch has received, so that it counts towards
// the disk quota even after a crash.
func (t *Tracker) recordReceived(ctx context.Context, r *run, g *inspection, bytes uint64) {
	if r.askPerBlock {
		return
	}
	r.asking.Lock()
	defer r.asking.Unlock()
	if bytes >= smallPartial && bytes > g.stored.MaxPartial {
		_ = t.recordMaxPartial(ctx, g, bytes+reportLag/8) // t.write has already recorded the error
	}
}

// sizeAnnounced reserves disk space after the root block has arrived. bytes is the size
// of the DAG, or 0 if unknown. It returns false if the fetch must stop.
func (t *Tracker) sizeAnnounced(ctx context.Context, r *run, g *inspection, bytes uint64) bool {
	switch {
	case bytes > 0:
		r.need = bytes
		if !t.usage.Extend(&r.reservation, bytes) {
			return false
		}
		if !r.askPerBlock && bytes >= smallPartial && t.recordMaxPartial(ctx, g, bytes) != nil {
			return false
		}
		if !r.askPerBlock && t.usage.Left() < reportLag {
			t.cancelFetch(r, errNearQuota)
		}
	case r.askPerBlock:
		t.usage.ReserveAll(&r.reservation)
	}
	return true
}

// receivedBytes returns how many bytes a failed fetch has left on the node. This is an
// upper bound if the exact number is unknown.
func (t *Tracker) receivedBytes(ctx context.Context, r *run, g *inspection, err error) uint64 {
	got := t.progressOf(r).Bytes
	if r.onlyNew || r.copied { // a copy reports each block at once
		return max(got, r.usedBefore)
	}
	if r.allowed <= got || pinset.KindOf(err) == pinset.KindRefused && got > 0 {
		return got
	}
	if isPart := slices.ContainsFunc(g.pins, pinset.Pin.IsPart); (got == 0 || isPart) && ctx.Err() == nil { // the block of a part can come from the index
		call, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		err := t.findData(call, g.pinnedCID())
		if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
			return 0 // not even the root block arrived
		}
	}
	return r.allowed
}

// overLimit returns an error if a fetch that has received this many bytes must stop
// because of the disk quota.
func (t *Tracker) overLimit(r *run, bytes uint64) error {
	within := bytes <= t.usage.Size(&r.reservation)
	left, over := t.usage.Received(&r.reservation, bytes)
	switch {
	case over:
		return errOverQuota
	case !within && !r.askPerBlock && left < reportLag: // the DAG is larger than the space reserved for it
		return errNearQuota
	}
	return nil
}

func (t *Tracker) cancelFetch(r *run, why error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.cancel != nil {
		r.cancel(why)
	}
}
