package tracker

import (
	"context"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
)

// HeldCopies reads the ledger of a stopped peer. It returns how many copies the peer holds for a cluster,
// including the trash, and on which IPFS node. If that node has never told its ID, it returns none.
func HeldCopies(ctx context.Context, store ds.Batching, cluster string) (id peer.ID, copies int, err error) {
	id, err = node.StoredID(ctx, store)
	if id == "" {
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
	return id, copies, nil
}
