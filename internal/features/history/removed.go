package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxRemovedPins = 1_000_000
	maxRemovals    = 100_000 // maximum number of records; each record contains the pins that one change removed
)

const removedPrefix = "/history/removed/"

// removedPins stores one record for each change that removed pins.
type removedPins struct {
	store ds.Datastore

	mu    sync.Mutex
	index []removal // sorted by key, so the oldest removal comes first
	count int       // number of pins in all records

	numbering sync.Mutex                // guards the fields below
	highest   map[pinset.ItemKey]uint64 // see HighestRemoved
	uploads   map[uint64]int64          // when an upload was last removed, in Unix seconds, by uploadKey
	numbered  string                    // key of the last record that both have
}

type removal struct {
	key  string
	at   int64 // time of the removal in Unix seconds
	pins int
}

type removalRecord struct {
	Author []byte              `cbor:"by"`
	Seq    uint64              `cbor:"seq"`
	At     int64               `cbor:"at"`
	Pins   []pinset.RemovedKey `cbor:"pins"`
	Kind   Change              `cbor:"kind,omitempty"` // if set, the pins were only changed, and the values are the old ones
	IsAct  bool                `cbor:"act,omitempty"`  // whether the delta has a mark; see pinset.MarkAct
}

func openRemovedPins(ctx context.Context, store ds.Datastore) (*removedPins, error) {
	p := &removedPins{store: store, highest: map[pinset.ItemKey]uint64{}, uploads: map[uint64]int64{}}
	rows, err := store.Query(ctx, query.Query{Prefix: removedPrefix})
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	for row := range rows.Next() {
		if row.Error != nil {
			return nil, row.Error
		}
		var r removalRecord
		if cbor.Unmarshal(row.Value, &r) == nil { // skip damaged records
			p.index = append(p.index, removal{row.Key, r.At, len(r.Pins)})
			p.count += len(r.Pins)
		}
	}

	slices.SortFunc(p.index, func(a, b removal) int { return strings.Compare(a.key, b.key) })
	return p, nil
}

// add stores a record. The names of later records must sort after those of earlier ones.
func (p *removedPins) add(ctx context.Context, name string, rec removalRecord) error {
	if len(rec.Pins) == 0 {
		return nil
	}
	key := removedPrefix + name
	raw, err := cbor.Marshal(rec)
	if err == nil {
		err = p.store.Put(ctx, ds.NewKey(key), raw)
	}
	if err != nil {
		return fmt.Errorf("store removed items: %w", err)
	}

	p.mu.Lock()
	if i, exists := slices.BinarySearchFunc(p.index, key, func(r removal, k string) int { return strings.Compare(r.key, k) }); !exists {
		p.index = slices.Insert(p.index, i, removal{key, rec.At, len(rec.Pins)})
		p.count += len(rec.Pins)
	}

	// Deleting records is slow, so do it only when a limit is exceeded by 1/64.
	tooMany := p.count > maxRemovedPins+maxRemovedPins/64 || len(p.index) > maxRemovals+maxRemovals/64
	p.mu.Unlock()
	if tooMany {
		return p.prune(ctx, time.Time{})
	}
	return nil
}

// prune deletes all removals before the given time, and the oldest if there are too many.
func (p *removedPins) prune(ctx context.Context, before time.Time) error {
	p.mu.Lock()
	n := 0
	left := p.count
	for n < len(p.index) && (p.index[n].at < before.Unix() || left > maxRemovedPins || len(p.index)-n > maxRemovals) {
		left -= p.index[n].pins
		n++
	}

	expired := slices.Clone(p.index[:n])
	p.mu.Unlock()
	for _, r := range expired {
		if err := p.store.Delete(ctx, ds.NewKey(r.key)); err != nil {
			return fmt.Errorf("delete removed items: %w", err)
		}
	}

	if n == 0 {
		return nil
	}
	p.mu.Lock()
	p.index = slices.Delete(p.index, 0, n)
	p.count = left
	p.mu.Unlock()
	if g, ok := p.store.(ds.GCDatastore); ok {
		return g.CollectGarbage(ctx)
	}
	return nil
}

// latest returns the newest removals, sorted from old to new.
func (p *removedPins) latest(limit int) []removal {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.index[max(0, len(p.index)-limit):])
}

// after returns the removals that are newer than the one with a key.
func (p *removedPins) after(key string) []removal {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.index[sort.Search(len(p.index), func(i int) bool { return p.index[i].key > key }):])
}

// contains reports whether a pin was removed after the given time. It searches only the
// latest 50 removals.
func (p *removedPins) contains(ctx context.Context, key string, since time.Time) bool {
	for _, row := range slices.Backward(p.latest(50)) {
		if row.at < since.Unix() {
			return false
		}
		rec, err := p.read(ctx, row.key)
		if err == nil && slices.ContainsFunc(rec.Pins, func(k pinset.RemovedKey) bool { return k.Key == key }) {
			return true
		}
	}
	return false
}

func (p *removedPins) read(ctx context.Context, key string) (rec removalRecord, err error) {
	raw, err := p.store.Get(ctx, ds.NewKey(key))
	if err == nil {
		err = cbor.Unmarshal(raw, &rec)
	}
	return rec, err
}

// Removed yields the removed pins that can be restored, the latest removal first.
func (h *History) Removed(ctx context.Context, f RemovedFilter) iter.Seq2[Removed, error] {
	return func(yield func(Removed, error) bool) {
		_ = h.readLog(ctx) // before the first result, record the latest removals; ignore the error, because recordHistory logs it and retries
		retention := h.retention()
		oldest := h.cfg.Clock.Now().Add(-retention).Unix()
		makers := sync.OnceValue(func() map[string]peer.ID { return h.makersOfWithdrawals(ctx) })
		seen := map[string]bool{}
		p := h.removed
		for _, row := range slices.Backward(p.latest(maxRemovals)) {
			if row.at < oldest {
				return
			}
			rec, err := p.read(ctx, row.key)
			if errors.Is(err, ds.ErrNotFound) {
				continue // prune has deleted the record in the meantime
			}
			if err != nil {
				yield(Removed{}, pinset.Wrap(pinset.KindUnavailable, err, "list removed items"))
				return
			}

			for _, g := range rec.Pins {
				if seen[g.Key] {
					continue
				}
				seen[g.Key] = true
				r := Removed{By: peer.ID(rec.Author), At: time.Unix(rec.At, 0).UTC(), Change: rec.Kind}
				r.RestorableUntil = r.At.Add(retention)
				if rec.IsAct {
					r.Act = strings.TrimPrefix(row.key, removedPrefix)
				}
				if r.Pin, err = pinset.Check(g.Key, g.Value); err != nil {
					continue
				}

				// The versions of a withdrawal go one by one, by the hand of any writer, as their replacements get their copies.
				if id := r.Pin.Withdrawal(); id != "" {
					r.Act, r.By = id, cmp.Or(makers()[id], r.By)
				}
				if !f.Match(&r) || !h.isStillRemoved(ctx, &r) {
					continue
				}
				r.ItemStays = r.WasRemoved() && pinset.HasOtherVersion(ctx, h.state, r.Pin.ItemKey())
				if !yield(r, nil) {
					return
				}
			}
		}
	}
}

// HighestRemoved returns the highest Number among the removed versions of an item that this peer remembers.
func (h *History) HighestRemoved(ctx context.Context, item pinset.ItemKey) (n uint64, exists bool) {
	_ = h.readLog(ctx) // as in Removed
	p := h.removed
	p.numbering.Lock()
	defer p.numbering.Unlock()

	_ = p.readNew(ctx) // the next call tries again
	n, exists = p.highest[item]
	return n, exists
}

// WasUploaded reports whether this peer remembers the removal of an upload that strangers do not know. In doubt, it does.
func (h *History) WasUploaded(ctx context.Context, k cid.Cid) bool {
	p := h.removed
	p.numbering.Lock()
	defer p.numbering.Unlock()

	err := p.readNew(ctx)
	return err != nil || p.uploads[uploadKey(k)] >= h.cfg.Clock.Now().Add(-h.retention()).Unix()
}

var uploadSeed = maphash.MakeSeed()

func uploadKey(k cid.Cid) uint64 { return maphash.Bytes(uploadSeed, k.Hash()) }

// readNew reads each record once, and only when somebody asks. p.numbering must be held.
func (p *removedPins) readNew(ctx context.Context) error {
	for _, row := range p.after(p.numbered) {
		rec, err := p.read(ctx, row.key)
		if err != nil && !errors.Is(err, ds.ErrNotFound) {
			return err
		}

		for _, g := range rec.Pins {
			v, err := pinset.Check(g.Key, g.Value)
			if err != nil || v.IsPlaceholder() {
				continue
			}
			if v.MayFollowAnother() {
				p.highest[v.ItemKey()] = max(p.highest[v.ItemKey()], v.Number)
			}
			if v.IsUploaded() && !v.IsPublic() {
				p.uploads[uploadKey(v.CID)] = row.at
			}
		}
		p.numbered = row.key
	}
	return nil
}

// FormerPins yields each recorded value of a removed pin, even if its CID is pinned again.
func (h *History) FormerPins(ctx context.Context) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		_ = h.readLog(ctx) // as in Removed
		for _, row := range h.removed.latest(maxRemovals) {
			rec, err := h.removed.read(ctx, row.key)
			if err != nil && !errors.Is(err, ds.ErrNotFound) { // prune can have deleted the record
				yield(pinset.Pin{}, pinset.Wrap(pinset.KindUnavailable, err, "list removed items"))
				return
			}

			for _, g := range rec.Pins {
				if p, err := pinset.Check(g.Key, g.Value); err == nil && !yield(p, nil) {
					return
				}
			}
		}
	}
}

// isStillRemoved reports whether nobody has undone a removal.
func (h *History) isStillRemoved(ctx context.Context, r *Removed) bool {
	pins, err := h.state.PinsOf(ctx, r.Pin.CID)
	if err != nil {
		return false
	}

	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Owner == r.Pin.Owner })
	switch {
	case r.WasRemoved():
	case i < 0:
		return false
	case pins[i].ExpiresBefore(r.Pin):
		r.Change = EarlierExpiry
		r.DataUntil = pins[i].ExpireAt
		return true
	default:
		r.Change = OneCopy
		r.DataUntil = r.At.Add(h.trashTime())
		return isCut(h.reports.View(), r.Pin, pins[i])
	}
	return i < 0
}
