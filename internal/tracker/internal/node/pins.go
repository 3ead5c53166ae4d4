package node

import (
	"context"
	"iter"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Pin pins a CID, or its wrapper if the entry has one. The ledger must have the pin's name already.
func (n *Node) Pin(ctx context.Context, k cid.Cid, e ledger.Entry, opts pinset.PinOptions) (err error) {
	k = e.PinnedCID(k)
	if e.Wrapped || n.HasOwner() {
		if k, opts, err = ipfsclient.Wrap(ctx, n.cfg.Client, string(n.cfg.Prefix), k, opts); err != nil {
			return err
		}
	}
	return n.cfg.Client.Pin(ctx, k, opts)
}

// FetchBlocks is the method of ipfsclient.Grouper.
func (n *Node) FetchBlocks(ctx context.Context, cids []cid.Cid, patience time.Duration) iter.Seq[blocks.Block] {
	return n.cfg.Client.FetchBlocks(ctx, cids, patience)
}

// PinGroup is like Pin for whole DAGs that have no pin yet. data contains all their blocks.
func (n *Node) PinGroup(ctx context.Context, data []blocks.Block, copies []ledger.Replica) error {
	var pins []pinset.NodePin
	for _, it := range copies {
		k := it.Entry.PinnedCID(it.CID)
		if it.Entry.Wrapped {
			block := wrapper.Wrapper{Mark: string(n.cfg.Prefix), Item: k}.Block()
			if k = block.Cid(); !wrapper.IsInline(k) {
				data = append(data, block)
			}
		}
		pins = append(pins, pinset.NodePin{CID: k, Name: it.Entry.Name})
	}

	err := n.cfg.Client.PinGroup(ctx, data, pins)
	n.NoteWrite(err)
	return err
}

// Unpin is the only way in which the tracker deletes a copy. why is the result of deletion.Decide.
func (n *Node) Unpin(ctx context.Context, k cid.Cid, e ledger.Entry, mode pinset.Mode, why deletion.Verdict) error {
	if !why.Allowed() {
		return pinset.Errorf(pinset.KindInternal, "pinfold has no reason to delete %s, and keeps it", k)
	}

	k = e.PinnedCID(k)
	n.cfg.Log.Debug("unpinning", "cid", k, "reason", why.Reason)
	if e.Wrapped {
		k, mode = n.cfg.Prefix.Wrapper(k, ledger.DepthOf(mode)), pinset.Recursive
	}
	return n.cfg.Client.Unpin(ctx, k, mode)
}

// FindPin returns the node's pin of a CID, or of its wrapper if the entry has one. The error is KindNotFound if
// there is none. A pin that is pinfold's whatever its name gets the entry's name.
func (n *Node) FindPin(ctx context.Context, k cid.Cid, e ledger.Entry) (p pinset.NodePin, err error) {
	if !e.Wrapped {
		p, err = n.PinOf(ctx, e.PinnedCID(k))
		if err == nil && n.cfg.Dedicated && e.Actual > ledger.Nothing && !n.cfg.Prefix.IsForeign(p.Name) {
			p.Name = e.Name
		}
		return p, err
	}

	for _, x := range []ledger.Depth{ledger.WholeDAG, ledger.OneBlock} {
		p, err = n.PinOf(ctx, n.cfg.Prefix.Wrapper(e.PinnedCID(k), x))
		p.CID, p.Mode = e.PinnedCID(k), x.Mode()
		if err == nil || pinset.KindOf(err) != pinset.KindNotFound {
			break
		}
	}

	// A move to another repository loses the names.
	if err == nil && (e.Actual > ledger.Nothing || !n.cfg.Prefix.Matches(p.Name)) {
		p.Name = n.cfg.Prefix.PinName(n.cfg.Prefix.ClusterName(e.Name))
	}
	return p, err
}

// KeyOf returns the key of a pin that the node has listed.
func (n *Node) KeyOf(ctx context.Context, p pinset.NodePin) ledger.PinKey {
	if w, ok := wrapper.Read(ctx, n, p.CID); ok && w.Mark == string(n.cfg.Prefix) {
		return ledger.PinKey{CID: w.Item, Depth: ledger.DepthOf(w.Mode), Wrapped: true, IsOwn: true}
	}

	needsNoName := n.cfg.Dedicated && !n.cfg.Prefix.IsForeign(p.Name) && !batch.IsRoot(p.CID)
	return ledger.PinKey{CID: p.CID, Depth: ledger.DepthOf(p.Mode), IsOwn: needsNoName || n.cfg.Prefix.Matches(p.Name)}
}
