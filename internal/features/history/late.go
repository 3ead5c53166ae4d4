package history

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// A change is late if its author was no writer any more when it arrived. It stays in the merge,
// because other peers may have got it in time. But each peer warns, and a writer's peer writes the
// earlier values again. Several peers can do that at once, because they write the same values.

const (
	// A peer that is catching up may not have got the restore of a pin yet, or its later removal.
	// So it waits until no delta has arrived for lateQuiet, but for at most lateTimeout.
	lateQuiet   = 3 * time.Second
	lateTimeout = time.Minute

	lateWarning = 24 * time.Hour // how long health reports a late change
	undoBatch   = 500            // maximum number of changes in one commit

	lateValues  = "/history/late/values"
	lateAuthors = "/history/late/authors"
)

// LateChangeCode is the code of the health finding about changes by a former writer.
const LateChangeCode = "late-change"

// lateValue is what a key had before the first late change that is not undone yet.
type lateValue struct {
	Value []byte `cbor:"v,omitempty"` // nil if the key was new
	Epoch uint64 `cbor:"epoch"`
	Block uint64 `cbor:"block"` // position of the latest such change in the log
}

// lateAuthor says when late changes of one member have arrived, in Unix seconds.
type lateAuthor struct {
	First   int64 `cbor:"first"`
	Last    int64 `cbor:"last"`
	Records bool  `cbor:"records,omitempty"` // whether it has changed records, and not only pins
}

// lateChanges stores the late changes, so that a restart loses none.
type lateChanges struct {
	store ds.Datastore

	mu        sync.Mutex
	values    map[string]lateValue  // by key
	authors   map[string]lateAuthor // by a slash and the text of the peer ID
	since     time.Time             // when this run began to wait with values, or zero
	lastEntry time.Time             // when the latest log entry was read
}

func openLateChanges(ctx context.Context, store ds.Datastore) (l *lateChanges, err error) {
	l = &lateChanges{store: store}
	if l.values, err = readAll[lateValue](ctx, store, lateValues); err != nil {
		return nil, err
	}
	l.authors, err = readAll[lateAuthor](ctx, store, lateAuthors)
	return l, err
}

// readAll returns the undamaged values below a prefix, by the rest of their keys.
func readAll[T any](ctx context.Context, store ds.Datastore, prefix string) (map[string]T, error) {
	all := map[string]T{}
	for row, err := range ds.QueryIter(ctx, store, query.Query{Prefix: prefix}) {
		if err != nil {
			return nil, err
		}
		var v T
		if cbor.Unmarshal(row.Value, &v) == nil {
			all[strings.TrimPrefix(row.Key, prefix)] = v
		}
	}
	return all, nil
}

func (l *lateChanges) put(ctx context.Context, key string, v any) error {
	raw, err := cbor.Marshal(v)
	if err == nil {
		err = l.store.Put(ctx, ds.RawKey(key), raw)
	}
	if err != nil {
		return fmt.Errorf("write the record of removed and changed items: %w", err)
	}
	return nil
}

// note processes the next log entry.
func (l *lateChanges) note(ctx context.Context, e pinset.LogEntry, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastEntry = now
	if e.Revoked {
		return l.add(ctx, e, now)
	}
	if len(l.values) == 0 {
		return nil
	}

	settled := removedOnPurpose(e, now)
	if !e.Concurrent { // otherwise the late value can still win
		settled = append(settled, e.Written...)
	}
	return l.forget(ctx, settled)
}

// removedOnPurpose returns the keys that a log entry removes, except pins that have expired. Any
// writer's peer removes those by itself.
func removedOnPurpose(e pinset.LogEntry, now time.Time) []string {
	expired := map[string]bool{}
	for _, r := range e.Removed {
		expired[r.Key] = hasExpired(r.Key, r.Value, now.Add(clockSlack))
	}
	return slices.DeleteFunc(slices.Clone(e.Deleted), func(key string) bool { return expired[key] })
}

func hasExpired(key string, value []byte, now time.Time) bool {
	p, err := pinset.Check(key, value)
	return err == nil && p.Expired(now)
}

// add stores the earlier values of a late change. l.mu must be held.
func (l *lateChanges) add(ctx context.Context, e pinset.LogEntry, now time.Time) error {
	by := "/" + e.Author.String()
	author := l.authors[by]
	matters := len(e.Written) > 0
	if now.Sub(time.Unix(author.Last, 0)) > lateWarning {
		author = lateAuthor{First: now.Unix()}
	}

	for _, b := range e.Before {
		if hasExpired(b.Key, b.Value, now) {
			continue
		}
		v, known := l.values[b.Key]
		if !known {
			v.Value = b.Value
		}

		v.Epoch = e.Next.Epoch
		v.Block = e.Block
		if err := l.put(ctx, lateValues+b.Key, v); err != nil {
			return err
		}

		l.values[b.Key] = v
		matters = true
		author.Records = author.Records || strings.HasPrefix(b.Key, pinset.RecordPrefix)
	}

	if !matters {
		return nil
	}
	author.Last = now.Unix()
	l.authors[by] = author
	return l.put(ctx, lateAuthors+by, author)
}

// forget deletes the values of some keys. l.mu must be held.
func (l *lateChanges) forget(ctx context.Context, keys []string) error {
	for _, key := range keys {
		if _, ok := l.values[key]; !ok {
			continue
		}
		if err := l.store.Delete(ctx, ds.RawKey(lateValues+key)); err != nil {
			return fmt.Errorf("write the record of removed and changed items: %w", err)
		}
		delete(l.values, key)
	}
	return nil
}

// finish is like forget, but takes l.mu.
func (l *lateChanges) finish(ctx context.Context, keys []string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.forget(ctx, keys)
}

// nextLook returns a channel that tells when to call due again. It is nil if nothing waits.
func (l *lateChanges) nextLook() <-chan time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.values) == 0 {
		return nil
	}
	return time.After(lateQuiet)
}

// due returns all values once it is time to restore them.
func (l *lateChanges) due(now time.Time) map[string]lateValue {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.values) == 0 {
		l.since = time.Time{}
		return nil
	}
	if l.since.IsZero() {
		l.since, l.lastEntry = now, now
	}
	if now.Sub(l.lastEntry).Abs() < lateQuiet && now.Sub(l.since).Abs() < lateTimeout {
		return nil
	}

	l.since = time.Time{}
	return maps.Clone(l.values)
}

// undoLateChanges writes the values again that late changes have removed or replaced.
func (h *History) undoLateChanges(ctx context.Context) error {
	h.reading.Lock()
	defer h.reading.Unlock()
	values := h.late.due(h.cfg.Clock.Monotonic())
	keys := slices.Sorted(maps.Keys(values))
	if len(keys) == 0 || !h.state.Authority().IsWriter(h.self) {
		return h.late.finish(ctx, keys)
	}
	if err := h.dropUnwanted(ctx, values); err != nil {
		return err
	}

	for group := range slices.Chunk(keys, undoBatch) {
		if err := h.undo(ctx, group, values); err != nil {
			return fmt.Errorf("undo the changes of a former writer: %w", err)
		}
		if err := h.late.finish(ctx, group); err != nil {
			return err
		}
	}
	return nil
}

// dropUnwanted deletes the values of keys that a writer had already removed, without the author of
// the late change knowing it.
func (h *History) dropUnwanted(ctx context.Context, values map[string]lateValue) error {
	for e, err := range h.state.History(ctx, pinset.LogPosition{}) {
		if err != nil {
			return err
		}
		if e.Revoked {
			continue
		}

		for _, key := range removedOnPurpose(e, h.cfg.Clock.Now()) {
			v, ok := values[key]
			if !ok || v.Epoch != e.Next.Epoch {
				continue
			}
			knew, err := h.state.DescendsFrom(ctx, v.Block, e.Block)
			if err != nil {
				return err
			}
			if !knew {
				delete(values, key)
			}
		}
	}
	return nil
}

// undo writes the values of those keys that no writer has set since.
func (h *History) undo(ctx context.Context, keys []string, values map[string]lateValue) error {
	var ops []pinset.Op
	for _, key := range keys {
		if values[key].Value == nil {
			continue
		}
		author, _, err := h.state.Origin(ctx, key)
		switch {
		case err == nil && h.state.Authority().IsWriter(author):
		case err == nil, pinset.KindOf(err) == pinset.KindNotFound:
			ops = append(ops, pinset.Op{Key: key, Value: values[key].Value})
		default:
			return err
		}
	}

	if len(ops) == 0 {
		return nil
	}
	h.log.Info("restoring what a former writer has removed or changed", "count", len(ops))
	_, err := h.state.Commit(ctx, ops...)
	return err
}

// LateHealth warns about each member whose late changes have arrived recently.
func (h *History) LateHealth() (out []health.Finding) {
	h.late.mu.Lock()
	authors := maps.Clone(h.late.authors)
	h.late.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(authors)) {
		id, err := peer.Decode(key[1:])
		if a := authors[key]; err == nil && h.cfg.Clock.Now().Sub(time.Unix(a.Last, 0)) < lateWarning {
			out = append(out, h.lateFinding(id, a))
		}
	}
	return out
}

func (h *History) lateFinding(id peer.ID, a lateAuthor) health.Finding {
	name := id.String()
	since := time.Unix(a.First, 0).UTC()
	if r, ok := h.state.Authority().LastRecord(id); ok {
		name = r.Name
	}

	f := kindLateChange.Found(health.Args{"member": name, "id": id, "time": since.Format(time.RFC3339)}).About(name).From(since)
	if a.Records {
		f.Todo = pinset.Advise("%s\nAlso check the share links, sources and rules. A share link that they have ended works again", f.Todo)
	}
	return f
}
