package tracker

import (
	"context"
	"slices"
	"time"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/queue"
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

// reserveSpace reserves the space for a fetch, and returns false if the item does not fit. measured
// is the size in the pinset, or 0. What the entry expects beyond that is reserved as data arrives.
func (t *Tracker) reserveSpace(r *run, e ledger.Entry, measured uint64) bool {
	atOnce := e.Need()
	if e.Growth == 0 {
		atOnce = min(atOnce, measured)
	}
	left, ok := t.account.Reserve(&r.reservation, e.UsedBytes(), atOnce)
	if ok && e.Need() > atOnce {
		ok = t.account.Declare(&r.reservation, e.Need())
	}

	r.askPerBlock, r.need, r.allowed = t.isNearQuota(left) || e.Growth > 0, 0, e.MaxPartial
	r.usedBefore, r.onlyNew = e.UsedBytes(), e.Growth > 0
	r.copied = false
	r.askSize = e.Expected == 0 && left < unknownSizeSpace
	return ok
}

// spaceAtRefusal returns the space in which an item of the given size has found no room. If only the
// declared sizes of other fetches are in its way, it gets another turn once these end or stand still.
func (t *Tracker) spaceAtRefusal(r *run, e ledger.Entry, size uint64) quota.Space {
	space := t.account.Space(&r.reservation, e.UsedBytes())
	crowded := space
	crowded.Used += t.account.Awaited(&r.reservation)
	if space.Over(size) || !crowded.Over(size) {
		return space
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.queue.WakeWaiting(queue.Space, 0, time.Now()) // the space was short, even if checkLimits does not see that
	return crowded
}

// giveBack turns the blocks of a DAG that has filled the quota, against what it has declared, into
// garbage. The DAG is fetched again only if there is more space than now.
func (t *Tracker) giveBack(e *ledger.Entry, s quota.Space) {
	e.Garbage = t.node.KeepsUnpinned() // other nodes collect by themselves when they are nearly full
	e.Expected = max(e.Expected, s.Lent-min(s.Lent, s.Used)+1)
}

// isNearQuota reports whether the free bytes of the quota would be too few for fetching without a
// check of each block, if all running fetches got the data that their DAGs declare.
func (t *Tracker) isNearQuota(left uint64) bool { return left < reportLag+t.account.Declared() }

// smallPartial is how many bytes a fetch can receive before they are recorded in the
// ledger. For all running fetches together, this is less than reportLag.
const smallPartial = 8 << 20

// maxPartial returns how many bytes a fetch can leave on the IPFS node after a crash.
func (r *run) maxPartial(e ledger.Entry, measured uint64) uint64 {
	if size := min(e.Expected, measured); !r.askPerBlock && size >= smallPartial {
		return max(e.UsedBytes(), size)
	}
	return e.MaxPartial
}

func (t *Tracker) limitFetch(ctx context.Context, r *run, g *inspection, opts *pinset.PinOptions) {
	if r.askPerBlock {
		opts.Reserve = func(most uint64) bool { return t.allowBlock(ctx, r, g, most) }
	}
	if r.askSize {
		opts.Announced = func(bytes uint64) bool { return t.sizeAnnounced(r, bytes) }
	}
}

// allowBlock reports whether the disk quota allows a fetch to store its next block. size
// is the total size of the fetched blocks, including this one, in bytes.
func (t *Tracker) allowBlock(ctx context.Context, r *run, g *inspection, size uint64) bool {
	r.asking.Lock()
	defer r.asking.Unlock()
	if !t.account.Extend(&r.reservation, size) {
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
	return t.recordMaxPartial(ctx, g, min(size+smallPartial, max(size, t.account.Size(&r.reservation)))) == nil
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

// sizeAnnounced checks the disk quota after the root block has arrived. bytes is the size
// that the DAG declares, or 0. It returns false if the fetch must stop.
func (t *Tracker) sizeAnnounced(r *run, bytes uint64) bool {
	if bytes == 0 {
		return true
	}
	r.need = bytes
	if !t.account.Declare(&r.reservation, bytes) {
		return false
	}

	if !r.askPerBlock && t.isNearQuota(t.account.Left()) {
		t.cancelFetch(r, errNearQuota)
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
		call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
		defer cancel()
		err := t.node.FindData(call, g.pinnedCID())
		if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
			return 0 // not even the root block arrived
		}
	}
	return r.allowed
}

// overLimit returns an error if a fetch that has received this many bytes must stop
// because of the disk quota.
func (t *Tracker) overLimit(r *run, bytes uint64) error {
	reserved := t.account.Size(&r.reservation)
	left, over := t.account.Received(&r.reservation, bytes)
	grows := t.account.Size(&r.reservation) > reserved
	switch {
	case over:
		return errOverQuota
	case grows && !r.askPerBlock && left < reportLag: // the DAG is larger than the space that was reserved for it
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

// Room returns how many bytes of the disk quota are neither used nor reserved.
func (t *Tracker) Room() uint64 { return t.account.Left() }
