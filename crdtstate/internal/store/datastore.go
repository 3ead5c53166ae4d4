package store

import (
	"bytes"
	"context"
	"errors"
	"sync"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
)

// Datastore makes a DB usable as a datastore of go-datastore. It stores the same entries
// as go-ds-badger and go-ds-pebble do.
type Datastore struct {
	mu     sync.RWMutex // read-locked to use db; locked to close db
	db     DB
	closed bool
}

var _ ds.Batching = (*Datastore)(nil)

// NewDatastore returns a Datastore whose method Close also closes the DB.
func NewDatastore(db DB) *Datastore { return &Datastore{db: db} }

var errClosed = errors.New("the datastore is closed")

func (d *Datastore) use(ctx context.Context, f func(DB) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.closed {
		return errClosed
	}
	return f(d.db)
}

func (d *Datastore) Get(ctx context.Context, key ds.Key) (value []byte, err error) {
	err = d.use(ctx, func(db DB) error {
		value, err = db.Get(key.Bytes())
		return err
	})
	if errors.Is(err, ErrNotFound) {
		err = ds.ErrNotFound
	}
	return value, err
}

func (d *Datastore) Has(ctx context.Context, key ds.Key) (bool, error) {
	_, err := d.Get(ctx, key)
	if errors.Is(err, ds.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (d *Datastore) GetSize(ctx context.Context, key ds.Key) (int, error) {
	v, err := d.Get(ctx, key)
	if err != nil {
		return -1, err
	}
	return len(v), nil
}

// Put implements ds.Datastore. The write is durable after the next Sync.
func (d *Datastore) Put(ctx context.Context, key ds.Key, value []byte) error {
	var b Batch
	b.Put(key.Bytes(), value)
	return d.apply(ctx, &b, false)
}

func (d *Datastore) Delete(ctx context.Context, key ds.Key) error {
	var b Batch
	b.Delete(key.Bytes())
	return d.apply(ctx, &b, false)
}

// Sync implements ds.Datastore. It ignores the prefix and syncs everything.
func (d *Datastore) Sync(ctx context.Context, _ ds.Key) error {
	return d.apply(ctx, new(Batch), true)
}

func (d *Datastore) apply(ctx context.Context, b *Batch, durable bool) error {
	return d.use(ctx, func(db DB) error { return db.Apply(b, durable) })
}

func (d *Datastore) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil
	}
	d.closed = true
	return d.db.Close()
}

func (d *Datastore) Batch(context.Context) (ds.Batch, error) { return &datastoreBatch{store: d}, nil }

type datastoreBatch struct {
	store *Datastore
	Batch
}

func (b *datastoreBatch) Put(_ context.Context, key ds.Key, value []byte) error {
	b.Batch.Put(key.Bytes(), value)
	return nil
}

func (b *datastoreBatch) Delete(_ context.Context, key ds.Key) error {
	b.Batch.Delete(key.Bytes())
	return nil
}

func (b *datastoreBatch) Commit(ctx context.Context) error {
	err := b.store.apply(ctx, &b.Batch, false)
	b.Batch = Batch{}
	return err
}

const entriesPerPage = 256 // number of entries that a query reads at once

// Query returns the results in the order of their keys, unless the query asks for another
// order. Entries that change during the query may or may not be included.
func (d *Datastore) Query(ctx context.Context, q query.Query) (query.Results, error) {
	prefix := ds.NewKey(q.Prefix).String()
	if prefix != "/" {
		prefix += "/"
	}

	ctx = context.WithoutCancel(ctx) // the results are read later, when the caller may have cancelled ctx
	from, to := []byte(prefix), PrefixEnd([]byte(prefix))
	var page, unread []query.Entry
	results := query.ResultsFromIterator(q, query.Iterator{Next: func() (query.Result, bool) {
		if len(unread) == 0 && from != nil {
			var err error
			if page, from, err = d.appendPage(ctx, page[:0], from, to, q.KeysOnly); err != nil {
				from = nil
				return query.Result{Error: err}, true
			}
			unread = page
		}
		if len(unread) == 0 {
			return query.Result{}, false
		}

		e := unread[0]
		unread = unread[1:]
		return query.Result{Entry: e}, true
	}})

	q.Prefix = ""
	if len(q.Orders) > 0 && isByKey(q.Orders[0]) {
		q.Orders = nil
	}
	return query.NaiveQueryApply(q, results), nil
}

// appendPage appends entries in [from, to) to page, up to entriesPerPage in total. It also
// returns the first key of the next page, or nil if there are no more entries.
func (d *Datastore) appendPage(ctx context.Context, page []query.Entry, from, to []byte, keysOnly bool) (_ []query.Entry, next []byte, err error) {
	err = d.use(ctx, func(db DB) error {
		return db.Scan(from, to, func(k, v []byte) error {
			if len(page) == entriesPerPage {
				next = bytes.Clone(k)
				return ErrStop
			}
			e := query.Entry{Key: string(k), Size: len(v)}
			if !keysOnly {
				e.Value = bytes.Clone(v)
			}
			page = append(page, e)
			return nil
		})
	})
	return page, next, err
}

func isByKey(o query.Order) bool {
	switch o.(type) {
	case query.OrderByKey, *query.OrderByKey:
		return true
	}
	return false
}
