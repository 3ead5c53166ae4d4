package node

import (
	"context"
	"errors"
	"iter"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// nodeKey stores the peer ID of the IPFS node that has the pins.
var nodeKey = ds.NewKey("/tracker/node")

// CheckIdentity records a problem if another IPFS node has replaced the one with this
// peer's pins. The tracker then pauses until the old node is back, or the owner confirms
// the new one. It does the same while the node's disk is away.
func (n *Node) CheckIdentity(ctx context.Context) error {
	if err := n.DiskError(); err != nil {
		n.set(&n.status.Identity, err)
		return nil
	}

	call, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	id, err := n.cfg.Client.Identity(call)
	if err != nil {
		if err = n.Failed(err); errors.Is(err, ErrOffline) {
			return err
		}
		return nil // the node does not allow the request, so its identity cannot be checked
	}

	now := id.Peer.String()
	known, err := n.cfg.Store.Get(ctx, nodeKey)
	if err != nil && !errors.Is(err, ds.ErrNotFound) {
		return err
	}

	wrong := len(known) > 0 && string(known) != now && n.cfg.NodeID != now
	if wrong {
		if wrong, err = n.hasReplicas(ctx); err != nil {
			return err
		}
	}

	switch {
	case wrong:
		n.set(&n.status.Identity, pinset.Errorf(pinset.KindConflict, "the pins are on the IPFS node %s, but %s is running", known, now).
			WithHint("mount the disk of your IPFS node, and restart the node. If you have changed the setting ipfs.node, change it back. If it has only got a new key, or if it is new and other members have the data, type: %s",
				pinset.DoConfigSet.With("ipfs.id", now)))
		return nil
	case string(known) != now:
		if err := n.cfg.Store.Put(ctx, nodeKey, []byte(now)); err != nil {
			return err
		}
		if err := n.cfg.Store.Sync(ctx, nodeKey); err != nil {
			return err
		}
	}

	n.set(&n.status.Identity, nil)
	wait.Signal(n.usable)
	return nil
}

// DiskError returns pinset.ErrDiskAway while the node's disk is away.
func (n *Node) DiskError() error {
	if n.cfg.Checks == nil {
		return nil
	}
	return n.cfg.Checks.DiskError()
}

// hasReplicas reports whether this peer holds a CID for this cluster or for a former one.
func (n *Node) hasReplicas(ctx context.Context) (bool, error) {
	for _, items := range []iter.Seq2[ledger.Replica, error]{n.cfg.Ledger.All(ctx), n.cfg.Ledger.AllOthers(ctx)} {
		for it, err := range items {
			if err != nil || it.Entry.Exists() {
				return true, err
			}
		}
	}
	return false, nil
}

// IdentityError returns the problem that CheckIdentity has found, or nil.
func (n *Node) IdentityError() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.status.Identity.Err
}

// StoredID returns the ID of the node that has the pins, or "" if it has never told it.
func StoredID(ctx context.Context, store ds.Read) (peer.ID, error) {
	known, err := store.Get(ctx, nodeKey)
	if errors.Is(err, ds.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return peer.Decode(string(known))
}
