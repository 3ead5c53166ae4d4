package node

import (
	"context"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// An IPFS node has one pin for each CID. If two pinfold daemons share the node, the second one
// cannot rely on the pin of the first, which goes away without notice. It pins a wrapper
// instead, a tiny block of its own that links to the CID. The node then keeps the data until
// both pins are gone.

// PinTarget returns the CID and the mode of the pin that holds a part of a DAG on the node.
func (n *Node) PinTarget(k cid.Cid, e ledger.Entry, mode pinset.Mode) (cid.Cid, pinset.Mode) {
	if e.Wrapped {
		return n.cfg.Prefix.Wrapper(e.PinnedCID(k), ledger.DepthOf(mode)), pinset.Recursive
	}
	return e.PinnedCID(k), mode
}

// Pin pins a CID, or its wrapper if the entry has one. The ledger must have the pin's name already.
func (n *Node) Pin(ctx context.Context, k cid.Cid, e ledger.Entry, opts pinset.PinOptions) error {
	k, opts.Mode = n.PinTarget(k, e, opts.Mode)
	if e.Wrapped {
		opts.Base = pinset.Base{}
	}
	return n.cfg.Client.Pin(ctx, k, opts)
}

// Unpin is the only way in which the tracker deletes a copy. why is the result of deletion.Decide.
func (n *Node) Unpin(ctx context.Context, k cid.Cid, e ledger.Entry, mode pinset.Mode, why deletion.Verdict) error {
	if !why.Allowed() {
		return errKeep(k)
	}
	n.cfg.Log.Debug("unpinning", "cid", e.PinnedCID(k), "reason", why.Reason)
	k, mode = n.PinTarget(k, e, mode)
	return n.cfg.Client.Unpin(ctx, k, mode)
}

// errKeep is the error of an attempt to unpin a copy without a reason.
func errKeep(k cid.Cid) error {
	return pinset.Errorf(pinset.KindInternal, "pinfold has no reason to delete %s, and keeps it", k)
}

// FindPin returns the node's pin of a CID, or of its wrapper if the entry has one. The error
// is KindNotFound if there is none.
func (n *Node) FindPin(ctx context.Context, k cid.Cid, e ledger.Entry) (p pinset.NodePin, err error) {
	if !e.Wrapped {
		return n.PinOf(ctx, e.PinnedCID(k))
	}
	for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
		wrapper, _ := n.PinTarget(k, e, mode)
		if p, err = n.PinOf(ctx, wrapper); err == nil || pinset.KindOf(err) != pinset.KindNotFound {
			p.CID = e.PinnedCID(k)
			p.Mode = mode
			if err == nil && p.Name == "" { // a move to another repository loses the name, but the CID shows whose wrapper it is
				p.Name = e.Name
			}
			break
		}
	}

	if k.Type() == cid.Raw && e.Fallback > ledger.Nothing { // both modes have the same wrapper
		p.Mode = max(e.Fallback, e.Actual).Mode()
	}
	return p, err
}

// Unwrap returns the CID that one of this peer's wrappers holds. It returns other CIDs as they are.
func (n *Node) Unwrap(c cid.Cid) cid.Cid {
	hash, err := multihash.Decode(c.Hash())
	if err != nil || hash.Code != multihash.IDENTITY {
		return c
	}
	nd, err := dagblock.Decode(c, hash.Digest)
	if err != nil || len(nd.Links()) != 1 || n.cfg.Prefix.Wrapper(nd.Links()[0].Cid, ledger.WholeDAG) != c {
		return c
	}
	return nd.Links()[0].Cid
}

const guardName = "taking over "

// GuardOf returns the pin that holds a DAG while its own pin is renamed. The "+" gives the guard another CID
// than this peer's wrapper of the same DAG.
func (n *Node) GuardOf(c cid.Cid, mode pinset.Mode) pinset.NodePin {
	return pinset.NodePin{CID: (n.cfg.Prefix + "+").Wrapper(c, ledger.DepthOf(mode)), Mode: pinset.Recursive, Name: n.cfg.Prefix.PinName(guardName + c.String())}
}

// Guarded returns the CID and the mode of the pin that a pin on the node guards. It returns false
// if the pin is not a guard of this peer.
func (n *Node) Guarded(pin pinset.NodePin) (cid.Cid, pinset.Mode, bool) {
	if _, text, ok := strings.Cut(pin.Name, guardName); ok {
		c, err := cid.Decode(text)
		for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
			if err == nil && n.GuardOf(c, mode) == pin {
				return c, mode, true
			}
		}
	}
	return cid.Undef, 0, false
}

// AddGuard makes the pin that GuardOf describes.
func (n *Node) AddGuard(ctx context.Context, c cid.Cid, mode pinset.Mode) error {
	guard := n.GuardOf(c, mode)
	return n.cfg.Client.Pin(ctx, guard.CID, pinset.PinOptions{Name: guard.Name, ReplaceExternal: true})
}

// RemoveGuard removes that pin. The DAG must have one of its own by then.
func (n *Node) RemoveGuard(ctx context.Context, c cid.Cid, mode pinset.Mode) error {
	guard := n.GuardOf(c, mode)
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	return n.cfg.Client.Unpin(ctx, guard.CID, guard.Mode)
}
