package tracker

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// Kept answers another member that wants to delete its copies. It returns those of the given
// CIDs that the IPFS node holds, and that this peer intends to keep. So two members that both
// want to delete a copy never rely on each other. A copy has StatusPinned only if this peer has
// shown that it can read it. While it is still reading, or the copy does not count yet, the status is StatusQueued.
func (t *Tracker) Kept(ctx context.Context, cids []cid.Cid) ([]pinset.Local, error) {
	if t.node.IdentityError() != nil {
		// Answer "none", and not with an error. After an error, the member that asks would keep this peer's
		// earlier confirmations.
		return nil, nil
	}
	if !t.holders.HasPinset() {
		return nil, pinset.Errorf(pinset.KindUnavailable, "this computer does not have the whole list of items yet")
	}

	var kept []pinset.Local
	for _, c := range cids {
		x, size, err := t.keptDepth(ctx, pinset.V1(c))
		if err != nil {
			return nil, err
		}
		if x > ledger.Nothing {
			kept = append(kept, pinset.Local{CID: c, Mode: x.Mode(), Size: size, Status: pinset.StatusPinned})
		}
	}

	if t.cfg.Checks != nil {
		kept = t.cfg.Checks.Readable(ctx, kept)
	}
	for i, l := range kept {
		if t.unsynced.Has(pinset.V1(l.CID)) {
			kept[i].Status = pinset.StatusQueued
		}
	}
	if err := t.trash.Protect(ctx, kept); err != nil {
		return nil, err
	}
	return t.stillKept(ctx, kept)
}

// KeptInTrash is like Kept for a copy of a removed pin. It is true only if the node has all blocks, and if this
// peer will not give the copy up for space. So two members never rely on each other for it.
func (t *Tracker) KeptInTrash(ctx context.Context, c cid.Cid) (bool, error) {
	k := pinset.V1(c)
	stays := func() (ledger.Entry, bool) {
		e, _ := t.account.Get(ctx, k) // after an error, it is not in the trash
		mayGo := e.Inherited || e.Retention.IsAccepted() || e.Retention.IsRequested()
		return e, e.InTrash() && e.State == pinset.StatusPinned && e.Actual == ledger.WholeDAG && !mayGo && !t.unsynced.Has(k)
	}
	e, ok := stays()
	if !ok || t.node.IdentityError() != nil {
		return false, nil
	}

	if _, err := t.node.DAGSize(ctx, e.PinnedCID(k), pinset.Recursive); err != nil {
		return false, err
	}
	if err := t.trash.Protect(ctx, []pinset.Local{{CID: k}}); err != nil {
		return false, err
	}
	_, ok = stays()
	return ok, nil
}

// stillKept leaves out the copies that this peer has begun to give up while it read them.
func (t *Tracker) stillKept(ctx context.Context, copies []pinset.Local) (out []pinset.Local, err error) {
	for _, l := range copies {
		k := pinset.V1(l.CID)
		x, _, err := t.intendedDepth(ctx, k)
		if err != nil {
			return nil, err
		}
		if x < ledger.DepthOf(l.Mode) {
			continue
		}
		if err := t.holders.DropConfirmations(ctx, k); err != nil {
			return nil, err
		}
		out = append(out, l)
	}
	return out, nil
}

// intendedDepth returns how much of a DAG this peer holds according to its ledger, and intends to keep.
func (t *Tracker) intendedDepth(ctx context.Context, k cid.Cid) (ledger.Depth, ledger.Entry, error) {
	if t.scheduler.IsWithdrawn(k) {
		return ledger.Nothing, ledger.Entry{}, nil
	}
	e, err := t.account.Get(ctx, k)
	if err != nil || e.State != pinset.StatusPinned {
		return ledger.Nothing, e, err
	}
	_, w, err := t.holders.Read(ctx, t.holders.View(), k)
	if err != nil {
		return ledger.Nothing, e, err
	}
	return min(e.Held(), max(w.Depth, w.Handoff)), e, nil
}

// keptDepth is like intendedDepth, but also asks the node for its pin. size is 0 if it is unknown.
func (t *Tracker) keptDepth(ctx context.Context, k cid.Cid) (x ledger.Depth, size uint64, err error) {
	x, e, err := t.intendedDepth(ctx, k)
	if x == ledger.Nothing {
		return ledger.Nothing, 0, err
	}

	pin, err := t.node.FindPin(ctx, k, e)
	switch {
	case err != nil && pinset.KindOf(err) != pinset.KindNotFound:
		return ledger.Nothing, 0, err
	case err != nil || pin.Incomplete || t.node.Prefix().IsForeign(pin.Name):
		t.scheduler.Check(k)
		return ledger.Nothing, 0, nil
	}
	return min(x, ledger.DepthOf(pin.Mode)), e.Size, nil
}
