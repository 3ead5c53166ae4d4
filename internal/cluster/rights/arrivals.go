package rights

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/stored"
)

// arrivals records when each change of rights has arrived at this peer. The author's own word
// about the time would be worthless, because it is needed when its key was stolen.
type arrivals struct {
	stored stored.Value[arrivalsRecord]

	mu    sync.Mutex
	noted *identity.Authority        // the last one that note has seen
	first int64                      // when this peer first had the whole state; 0 if it has not yet
	at    map[identity.EntryID]int64 // in Unix milliseconds; 0 for those that came with the first sync
}

type arrivalsRecord struct {
	First   int64          `cbor:"first"`
	Entries []arrivalEntry `cbor:"rows"`
}

type arrivalEntry struct {
	_  struct{} `cbor:",toarray"`
	ID []byte
	At int64
}

func arrivalsKey() ds.Key { return ds.NewKey("/arrivals") }

// openArrivals reads the stored times, and begins anew if they are damaged.
func openArrivals(ctx context.Context, store ds.Datastore) (*arrivals, error) {
	ar := &arrivals{stored: stored.CBOR[arrivalsRecord](store, arrivalsKey()), at: map[identity.EntryID]int64{}}
	rec, err := ar.stored.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("read arrival times: %w", err)
	}
	ar.first = rec.First
	for _, r := range rec.Entries {
		if len(r.ID) == len(identity.EntryID{}) {
			ar.at[identity.EntryID(r.ID)] = r.At
		}
	}
	return ar, nil
}

// note records the present time for the entries that are new.
func (ar *arrivals) note(ctx context.Context, a *identity.Authority, now time.Time) error {
	ar.mu.Lock()
	defer ar.mu.Unlock()
	if a == ar.noted {
		return nil
	}

	at := maps.Clone(ar.at)
	rec := arrivalsRecord{First: ar.first}
	when := now.UnixMilli()
	if rec.First == 0 {
		rec.First, when = when, 0
	}

	for _, id := range a.Grants() {
		if _, known := at[id]; !known {
			at[id] = when
		}
	}

	if len(at) > len(ar.at) || rec.First != ar.first {
		if err := ar.save(ctx, rec, at); err != nil {
			return fmt.Errorf("write arrival times: %w", err)
		}
	}

	ar.noted = a
	ar.first = rec.First
	ar.at = at
	return nil
}

func (ar *arrivals) save(ctx context.Context, rec arrivalsRecord, at map[identity.EntryID]int64) error {
	for id, when := range at {
		rec.Entries = append(rec.Entries, arrivalEntry{ID: id[:], At: when})
	}
	return ar.stored.SaveAndSync(ctx, rec)
}

// isSince reports whether an entry has arrived at the given time or later.
func (ar *arrivals) isSince(id identity.EntryID, from time.Time) bool {
	ar.mu.Lock()
	defer ar.mu.Unlock()
	at, known := ar.at[id]
	if !known {
		return ar.first != 0 // it has just arrived
	}
	return at != 0 && at >= from.UnixMilli()
}

// firstSync returns the time before which this peer knows no arrival times.
func (ar *arrivals) firstSync() time.Time {
	ar.mu.Lock()
	defer ar.mu.Unlock()
	return time.UnixMilli(ar.first)
}

// timeOf returns when an entry has arrived, or zero if it came with the first sync.
func (ar *arrivals) timeOf(id identity.EntryID, now time.Time) time.Time {
	ar.mu.Lock()
	defer ar.mu.Unlock()
	switch at, known := ar.at[id]; {
	case !known && ar.first != 0:
		return now
	case at != 0:
		return time.UnixMilli(at)
	}
	return time.Time{}
}
