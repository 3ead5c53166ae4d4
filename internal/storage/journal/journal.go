// Package journal stores the latest records of a history on disk.
package journal

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
)

// Journal keeps the latest records of one kind. It is safe for concurrent use.
type Journal[T any] struct {
	store  ds.Datastore
	prefix string
	limit  int

	mu      sync.Mutex
	records []T
	numbers []uint64      // numbers under which the records are stored
	unsaved int           // number of records at the end of the list that are not on disk yet, because saving them failed
	added   chan struct{} // closed when a record is added
}

// Open reads the records whose keys begin with the prefix, except damaged ones.
func Open[T any](ctx context.Context, store ds.Datastore, prefix string, limit int) (*Journal[T], error) {
	j := &Journal[T]{store: store, prefix: prefix, limit: limit, added: make(chan struct{})}
	found := map[uint64]T{}
	rows, err := store.Query(ctx, query.Query{Prefix: prefix})
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	for row := range rows.Next() {
		if row.Error != nil {
			return nil, row.Error
		}
		var r T
		number, err := strconv.ParseUint(ds.RawKey(row.Key).Name(), 16, 64)
		if err == nil && json.Unmarshal(row.Value, &r) == nil {
			found[number] = r
		}
	}

	j.numbers = slices.Sorted(maps.Keys(found))
	for _, number := range j.numbers {
		j.records = append(j.records, found[number])
	}
	return j, nil
}

func (j *Journal[T]) key(number uint64) ds.Key {
	return ds.NewKey(fmt.Sprintf("%s/%016x", j.prefix, number))
}

// Add adds a record. If it cannot be saved, it stays in memory until the next try.
func (j *Journal[T]) Add(ctx context.Context, r T) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	number := uint64(1)
	if n := len(j.numbers); n > 0 {
		number = j.numbers[n-1] + 1
	}

	j.records = append(j.records, r)
	j.numbers = append(j.numbers, number)
	close(j.added)
	j.added = make(chan struct{})
	for j.unsaved++; j.unsaved > 0; j.unsaved-- {
		i := len(j.records) - j.unsaved
		raw, err := json.Marshal(j.records[i])
		if err == nil {
			err = j.store.Put(ctx, j.key(j.numbers[i]), raw)
		}
		if err != nil {
			return err
		}
	}

	for len(j.records) > j.limit {
		if err := j.store.Delete(ctx, j.key(j.numbers[0])); err != nil {
			return err
		}
		j.records = j.records[1:]
		j.numbers = j.numbers[1:]
	}
	return nil
}

// Records returns all records, the oldest first, and a channel that is closed when there
// is a new one. The caller must not change the records.
func (j *Journal[T]) Records() ([]T, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clip(j.records), j.added
}

// Latest returns the latest record, or the zero value if there is none.
func (j *Journal[T]) Latest() (r T) {
	if all, _ := j.Records(); len(all) > 0 {
		r = all[len(all)-1]
	}
	return r
}
