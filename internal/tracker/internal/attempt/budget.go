package attempt

import (
	"context"
	"slices"
	"sync"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/pinset"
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

// SmallPartial is how many bytes a fetch can receive before they are recorded in the
// ledger. For all running fetches together, this is less than reportLag.
const SmallPartial = 8 << 20

// budget keeps an attempt within the disk quota. It records in the ledger how much the attempt can have
// stored, so that this counts after a crash.
type budget struct {
	account  *account.Account
	lease    *scheduler.Lease
	watchdog *watchdog
	measured uint64 // the size in the pinset, or 0
	isPart   bool

	// reserve sets these two.
	perBlock  bool // the node asks for space before it stores each block
	needsSize bool // the node reports the DAG's size once it has the root block

	mu       sync.Mutex // also orders the writes to the ledger
	allowed  uint64     // number of bytes that the fetch may store; only used with perBlock
	declared uint64     // size of the DAG in bytes according to its root block, 0 if unknown
	denied   uint64     // number of bytes for which allowBlock has last found no space
}

func newBudget(a *account.Account, l *scheduler.Lease, r Request, w *watchdog) *budget {
	return &budget{
		account: a, lease: l, watchdog: w,
		measured: r.Assigned.Size, isPart: slices.ContainsFunc(r.Pins, pinset.Pin.IsPart), allowed: l.Entry().MaxPartial,
	}
}

// reserve reserves the space for the fetch, and returns false if it does not fit. What the entry expects
// beyond the measured size is reserved as data arrives.
func (b *budget) reserve() bool {
	e := b.lease.Entry()
	atOnce := e.Need()
	if e.Growth == 0 {
		atOnce = min(atOnce, b.measured)
	}
	left, ok := b.account.Reserve(&b.lease.Space, e.UsedBytes(), atOnce)
	if ok && e.Need() > atOnce {
		ok = b.account.Declare(&b.lease.Space, e.Need())
	}

	b.perBlock = b.isNearQuota(left) || e.Growth > 0
	b.needsSize = e.Expected == 0 && left < unknownSizeSpace
	return ok
}

// isNearQuota reports whether the free bytes of the quota would be too few for fetching without a
// check of each block, if all running fetches got the data that their DAGs declare.
func (b *budget) isNearQuota(left uint64) bool { return left < reportLag+b.account.Declared() }

// spaceAtRefusal returns the space in which data of the given size has found no room.
func (b *budget) spaceAtRefusal(e ledger.Entry, size uint64) quota.Space {
	space := b.account.Space(&b.lease.Space, e.UsedBytes())
	crowded := space
	crowded.Used += b.account.Awaited(&b.lease.Space)
	if space.Over(size) || !crowded.Over(size) {
		return space
	}

	b.lease.Slot().Crowded()
	return crowded
}

// recordExpected records the whole size at once, if it is known and no block will be asked for.
func (b *budget) recordExpected(ctx context.Context) error {
	e := b.lease.Entry()
	if size := min(e.Expected, b.measured); !b.perBlock && size >= SmallPartial {
		return b.record(ctx, max(e.UsedBytes(), size))
	}
	return nil
}

// record writes to the ledger that the fetch can leave this many bytes on the node.
func (b *budget) record(ctx context.Context, bytes uint64) error {
	e := b.lease.Entry()
	e.MaxPartial = max(e.MaxPartial, bytes)
	return b.lease.Write(ctx, e)
}

// limit makes the node ask before it stores data, as far as that is needed.
func (b *budget) limit(ctx context.Context, opts *pinset.PinOptions) {
	if b.perBlock {
		opts.Reserve = func(most uint64) bool { return b.allowBlock(ctx, most) }
	}
	if b.needsSize {
		opts.Announced = b.allowSize
	}
}

// allowBlock reports whether the disk quota allows the fetch to store its next block. size
// is the total size of the fetched blocks, including this one, in bytes.
func (b *budget) allowBlock(ctx context.Context, size uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.account.Extend(&b.lease.Space, size) {
		b.denied = size
		return false
	}

	first := b.allowed == 0
	b.allowed = max(b.allowed, size)
	if size <= b.lease.Entry().MaxPartial {
		return true
	}
	// Record no more than the first block of a part. That block can come from an index part, although nobody
	// has the part's data.
	if first && b.isPart {
		return b.record(ctx, size) == nil
	}

	// Record up to 8 MiB more in the ledger, so that not every block needs a write.
	return b.record(ctx, min(size+SmallPartial, max(size, b.account.Size(&b.lease.Space)))) == nil
}

// allowSize checks the disk quota after the root block has arrived. bytes is the size
// that the DAG declares, or 0. It returns false if the fetch must stop.
func (b *budget) allowSize(bytes uint64) bool {
	if bytes == 0 {
		return true
	}
	b.mu.Lock()
	b.declared = bytes
	b.mu.Unlock()

	if !b.account.Declare(&b.lease.Space, bytes) {
		return false
	}
	if !b.perBlock && b.isNearQuota(b.account.Left()) {
		b.watchdog.stop(errNearQuota)
	}
	return true
}

// noteStored counts the bytes that the node has stored so far, and stops the fetch if they are too many.
func (b *budget) noteStored(ctx context.Context, bytes uint64) {
	if b.watchdog.isRunning() {
		reserved := b.account.Size(&b.lease.Space)
		left, over := b.account.Received(&b.lease.Space, bytes)
		grows := b.account.Size(&b.lease.Space) > reserved
		switch {
		case over:
			b.watchdog.stop(errOverQuota)
		case grows && !b.perBlock && left < reportLag: // the DAG is larger than the space that was reserved for it
			b.watchdog.stop(errNearQuota)
		}

		if b.account.MayBeBelowReserve() {
			b.lease.Slot().DiskMayBeLow()
		}
	}

	if b.perBlock || bytes < SmallPartial {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if bytes > b.lease.Entry().MaxPartial {
		_ = b.record(ctx, bytes+reportLag/8) // the account has recorded the error
	}
}

func (b *budget) deniedBytes() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.denied
}

func (b *budget) sizes() (allowed, declared uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.allowed, b.declared
}
