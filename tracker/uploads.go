package tracker

import (
	"context"
	"io"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/account"
)

// Upload is data that a user sends to the node through pinfold. If it is not pinned in
// the end, it counts towards the disk quota until the next garbage collection.
type Upload struct {
	t       *Tracker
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
	uploadStep    = 1 << 20
	maxUploadStep = 64 << 20
)

// Upload returns a reader for data that a user sends to the node. The reader fails with
// KindRefused once the data no longer fits into the disk quota, or once the node's disk is
// nearly full. The caller must call Done at the end.
//
// Upload can wait for a garbage collection, so call it before the request is sent: Kubo blocks
// garbage collection as soon as it has received the headers.
func (t *Tracker) Upload(ctx context.Context, data io.Reader) *Upload {
	u := &Upload{t: t, ctx: ctx, data: data}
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
	u.t.account.NoteUpload(uint64(n))
	return n, err
}

// prepare waits until the used space is known, and makes room for the upload.
func (u *Upload) prepare() error {
	if err := u.t.account.AwaitCount(u.ctx); err != nil {
		return err
	}
	if u.t.account.Left() < maxUploadStep {
		_ = u.t.account.RefreshDisk(u.ctx) // the real disk usage can be lower, because items can share blocks
	}
	if u.ctx.Value(account.MarkerUpload{}) == nil { // Kubo cannot collect garbage during an upload, so make room before it
		u.t.makeRoom(u.ctx, u.t.roomForUpload(), u.t.account.Left, uploadRoomWait)
	}
	return nil
}

func (u *Upload) start() error {
	if u.unprepared != nil {
		return u.unprepared
	}
	if u.ctx.Value(account.MarkerUpload{}) == nil && u.t.account.Lent() == 0 {
		return pinset.NothingLent()
	}

	left, uploading := u.t.account.Left(), u.t.account.Uploading()
	u.left = left - min(left, uploading)
	held, fetches := u.t.account.Held()
	if u.ctx.Value(account.MarkerUpload{}) == nil && held+fetches+uploading > u.t.account.Lent()+uploadStep { // check small uploads, too, because there can be many of them
		return u.refused()
	}

	u.t.account.RefreshDiskIfOld(u.ctx)
	if u.ctx.Value(account.MarkerUpload{}) == nil && u.t.account.MayBeBelowReserve() {
		_ = u.t.account.RefreshDisk(u.ctx) // RefreshDisk has recorded the error
		if free, reserve, below := u.t.account.BelowReserve(); below {
			return u.belowReserve(free, reserve)
		}
	}

	u.fetches = fetches
	u.next = min(max(u.left/2, uploadStep), maxUploadStep)
	if u.t.account.MayBeBelowReserve() {
		u.next = uploadStep
	}
	return nil
}

func (u *Upload) checkSpace() error {
	stat, err := u.t.node.RepoStat(u.ctx)
	if err != nil {
		return err
	}
	if reserve := u.t.cfg.Reserve; stat.Free > 0 && stat.Free < reserve { // 0 means that the free space is not known
		return u.belowReserve(stat.Free, reserve)
	}

	taken := stat.Used + stat.Overhead
	if u.size == 0 {
		u.before, u.size = u.read, taken
	}

	u.grown = u.before + taken - min(taken, u.size)

	// The repository also grows by fetches and by other uploads. It is possible that each
	// upload alone fits into the quota, but not all of them together.
	used := min(u.read, u.grown)
	if used > u.left || u.grown > u.left+u.fetches {
		u.t.wantRoomForRetry(2 * u.read) // so that the next attempt gets further
		return u.refused()
	}

	u.next = u.read + min(max(u.left-used, uploadStep), maxUploadStep)
	return nil
}

func (u *Upload) belowReserve(free, reserve uint64) error {
	u.t.wantRoom(max(2*u.read, uploadStep)) // so that the next attempt gets further
	return pinset.Errorf(pinset.KindRefused, "%w: %s are free, but %s must stay free", account.ErrDiskReserve, pinset.FormatSize(free), pinset.FormatSize(reserve)).
		WithHint("free some disk space")
}

// refusedAddHint tells the user how to make space for an upload.
func (t *Tracker) refusedAddHint() pinset.Todo {
	hint := pinset.Advise("%slend more disk space with %q, or remove something", t.trashHint(), pinset.DoConfigSetGive.With("SIZE"))
	if t.node.KeepsUnpinned() && t.cfg.CollectGarbage == nil {
		hint = pinset.Advise("%s. Kubo keeps what it has already received until you run %q, which also deletes everything that you have not pinned yourself. To let pinfold do this when it needs space, type: %s",
			hint, pinset.DoOtherProgram.With("ipfs repo gc"), pinset.DoConfigSet.With("ipfs.gc", "true"))
	}
	return hint
}

func (u *Upload) refused() error {
	return pinset.Errorf(pinset.KindRefused, "the data does not fit into the disk space lent to pinfold, of which %s were left", pinset.FormatSize(u.left)).
		WithHint("%s", u.t.refusedAddHint())
}

// Done ends the upload. If the data was not pinned, it counts as used space until the
// next garbage collection.
func (u *Upload) Done(pinned bool) {
	bytes := u.read
	u.t.account.EndUpload(bytes)
	if u.size > 0 {
		bytes = min(bytes, u.grown+maxUploadStep)
	}

	u.read = 0
	if !pinned {
		u.t.account.NoteUnpinned(bytes)
	}
}
