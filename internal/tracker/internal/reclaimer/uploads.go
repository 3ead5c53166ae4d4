package reclaimer

import (
	"context"
	"io"

	"github.com/pinfold/pinfold/internal/system/inode"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/pinset"
)

// Upload is data that a user sends to the node through pinfold. If it is not pinned in
// the end, it counts towards the disk quota until the next garbage collection.
type Upload struct {
	r       *Reclaimer
	ctx     context.Context
	data    io.Reader
	read    uint64 // number of bytes read so far
	next    uint64 // after this number of bytes, Read asks the node for its disk usage again; 0 before the first Read
	left    uint64 // number of bytes of the quota that were free when the upload began
	fetches uint64 // space that running fetches had used or reserved when the upload began, in bytes

	unprepared error // result of prepare

	// The upload needs no space for blocks that the node already has. The quota therefore
	// counts how much the repository grows, and not how much the client sends.
	before uint64 // number of bytes that were uploaded before the node was first asked for its disk usage
	size   uint64 // size of the node's repository when the node was first asked, in bytes
	grown  uint64 // number of bytes by which the repository has grown since the upload began
}

// Minimum and maximum number of bytes to read before the node is asked for its disk usage
// again.
const (
	UploadStep    = 1 << 20
	MaxUploadStep = 64 << 20
)

// Upload returns a reader for data that a user sends to the node.
// See the tracker's method of this name.
func (r *Reclaimer) Upload(ctx context.Context, data io.Reader) *Upload {
	u := &Upload{r: r, ctx: ctx, data: data}
	u.unprepared = u.prepare()
	return u
}

// Read implements io.Reader.
func (u *Upload) Read(p []byte) (int, error) {
	var err error
	if u.next == 0 {
		err = u.start()
	} else if u.read >= u.next {
		err = u.checkSpace()
	}
	if err != nil {
		return 0, err
	}

	n, err := u.data.Read(p)
	u.read += uint64(n)
	u.r.account.NoteUpload(uint64(n))
	return n, err
}

// prepare waits until the used space is known, and makes room for the upload.
func (u *Upload) prepare() error {
	if err := u.r.account.AwaitCount(u.ctx); err != nil {
		return err
	}
	if u.r.account.Left() < MaxUploadStep {
		_ = u.r.account.RefreshDisk(u.ctx) // the real disk usage can be lower, because DAGs can share blocks
	}

	// Kubo cannot collect garbage during an upload, so make room before it
	room := u.r.roomForUpload()
	retryNeedsMore := room > u.r.roomStep() // an upload has just failed for lack of space, and this may be its retry
	timeout := uploadRoomWait
	if size := pinset.UploaderOf(u.ctx).Size; size > 0 && size <= u.r.account.Lent() {
		size = min(size+size/16, u.r.account.Now().Usable()) // blocks take more space than their data
		if size <= u.r.account.Left() && !retryNeedsMore {
			return nil
		}
		room = max(room, size)
		timeout = importRoomWait
	}
	u.r.reclaimUntil(u.ctx, room, u.r.account.Left, timeout)
	return nil
}

func (u *Upload) start() error {
	if u.unprepared != nil {
		return u.unprepared
	}
	if u.r.account.Lent() == 0 {
		return pinset.NothingLent()
	}

	left := u.r.account.Left()
	uploading := u.r.account.Uploading()
	u.left = left - min(left, uploading)
	held, fetches := u.r.account.Used()
	if held+fetches+uploading > u.r.account.Lent()+UploadStep { // check small uploads, too, because there can be many of them
		return u.refused()
	}

	u.r.account.RefreshDiskIfOld(u.ctx)
	if u.r.account.MayBeBelowReserve() {
		_ = u.r.account.RefreshDisk(u.ctx) // RefreshDisk has recorded the error
		if free, reserve, below := u.r.account.BelowReserve(); below {
			return u.belowReserve(free, reserve, u.r.account.Now().Inodes)
		}
	}

	u.fetches = fetches
	u.next = min(max(u.left/2, UploadStep), MaxUploadStep)
	if u.r.account.MayBeBelowReserve() {
		u.next = UploadStep
	}
	u.next = min(u.next, bytesFor(u.r.account.Now().Inodes))
	return nil
}

func (u *Upload) checkSpace() error {
	stat, err := u.r.node.RepoStat(u.ctx)
	if err != nil {
		return err
	}
	reserve := u.r.account.Now().Reserve
	lacksBytes := stat.Free > 0 && stat.Free < reserve // 0 means that the free space is not known
	if lacksBytes || stat.Inodes.Lack(1) {
		return u.belowReserve(stat.Free, reserve, stat.Inodes)
	}

	taken := stat.Used + stat.Overhead
	if u.size == 0 {
		u.before = u.read
		u.size = taken
	}

	u.grown = u.before + taken - min(taken, u.size)

	// The repository also grows by fetches and by other uploads. It is possible that each
	// upload alone fits into the quota, but not all of them together.
	used := min(u.read, u.grown)
	if used > u.left || u.grown > u.left+u.fetches {
		u.r.account.Demand.ForRetry(2 * u.read) // so that the next attempt gets further
		return u.refused()
	}

	u.next = u.read + min(max(u.left-used, UploadStep), MaxUploadStep, bytesFor(stat.Inodes))
	return nil
}

// bytesFor returns how many bytes an upload may read before the inodes are counted again. Even tiny files
// then take only half of the reserve.
func bytesFor(n inode.Inodes) uint64 {
	if n.Total == 0 {
		return MaxUploadStep
	}
	files := n.Free - min(n.Free, n.Reserve()/2)
	return max(min(files, MaxUploadStep), 1) * quota.TinyBlock
}

func (u *Upload) belowReserve(free, reserve uint64, inodes inode.Inodes) error {
	u.r.account.Demand.ForUpload(max(2*u.read, UploadStep)) // so that the next attempt gets further
	if inodes.Lack(1) {
		return pinset.NoSpace("%w: %s", account.ErrDiskReserve, inodes.Shortage()).WithHint(inode.Advice)
	}
	return pinset.NoSpace("%w: %s are free, but %s must stay free", account.ErrDiskReserve, pinset.FormatSize(free), pinset.FormatSize(reserve)).
		WithHint("free some disk space")
}

func (u *Upload) refused() error {
	return pinset.NoSpace("the data does not fit into the disk space lent to pinfold, of which %s were left", pinset.FormatSize(u.left)).
		WithHint("%s", u.r.RefusedAddHint())
}

// Used returns an upper bound of the bytes that the upload has added to the node.
func (u *Upload) Used() uint64 {
	if u.size == 0 {
		return u.read
	}
	return min(u.read, u.grown+MaxUploadStep)
}

// Done ends the upload. If the data was not pinned, it counts as used space until the
// next garbage collection.
func (u *Upload) Done(pinned bool) {
	bytes := u.Used()
	u.r.account.EndUpload(u.read)

	u.read = 0
	if !pinned {
		u.r.account.NoteUnpinned(bytes)
		u.r.account.Demand.UploadFailed()
	}
	if u.r.tookRequired.Swap(false) && !pinned { // those copies come back
		u.r.requestCollection()
		u.r.scheduler.RetryRefused(context.WithoutCancel(u.ctx))
	}
}

// roomForUpload returns how much space to free before an upload begins.
func (r *Reclaimer) roomForUpload() uint64 {
	return max(r.roomStep(), min(r.account.Demand.TakeRetry(), r.account.Now().Usable()))
}

// roomStep returns how much space to free at once for an upload of unknown size.
func (r *Reclaimer) roomStep() uint64 { return min(r.account.Lent()/10, 256<<20) }

// MakeMoreRoom deletes fresh trash and excess replicas for data that a user is adding, and for which the IPFS node
// has no space left.
// See the tracker's method of this name.
func (r *Reclaimer) MakeMoreRoom(ctx context.Context) {
	_ = r.account.RefreshDisk(ctx)                                                                      // RefreshDisk has recorded the error
	if space := r.account.AfterCollection(); space.Room() < r.roomStep() && !space.Over(r.roomStep()) { // the disk is full, and not the quota
		r.reclaimFreshFor(ctx, space.Room()+r.roomStep())
		return
	}
	r.reclaimUntil(ctx, min(r.account.Left()+r.roomStep(), r.account.Now().Usable()), r.account.Left, importRoomWait)
}

// ReserveImport counts imported data towards the disk quota. It returns false if the data
// does not fit.
func (r *Reclaimer) ReserveImport(ctx context.Context, c *quota.Reservation, e ledger.Entry, bytes uint64) bool {
	if r.account.AwaitCount(ctx) != nil {
		return false
	}

	if r.account.OverheadMatters(bytes) && r.account.RefreshDisk(ctx) == nil {
		r.account.NoteStored(c, bytes)
	}
	_, ok := r.account.Reserve(c, e.UsedBytes(), bytes)
	if !ok && r.account.RefreshDisk(ctx) == nil { // the data can share blocks with other DAGs, so find out how much space is really used
		r.account.NoteStored(c, bytes)
		_, ok = r.account.Reserve(c, e.UsedBytes(), bytes)
	}
	return ok || r.reclaimForImport(ctx, c, e, bytes)
}

// reclaimForImport frees space for imported data, and reserves it. It counts garbage as gone,
// because the node has the data already, and cannot collect garbage until the import has ended.
func (r *Reclaimer) reclaimForImport(ctx context.Context, c *quota.Reservation, e ledger.Entry, bytes uint64) bool {
	var revived uint64 // the DAG's own garbage, which no collection will free
	if e.HasGarbage() {
		revived = min(e.Partial, r.account.Collectable())
	}
	counted := e.UsedBytes() - revived
	if !r.reclaimUntil(ctx, bytes-min(bytes, counted), r.account.LeftAfterCollection, importRoomWait) {
		return false
	}

	defer r.requestCollection()
	garbage := r.account.Collectable()
	_, ok := r.account.ReserveAhead(c, e.UsedBytes(), bytes, garbage-min(garbage, revived))
	return ok
}

// RefusedAddHint tells the user how to make space for an upload.
func (r *Reclaimer) RefusedAddHint() pinset.Todo {
	hint := pinset.Advise("%slend more disk space with %q, or remove something", r.trashHint(), pinset.DoConfigSetGive.With("SIZE"))
	if r.node.KeepsUnpinned() && r.cfg.CollectGarbage == nil {
		hint = pinset.Advise("%s. Kubo keeps what it has already received until you run %q, which also deletes everything that you have not pinned yourself. To let pinfold do this when it needs space, type: %s",
			hint, pinset.DoOtherProgram.With("ipfs", "repo", "gc"), pinset.DoConfigSet.With("ipfs.gc", "true"))
	}
	if r.cfg.ExplainShortage != nil {
		return r.cfg.ExplainShortage(hint)
	}
	return hint
}

// trashHint begins a hint for a user whose data does not fit. It is empty if the trash is.
func (r *Reclaimer) trashHint() pinset.Todo {
	if bytes := r.account.AfterCollection().Trash; bytes > 0 {
		return pinset.Advise("%s are in the trash, which an admin can empty with %q. Or ", pinset.FormatSize(bytes), pinset.DoTrashEmpty)
	}
	if bytes := r.account.Totals().Fresh.Bytes; bytes > 0 {
		return pinset.Advise("%s of fresh trash give way in a moment, or after an hour if it was a rescue. Or ", pinset.FormatSize(bytes))
	}
	return pinset.Todo{}
}
