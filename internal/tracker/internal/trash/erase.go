package trash

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

const (
	unpinWait   = time.Minute     // how long erase waits until the emptied copies are unpinned
	measureTime = 5 * time.Second // how long Size lets the node count blocks
)

// Eraser is a node that can delete the blocks of single DAGs. See ipfsnode.Node.
type Eraser interface {
	Erase(ctx context.Context, dags, wanted []pinset.NodePin) (freed uint64, err error)
	Erasable(ctx context.Context, dags, wanted []pinset.NodePin) (uint64, error)
}

// erase deletes the blocks of the copies that have just left the trash, if the node can do that. It records in out
// what has become of them. The copies have left the trash in any case, so a failure only leaves out.Erasure unknown.
func (t *Trash) erase(ctx context.Context, emptied []pinset.NodePin, out *pinset.EmptiedTrash) {
	switch {
	case len(emptied) == 0:
	case t.cfg.Node.IsCluster():
		out.Erasure = pinset.LeftToCluster
	case t.cfg.Node.KeepsUnpinned():
		out.Erasure = pinset.LeftToKubo
	case t.cfg.Eraser != nil:
		freed, err := t.eraseUnpinned(ctx, emptied)
		if err != nil {
			t.cfg.Log.Warn("cannot delete all data of the emptied trash; pinfold gc tries again", "err", err)
			return
		}
		out.Erasure = pinset.Erased
		out.Freed.Bytes = freed
	}
}

func (t *Trash) eraseUnpinned(ctx context.Context, emptied []pinset.NodePin) (freed uint64, err error) {
	short, cancel := context.WithTimeout(ctx, unpinWait)
	defer cancel()
	t.AwaitRemovals(short) // the ledger then also shows what was pinned just before
	t.cfg.Scheduler.AwaitUnpins(short)

	var stillPinned error
	for _, p := range emptied {
		e, err := t.account.Get(ctx, p.CID)
		if err != nil {
			return 0, err
		}
		if e.Actual > e.Desired || e.Retention.IsDamaged() {
			stillPinned = pinset.Errorf(pinset.KindConflict, "%s is still pinned", p.CID)
		}
	}

	wanted, err := t.wanted(ctx)
	if err != nil {
		return 0, err
	}
	if freed, err = t.cfg.Eraser.Erase(ctx, emptied, wanted); err != nil {
		return 0, err
	}
	return freed, stillPinned
}

// wanted returns the copies that this peer has yet to complete. No pin on the node protects their blocks, and
// perhaps no other member has them.
func (t *Trash) wanted(ctx context.Context) (dags []pinset.NodePin, err error) {
	for it, err := range t.account.All(ctx) {
		if err != nil {
			return nil, err
		}
		switch e := it.Entry; {
		case e.Desired > ledger.Nothing && e.Desired != e.Held(): // a direct pin replaces a recursive one after a pause
			dags = append(dags, pinset.NodePin{CID: it.CID, Mode: e.Desired.Mode()})
		case e.Handoff > e.Held():
			dags = append(dags, pinset.NodePin{CID: it.CID, Mode: e.Handoff.Mode()})
		}
	}
	return dags, nil
}

// Size returns what this peer frees if its whole trash is emptied.
func (t *Trash) Size(ctx context.Context) (size pinset.TrashSize, err error) {
	cids, err := t.candidates(ctx)
	if err != nil {
		return size, err
	}

	var dags []pinset.NodePin
	for _, c := range t.account.WithRemnants(cids) {
		e, err := t.account.Get(ctx, c)
		if err != nil {
			return size, err
		}
		pins, err := t.holders.Pins(ctx, c)
		if err != nil {
			return size, err
		}
		t.noteVanished(&e, pins)
		if belongsInTrash(&e, pins) && hasData(e) {
			dags = append(dags, pinset.NodePin{CID: c, Mode: e.Actual.Mode()})
			size.Bytes += e.UsedBytes()
		}
	}

	// The parts of a removed split pin keep their pins for a while, but emptying the trash can end that.
	ofParts, err := t.unneededPartBytes(ctx)
	size.Bytes += ofParts
	size.Exact = size.Bytes == 0 && len(dags) == 0
	if err != nil || size.Exact || ofParts > 0 || t.cfg.Eraser == nil {
		return size, err
	}

	wanted, err := t.wanted(ctx)
	if err != nil {
		return size, err
	}
	ctx, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	if bytes, err := t.cfg.Eraser.Erasable(ctx, dags, wanted); err == nil { // otherwise, the bound must do
		size = pinset.TrashSize{Bytes: bytes, Exact: true}
	}
	return size, nil
}

func (t *Trash) unneededPartBytes(ctx context.Context) (bytes uint64, err error) {
	if t.cfg.Splits == nil {
		return 0, nil
	}
	sets, err := t.cfg.Splits.UnneededParts(ctx)
	for _, parts := range sets {
		for _, part := range parts {
			e, err := t.account.Get(ctx, pinset.V1(part.CID))
			if err != nil {
				return 0, err
			}
			bytes += e.UsedBytes()
		}
	}
	return bytes, err
}

// candidates returns the CIDs whose copies may be in the trash.
func (t *Trash) candidates(ctx context.Context) (cids []cid.Cid, err error) {
	t.AwaitRemovals(ctx)
	for it, err := range t.account.All(ctx) {
		if err != nil {
			return nil, err
		}
		if it.Entry.Actual > it.Entry.Desired || it.Entry.InTrash() {
			cids = append(cids, it.CID)
		}
	}
	return cids, nil
}

func hasData(e ledger.Entry) bool { return e.Actual > ledger.Nothing || e.Retention.IsDamaged() }
