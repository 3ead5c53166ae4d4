package ledger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
)

// Each write also stores the heads of the replicated state, from which the entries were made.

func (l *Ledger) headsKey() ds.Key { return ds.NewKey("/tracker/heads/" + l.replicas.BaseNamespace()) }
func (l *Ledger) lostKey() ds.Key  { return ds.NewKey("/tracker/lost/" + l.replicas.BaseNamespace()) }

// RecordHeads makes all later writes store the result of heads. Call it before the ledger is
// used concurrently.
func (l *Ledger) RecordHeads(heads func() []cid.Cid) { l.heads = heads }

// RecordedHeads returns the heads that the last write has stored.
func (l *Ledger) RecordedHeads(ctx context.Context) ([]cid.Cid, error) {
	return l.readCIDs(ctx, l.headsKey())
}

// LostHeads returns the heads that were passed to PutLost.
func (l *Ledger) LostHeads(ctx context.Context) ([]cid.Cid, error) {
	return l.readCIDs(ctx, l.lostKey())
}

// PutLost records heads that the state no longer has, together with the entries that this changes.
func (l *Ledger) PutLost(ctx context.Context, heads []cid.Cid, changes []Change) error {
	if len(changes) == 0 {
		return nil
	}
	lost, err := l.LostHeads(ctx)
	if err != nil {
		return err
	}

	for _, c := range heads {
		if !slices.Contains(lost, c) {
			lost = append(lost, c)
		}
	}

	if err := l.store.Put(ctx, l.lostKey(), joinCIDs(lost)); err != nil {
		return fmt.Errorf("write ledger: %w", err)
	}
	for part := range slices.Chunk(changes, 1024) {
		if err := l.Put(ctx, part...); err != nil {
			return err
		}
	}
	return nil
}

// ForgetLost empties the result of LostHeads.
func (l *Ledger) ForgetLost(ctx context.Context) error { return l.store.Delete(ctx, l.lostKey()) }

// putHeads adds the current heads to a batch, unless they are stored already. It returns them
// for l.storedHeads.
func (l *Ledger) putHeads(ctx context.Context, b ds.Batch) (*[]byte, error) {
	stored := l.storedHeads.Load()
	if l.heads == nil {
		return stored, nil
	}
	raw := joinCIDs(l.heads())
	if len(raw) == 0 || stored != nil && bytes.Equal(*stored, raw) {
		return stored, nil
	}
	return &raw, b.Put(ctx, l.headsKey(), raw)
}

func joinCIDs(cids []cid.Cid) (raw []byte) {
	for _, c := range cids {
		raw = append(raw, c.KeyString()...)
	}
	return raw
}

func (l *Ledger) readCIDs(ctx context.Context, at ds.Key) (cids []cid.Cid, err error) {
	raw, err := l.store.Get(ctx, at)
	if errors.Is(err, ds.ErrNotFound) {
		return nil, nil
	}

	for err == nil && len(raw) > 0 {
		var n int
		var c cid.Cid
		n, c, err = cid.CidFromBytes(raw)
		cids = append(cids, c)
		raw = raw[n:]
	}

	if err != nil {
		return nil, fmt.Errorf("read ledger entry %s: %w", at, err)
	}
	return cids, nil
}

func (l *Ledger) downloadKey() ds.Key {
	return ds.NewKey("/tracker/download/" + l.replicas.BaseNamespace())
}

// MarkedDownload returns what PutMarkedDownload has stored, or "".
func (l *Ledger) MarkedDownload(ctx context.Context) (string, error) {
	id, err := l.store.Get(ctx, l.downloadKey())
	if err != nil && !errors.Is(err, ds.ErrNotFound) {
		return "", fmt.Errorf("read ledger entry %s: %w", l.downloadKey(), err)
	}
	return string(id), nil
}

// PutMarkedDownload records that the entries show which pins have vanished with a download of a snapshot.
func (l *Ledger) PutMarkedDownload(ctx context.Context, id string) error {
	if err := l.Flush(ctx); err != nil {
		return err
	}
	if err := l.store.Put(ctx, l.downloadKey(), []byte(id)); err != nil {
		return fmt.Errorf("write ledger: %w", err)
	}
	return nil
}
