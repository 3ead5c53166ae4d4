package tracker

import (
	"context"
	"errors"
	"iter"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// nodeKey stores the peer ID of the IPFS node that has the pins.
var nodeKey = ds.NewKey("/tracker/node")

// checkIdentity records a problem if another IPFS node has replaced the one with this
// peer's pins. The tracker then pauses until the old node is back, or the owner confirms
// the new one. It does the same while the node's disk is away.
func (t *Tracker) checkIdentity(ctx context.Context) error {
	if err := t.diskError(); err != nil {
		t.setProblem(&t.problems.Identity, err)
		return nil
	}

	call, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	id, err := t.deps.Node.Identity(call)
	if err != nil {
		if err = t.nodeFailed(err); errors.Is(err, errNodeOffline) {
			return err
		}
		return nil // the node does not allow the request, so its identity cannot be checked
	}

	now := id.Peer.String()
	known, err := t.deps.Ledger.Get(ctx, nodeKey)
	if err != nil && !errors.Is(err, ds.ErrNotFound) {
		return err
	}

	wrong := len(known) > 0 && string(known) != now && t.cfg.NodeID != now
	if wrong {
		if wrong, err = t.hasItems(ctx); err != nil {
			return err
		}
	}

	switch {
	case wrong:
		t.setProblem(&t.problems.Identity, pinset.Errorf(pinset.KindConflict, "the pins are on the IPFS node %s, but %s is running", known, now).
			WithHint("mount the disk of your IPFS node, and restart the node. If you have changed the setting ipfs.node, change it back. If the node is new and other members have the data, type: %s",
				pinset.DoConfigSet.With("ipfs.id", now)))
		return nil
	case string(known) != now:
		if err := t.deps.Ledger.Put(ctx, nodeKey, []byte(now)); err != nil {
			return err
		}
		if err := t.deps.Ledger.Sync(ctx, nodeKey); err != nil {
			return err
		}
	}

	t.setProblem(&t.problems.Identity, nil)
	wait.Signal(t.dispatchNow)
	return nil
}

func (t *Tracker) diskError() error {
	if t.cfg.DiskError == nil {
		return nil
	}
	return t.cfg.DiskError()
}

// hasItems reports whether this peer holds an item for this cluster or for a former one.
func (t *Tracker) hasItems(ctx context.Context) (bool, error) {
	for _, items := range []iter.Seq2[ledger.Item, error]{t.ledger.All(ctx), t.ledger.AllOthers(ctx)} {
		for it, err := range items {
			if err != nil || it.Entry.Exists() {
				return true, err
			}
		}
	}
	return false, nil
}

// wrongNode returns the problem that checkIdentity has found, or nil.
func (t *Tracker) wrongNode() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.problems.Identity.Err
}

// HeldCopies reads the ledger of a stopped peer. It returns how many copies the peer holds for a cluster,
// including the trash, and on which IPFS node. If that node has never told its ID, it returns none.
func HeldCopies(ctx context.Context, store ds.Batching, cluster string) (node peer.ID, copies int, err error) {
	known, err := store.Get(ctx, nodeKey)
	if errors.Is(err, ds.ErrNotFound) {
		return "", 0, nil
	}
	if err != nil {
		return "", 0, err
	}

	l, err := ledger.Open(ctx, store, cluster)
	if err != nil {
		return "", 0, err
	}
	for it, err := range l.All(ctx) {
		if err != nil {
			return "", 0, err
		}
		if it.Entry.Exists() && it.Entry.Held() > ledger.Nothing {
			copies++
		}
	}

	node, err = peer.Decode(string(known))
	return node, copies, err
}
