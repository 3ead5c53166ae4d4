package tracker

import (
	"context"
	"io"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/reclaimer"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// EmptyTrash acts on the copies of the given CIDs that are in the trash, or on all of them if cids
// is nil. It returns what it has found. With Config.Eraser, it waits until the blocks that nothing else needs are
// deleted. Otherwise, the IPFS node unpins the freed data a moment later.
func (t *Tracker) EmptyTrash(ctx context.Context, cids []cid.Cid, choice pinset.TrashChoice) (out pinset.EmptiedTrash, err error) {
	return t.trash.EmptyTrash(ctx, cids, choice)
}

// TrashSize returns what this peer frees if its whole trash is emptied.
func (t *Tracker) TrashSize(ctx context.Context) (pinset.TrashSize, error) { return t.trash.Size(ctx) }

// InTrash says what this peer has of the data of a removed pin.
func (t *Tracker) InTrash(ctx context.Context, c cid.Cid) (pinset.Trashed, error) {
	return t.trash.InTrash(ctx, c)
}

// Unlisted returns the copies whose pins are missing from the pinset, although this peer has not
// seen their removal. It returns none until the peer has the complete pinset. It reads the ledger
// only if there are such copies, and Stats counts them.
func (t *Tracker) Unlisted(ctx context.Context) (out []pinset.Unlisted, err error) {
	return t.trash.Unlisted(ctx)
}

// DeleteUnlisted deletes copies that Unlisted has returned, and ignores other CIDs. Call it only
// if the person at this computer has asked for it. The IPFS node unpins the data a moment later.
func (t *Tracker) DeleteUnlisted(ctx context.Context, cids []cid.Cid) (deleted pinset.Amount, err error) {
	return t.trash.DeleteUnlisted(ctx, cids)
}

// MakeRemnant pins the remnant of all that the node has of a DAG. The error is KindNotFound if the
// DAG needs none, and KindConflict while the DAG or one of its remnants is being fetched.
func (t *Tracker) MakeRemnant(ctx context.Context, c cid.Cid) (remnant.Found, error) {
	return t.reconciler.MakeRemnant(ctx, c)
}

// KeepFetched pins what has arrived of the DAGs that no member has, so that a garbage collection
// can follow. It leaves out DAGs that this peer has refused.
func (t *Tracker) KeepFetched(ctx context.Context) error {
	return t.reconciler.KeepFetched(ctx)
}

// Protect pins a DAG that was just imported, and keeps it until enough members hold it.
//
// The caller must call the returned function once the DAG is in the pinset, or could not
// be added to it.
//
// The error is KindRefused if the DAG exceeds the disk quota.
func (t *Tracker) Protect(ctx context.Context, dag pinset.ImportedDAG) (settled func(), err error) {
	return t.importer.Protect(ctx, dag)
}

// Adopt replaces a pin that the node's owner made by a pin of pinfold's. Call Adopt only at
// the owner's request. The data is pinned at all times, also after an error or a crash.
//
// The error is KindRefused if the DAG exceeds the disk quota, and KindConflict if blocks
// are missing.
func (t *Tracker) Adopt(ctx context.Context, c cid.Cid) error {
	return t.importer.Adopt(ctx, c)
}

// Hold makes a copy of a CID of the pinset if the node's owner has pinned its data, also if this peer is no holder or
// lacks the space. The owner can then remove that pin. Hold waits for the node only a moment, and the work goes on after that.
func (t *Tracker) Hold(ctx context.Context, c cid.Cid) { t.importer.Hold(ctx, c) }

// PinOf returns the pin on the node that holds this peer's copy of a CID. The error is KindNotFound if there is none.
func (t *Tracker) PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error) {
	e, err := t.account.Get(ctx, pinset.V1(c))
	if err != nil {
		return pinset.NodePin{}, err
	}
	return t.node.FindPin(ctx, pinset.V1(c), e)
}

// TakeOver turns a pin that ipfs-cluster has made on the IPFS node into a pin by pinfold. Call it
// only at the request of the node's owner, for a CID that ipfs-cluster has allocated to this node.
// It leaves the pin alone unless the pin has no name, has the given mode, and is in the pinset.
//
// The data is pinned at all times, also after an error or a crash, and the call can be repeated.
// The result's CID and Name are not set.
func (t *Tracker) TakeOver(ctx context.Context, c cid.Cid, o pinset.TakeOverOptions) (pinset.TakeOver, error) {
	return t.importer.TakeOver(ctx, c, o)
}

// UnlistedPins returns the CIDs that have an unlisted pin. It reads all pins of the node.
func (t *Tracker) UnlistedPins(ctx context.Context) (unlisted []pinset.Unlisted, err error) {
	return t.importer.UnlistedPins(ctx)
}

// DeleteUnlistedPin removes the unlisted pin of a CID, if it has one. why is the result of deletion.Decide.
func (t *Tracker) DeleteUnlistedPin(ctx context.Context, c cid.Cid, why deletion.Verdict) error {
	return t.importer.DeleteUnlistedPin(ctx, c, why)
}

// Claim makes a copy of data that is already on the IPFS node, with an unlisted pin or with none. The
// copy stays until enough members hold the CID, even if it is not assigned here. held is false
// if the pinset has no pin of the CID, or if the data is incomplete or does not fit.
func (t *Tracker) Claim(ctx context.Context, c cid.Cid, mode pinset.Mode) (held bool, err error) {
	return t.importer.Claim(ctx, c, mode)
}

// PreviewLeave returns what would happen to the copies on this peer if the peer left the
// cluster now. It asks the other holders to confirm their copies, and stores the answers for
// Leave.
func (t *Tracker) PreviewLeave(ctx context.Context) (pinset.LeaveResult, error) {
	return t.departure.PreviewLeave(ctx)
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
	if w, err = t.departure.Leave(ctx, evicted); err != nil {
		return w, err
	}

	t.batches.Abandon()
	listing, err := t.reconciler.ListPins(ctx)
	if err != nil {
		return w, err
	}
	return w, t.claimBatches(ctx, listing.Batches)
}

// ConsentToLeave records whether the person at this computer has decided to leave. Only then does
// Leave delete the trash before its time is over.
func (t *Tracker) ConsentToLeave(given bool) {
	t.departure.ConsentToLeave(given)
}

// Upload is data that a user sends to the node through pinfold.
type Upload = reclaimer.Upload

// Upload returns a reader for data that a user sends to the node. The reader fails with
// KindRefused once the data no longer fits into the disk quota, or once the node's disk is
// nearly full. The caller must call Done at the end.
//
// Upload can wait for a garbage collection, so call it before the request is sent: Kubo blocks
// garbage collection as soon as it has received the headers.
func (t *Tracker) Upload(ctx context.Context, data io.Reader) *Upload {
	return t.reclaimer.Upload(ctx, data)
}

// MakeMoreRoom deletes fresh trash and excess replicas for data that a user is adding, and for which the IPFS node
// has no space left. It waits at most a minute, for example until other members have fetched
// the data that was added before. The node must then collect garbage.
func (t *Tracker) MakeMoreRoom(ctx context.Context) {
	t.reclaimer.MakeMoreRoom(ctx)
}

// RefusedAddHint tells the user how to make space for an upload.
func (t *Tracker) RefusedAddHint() pinset.Todo { return t.reclaimer.RefusedAddHint() }

// DeleteFreshTrash unpins all fresh trash, also that of rescues, so that the next garbage collection deletes it.
// If that fails for a copy, the copy stays in the trash.
func (t *Tracker) DeleteFreshTrash(ctx context.Context) {
	t.reclaimer.DeleteFreshTrash(ctx)
}

// Recover checks a CID and retries it now, even if it is postponed. It returns
// KindNotFound if the CID is neither held nor assigned here.
func (t *Tracker) Recover(ctx context.Context, c cid.Cid) error {
	k := pinset.V1(c)
	e, err := t.account.Get(ctx, k)
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "recover %s", c)
	}
	if !e.Exists() {
		return pinset.NotFound("recover %s: this computer has no copy, and does not need one", c)
	}
	t.scheduler.Check(k)
	return nil
}

// RecoverAll retries all failed and postponed CIDs, and compares the IPFS node with the
// ledger.
func (t *Tracker) RecoverAll(context.Context) error {
	t.scheduler.RetryAll()
	wait.Signal(t.resyncNow)
	return nil
}

// RestartFetches begins all fetches again, so that they decide anew whom to ask. They keep what has arrived.
func (t *Tracker) RestartFetches(ctx context.Context) error { return t.scheduler.RestartFetches(ctx) }

// AwaitUnpins waits at most ten seconds until the IPFS node has unpinned everything that
// was removed from the cluster. A garbage collection can then delete this data.
func (t *Tracker) AwaitUnpins(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	t.scheduler.AwaitEvaluation(ctx, t.state.Vector())
	t.scheduler.AwaitUnpins(ctx)
}

// BaseOf returns the base for pinning a DAG that has the given placement key. It is zero if this peer has no
// other version.
func (t *Tracker) BaseOf(c cid.Cid, placementKey pinset.PlacementKey) pinset.Base {
	return t.account.BaseOf(c, placementKey)
}

// Measure returns the size of a DAG on the IPFS node, in the field Distinct. If the DAG is a version
// with the given placement key, Measure reads only the change. Distinct is then an upper bound, and Size is
// the declared size. The error is KindNotFound if the node lacks a block.
func (t *Tracker) Measure(ctx context.Context, c cid.Cid, placementKey pinset.PlacementKey) (pinset.Added, error) {
	return t.account.Measure(ctx, c, placementKey)
}

// Relayed counts data that this peer relays for other members. It reports whether the
// traffic limits allow more.
func (t *Tracker) Relayed(bytes uint64) bool { return t.account.Traffic.Relayed(time.Now(), bytes) }

// Batches returns the batches of this peer's imports. Each resync removes the orphans among them.
func (t *Tracker) Batches() *batch.Registry { return t.batches }
