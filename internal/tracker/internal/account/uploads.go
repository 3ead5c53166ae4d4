package account

import (
	"context"
	"fmt"
	"time"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// minRecordedUpload is the size in bytes up to which unpinned uploads are added up, until they are
// worth a ledger entry.
const minRecordedUpload = 1 << 20

// Uploading returns how many bytes the running uploads have read so far.
func (a *Account) Uploading() uint64 { return a.uploading.Load() }

// NoteUpload counts bytes that a running upload has read.
func (a *Account) NoteUpload(bytes uint64) { a.uploading.Add(bytes) }

// EndUpload takes back what NoteUpload has counted for an upload.
func (a *Account) EndUpload(bytes uint64) { a.uploading.Add(-bytes) }

// NoteUnpinned counts uploaded data without a pin as garbage.
func (a *Account) NoteUnpinned(bytes uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.UpdateUsed(nil, 0, bytes)
	a.unpinned += bytes
	if a.unpinned >= minRecordedUpload {
		wait.Signal(a.uploaded)
	}
}

// CountBatches implements batch.Account.
func (a *Account) CountBatches(was, now uint64) {
	if was != now {
		a.UpdateUsed(nil, was, now)
	}
}

// CountGarbage implements batch.Account.
func (a *Account) CountGarbage(bytes uint64) {
	if bytes > 0 && a.node.KeepsUnpinned() {
		a.NoteUnpinned(bytes)
	}
}

// ForgetUnpinned stops counting the data of NoteUnpinned that has no ledger entry yet. Call it after
// a garbage collection.
func (a *Account) ForgetUnpinned() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.UpdateUsed(nil, a.unpinned, 0)
	a.unpinned = 0
}

// RecordUploads gives the data of NoteUnpinned entries in the ledger, until ctx ends.
func (a *Account) RecordUploads(ctx context.Context) error {
	note := logs.Retrying(a.cfg.Log, "record how much disk space unpinned uploads use")
	for {
		select {
		case <-a.uploaded:
		case <-ctx.Done():
			return ctx.Err()
		}

		a.mu.Lock()
		bytes := a.unpinned
		a.mu.Unlock()
		err := a.recordUpload(ctx, bytes)
		note(ctx, err)
		if err != nil {
			continue
		}

		a.mu.Lock()
		bytes = min(bytes, a.unpinned) // the node can have collected garbage in the meantime
		a.unpinned -= bytes
		a.UpdateUsed(nil, bytes, 0)
		a.mu.Unlock()
	}
}

// recordUpload counts uploaded, unpinned data in the ledger. The entry has the CID of a
// small file, which garbage collection deletes together with the data.
func (a *Account) recordUpload(ctx context.Context, bytes uint64) error {
	text := fmt.Sprintf("%s: %d bytes, recorded on %s\n", a.node.Prefix().PinName("unpinned data"), bytes, time.Now())
	marker, err := a.node.AddMarker(ctx, text)
	if err != nil {
		return err
	}

	c := ledger.Change{CID: marker, New: ledger.GarbageEntry(false, bytes, time.Now())}
	return a.Write(ctx, Synced, c)
}
