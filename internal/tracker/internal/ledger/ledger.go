package ledger

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/pinset"
)

// Change replaces the ledger entry of a replica. If New has no state, the entry is deleted.
type Change struct {
	CID      cid.Cid // always a CIDv1
	Old, New Entry

	Reservation *quota.Reservation // the space that was reserved for New, or nil
}

// Ledger records what this peer holds and should hold for one cluster.
type Ledger struct {
	store    ds.Batching
	others   []ds.Key // for each cluster that this peer has left, the key under which its entries are stored
	replicas ds.Key

	unsynced atomic.Bool // whether some changes may not be on disk yet

	heads       func() []cid.Cid // see RecordHeads; can be nil
	storedHeads atomic.Pointer[[]byte]
}

var clustersKey = ds.NewKey("/tracker/clusters")

// Open returns the ledger of a cluster.
func Open(ctx context.Context, store ds.Batching, cluster string) (*Ledger, error) {
	l := &Ledger{store: store, replicas: replicasKey(cluster)}
	known, err := store.Has(ctx, clustersKey.ChildString(cluster))
	if err == nil && !known { // write the key that marks the cluster only once, not at each start
		if err = store.Put(ctx, clustersKey.ChildString(cluster), []byte{}); err == nil {
			err = store.Sync(ctx, clustersKey)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open ledger: %w", err)
	}

	res, err := store.Query(ctx, query.Query{Prefix: clustersKey.String(), KeysOnly: true})
	if err != nil {
		return nil, fmt.Errorf("list clusters: %w", err)
	}

	all, err := res.Rest()
	if err != nil {
		return nil, fmt.Errorf("list clusters: %w", err)
	}

	for _, e := range all {
		if name := ds.RawKey(e.Key).BaseNamespace(); name != cluster {
			l.others = append(l.others, replicasKey(name))
		}
	}
	return l, nil
}

func replicasKey(cluster string) ds.Key { return ds.NewKey("/tracker/items/" + cluster) }

// Get returns a replica's entry, or the zero value if there is none.
func (l *Ledger) Get(ctx context.Context, c cid.Cid) (Entry, error) {
	return getEntry(ctx, l.store, entryKey(l.replicas, c))
}

func entryKey(items ds.Key, c cid.Cid) ds.Key {
	return ds.RawKey(items.String() + "/" + pinset.CIDText(c))
}

func getEntry(ctx context.Context, store ds.Read, at ds.Key) (e Entry, err error) {
	b, err := store.Get(ctx, at)
	if errors.Is(err, ds.ErrNotFound) {
		return Entry{}, nil
	}
	if err == nil {
		e, err = decode(b)
	}
	if err != nil {
		return Entry{}, fmt.Errorf("read ledger entry %s: %w", at.Name(), err)
	}
	return e, nil
}

// Put writes changes and syncs them to disk.
func (l *Ledger) Put(ctx context.Context, changes ...Change) error {
	if len(changes) == 0 {
		return nil
	}
	if err := l.Note(ctx, changes...); err != nil {
		return err
	}
	return l.Sync(ctx)
}

// Note writes changes without waiting for the disk, so a crash can undo them. Use Note
// only for what the tracker can find out again from the node.
func (l *Ledger) Note(ctx context.Context, changes ...Change) error {
	defer l.unsynced.Store(true)
	return l.write(ctx, changes)
}

// Flush syncs all changes to disk that were passed to Note. After a write has failed, it
// returns an error until the disk can be written again.
func (l *Ledger) Flush(ctx context.Context) error {
	if !l.unsynced.Load() {
		return nil
	}
	return l.Sync(ctx)
}

// Sync waits until all changes are on disk.
func (l *Ledger) Sync(ctx context.Context) error {
	l.unsynced.Store(false) // reset this before the sync, because changes that are written during the sync set it again
	if err := l.store.Sync(context.WithoutCancel(ctx), l.replicas); err != nil {
		l.unsynced.Store(true)
		return fmt.Errorf("sync ledger: %w", err)
	}
	return nil
}

func (l *Ledger) write(ctx context.Context, changes []Change) error {
	ctx = context.WithoutCancel(ctx)
	b, err := l.store.Batch(ctx)
	var heads *[]byte
	if err == nil {
		heads, err = l.putHeads(ctx, b)
	}

	for _, c := range changes {
		at := entryKey(l.replicas, c.CID)
		var raw []byte
		switch {
		case err != nil:
		case c.New.State == pinset.StatusUndefined:
			err = b.Delete(ctx, at)
		default:
			if raw, err = encode(c.New); err == nil {
				err = b.Put(ctx, at, raw)
			}
		}
	}

	if err == nil {
		err = b.Commit(ctx)
	}
	if err != nil {
		return fmt.Errorf("write ledger: %w", err)
	}

	l.storedHeads.Store(heads)
	return nil
}

// Replica is a CID with its ledger entry.
type Replica struct {
	CID   cid.Cid // always a CIDv1
	Entry Entry
}

// All streams all entries of the ledger, sorted by the text of their CIDs. Changes made
// during the iteration can be missing.
func (l *Ledger) All(ctx context.Context) iter.Seq2[Replica, error] { return l.list(ctx, l.replicas) }

// CIDs is like All, but much faster, because it does not decode the entries.
func (l *Ledger) CIDs(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return scan(ctx, l.store, l.replicas, readCID)
}

// AllOthers streams all entries in the ledgers of clusters that this peer has left.
func (l *Ledger) AllOthers(ctx context.Context) iter.Seq2[Replica, error] {
	return func(yield func(Replica, error) bool) {
		for _, items := range l.others {
			for it, err := range l.list(ctx, items) {
				if !yield(it, err) || err != nil {
					return
				}
			}
		}
	}
}

// TakeGarbage moves all entries of garbage from the ledgers of former clusters to this ledger.
// See Entry.IsGarbage.
func (l *Ledger) TakeGarbage(ctx context.Context) error {
	var taken []Change
	var old []ds.Key
	for _, items := range l.others {
		for it, err := range l.list(ctx, items) {
			if err != nil {
				return err
			}
			if !it.Entry.IsGarbage() {
				continue
			}

			own, err := l.Get(ctx, it.CID)
			if err != nil {
				return err
			}
			if own.State == pinset.StatusUndefined {
				taken = append(taken, Change{CID: it.CID, New: it.Entry})
			}
			old = append(old, entryKey(items, it.CID))
		}
	}

	err := l.Put(ctx, taken...) // write before the old entries are deleted, so that a crash loses none
	for _, at := range old {
		if err == nil {
			err = l.store.Delete(ctx, at)
		}
	}

	if err != nil {
		return fmt.Errorf("move the entries of unpinned data to this ledger: %w", err)
	}
	return nil
}

func (l *Ledger) list(ctx context.Context, items ds.Key) iter.Seq2[Replica, error] {
	return scan(ctx, l.store, items, readReplica)
}

// scan yields the result of read for each entry below a key.
func scan[T any](ctx context.Context, store ds.Read, items ds.Key, read func(query.Result) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		res, err := store.Query(ctx, query.Query{Prefix: items.String(), Orders: []query.Order{query.OrderByKey{}}})
		if err != nil {
			var none T
			yield(none, fmt.Errorf("list ledger: %w", err))
			return
		}
		defer res.Close()

		for {
			r, ok := res.NextSync()
			if !ok {
				return
			}
			it, err := read(r)
			if err != nil {
				err = fmt.Errorf("list ledger: %w", err)
			}
			if !yield(it, err) || err != nil {
				return
			}
		}
	}
}

func readCID(r query.Result) (cid.Cid, error) {
	if r.Error != nil {
		return cid.Undef, r.Error
	}
	c, err := pinset.ParseCID(r.Key[strings.LastIndexByte(r.Key, '/')+1:])
	if err != nil {
		return cid.Undef, fmt.Errorf("entry %s: %w", r.Key, err)
	}
	return pinset.V1(c), nil
}

func readReplica(r query.Result) (Replica, error) {
	c, err := readCID(r)
	if err != nil {
		return Replica{}, err
	}
	e, err := decode(r.Value)
	if err != nil {
		return Replica{}, fmt.Errorf("entry %s: %w", r.Key, err)
	}
	return Replica{CID: c, Entry: e}, nil
}

// Others returns a replica's entries in the ledgers of clusters that this peer has left.
func (l *Ledger) Others(ctx context.Context, c cid.Cid) ([]Entry, error) {
	var out []Entry
	for _, items := range l.others {
		e, err := getEntry(ctx, l.store, entryKey(items, c))
		if err != nil {
			return nil, err
		}
		if e.Exists() {
			out = append(out, e)
		}
	}
	return out, nil
}

// InBatches yields the replicas in groups of the given size. It reuses the slice.
func InBatches(items iter.Seq2[Replica, error], size int) iter.Seq2[[]Replica, error] {
	return func(yield func([]Replica, error) bool) {
		var batch []Replica
		for it, err := range items {
			if err != nil {
				yield(nil, err)
				return
			}
			if batch = append(batch, it); len(batch) == size {
				if !yield(batch, nil) {
					return
				}
				batch = batch[:0]
			}
		}

		if len(batch) > 0 {
			yield(batch, nil)
		}
	}
}
