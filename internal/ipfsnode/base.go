package ipfsnode

import (
	"context"
	"sync/atomic"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// pinBeside pins a DAG that is on disk, and looks only at the blocks that opts.Base lacks. If it
// returns false, the caller must pin the DAG in the usual way.
func (n *Node) pinBeside(ctx context.Context, c cid.Cid, opts pinset.PinOptions) bool {
	if opts.Mode != pinset.Recursive || !n.isBase(opts.Base.CID) {
		return false
	}
	if old, err := n.pinOf(ctx, c); err == nil && old.Incomplete { // the base can lack the same blocks
		return false
	}

	session := n.store.NewSession()
	defer session.End()
	defer opts.Base.BeginWork()()
	var added atomic.Uint64
	visit := func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		links, size, err := n.localLinks(ctx, l.CID)
		added.Add(size)
		return links, err
	}

	base := dagwalk.NewBase(opts.Base.CID, n.localLinks)
	if dagwalk.WalkBeside(ctx, c, base, localReads, session.Protect, visit) != nil || session.Flush() != nil {
		return false
	}

	// The session does not protect the blocks that the walk has left out. A running garbage collection
	// could pass the new pin before it is stored, and reach the base after that is removed.
	unlock, err := n.store.LockDeletions(ctx)
	if err != nil {
		return false
	}
	defer unlock()

	if !n.isBase(opts.Base.CID) || n.storePin(session, pinRecord{cid: c, name: opts.Name}) != nil {
		return false
	}
	opts.Base.Used(added.Load())
	return true
}

// isBase reports whether a CID has a complete recursive pin.
func (n *Node) isBase(c cid.Cid) bool {
	if !c.Defined() {
		return false
	}
	pin, err := n.pins.get(c)
	return err == nil && pin.mode == pinset.Recursive
}
