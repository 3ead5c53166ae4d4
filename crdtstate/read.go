package crdtstate

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/pinset"
)

// Pin returns one owner's pin of a CID, or an error of KindNotFound. The result also
// contains fields that only newer pinfold versions know. They are kept if the caller
// changes the pin and writes it again.
func (s *State) Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error) {
	if err := pinset.ValidateOwner(owner); err != nil {
		return pinset.Pin{}, err
	}
	if err := ctx.Err(); err != nil {
		return pinset.Pin{}, err
	}

	key := pinset.Key(c, owner)
	var state merge.KeyState
	err := s.read(func(e *epoch.Epoch) (err error) {
		state, err = merge.ReadKeyState(e.DB(), key)
		return err
	})
	switch {
	case err != nil:
		return pinset.Pin{}, err
	case state.Value == nil && owner == "":
		return pinset.Pin{}, pinset.NotPinned(c)
	case state.Value == nil:
		return pinset.Pin{}, pinset.NotFound("%s is not pinned by %s", c, owner).WithCause(pinset.ErrNotPinned)
	}
	return pinset.Check(key, state.Value)
}

// PinsOf returns all owners' pins of a CID, sorted by key.
func (s *State) PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error) {
	c = pinset.V1(c)
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	from, to := merge.PinsOf(c)
	var pins []pinset.Pin
	err := s.read(func(e *epoch.Epoch) error {
		return e.DB().Scan(from, to, func(k, v []byte) error { return appendPin(&pins, k, v) })
	})
	if err != nil {
		return nil, err
	}
	return pins, nil
}

// appendPin decodes a store entry, and appends its pin to pins. It ignores removed pins.
func appendPin(pins *[]pinset.Pin, storeKey, data []byte) error {
	c, err := merge.DecodeKeyState(data)
	if err != nil || c.Value == nil {
		return err
	}
	p, err := decodePin(storeKey, c.Value)
	if err == nil {
		*pins = append(*pins, p)
	}
	return err
}

func decodePin(storeKey, value []byte) (pinset.Pin, error) {
	c, segment, err := merge.ParsePinKey(storeKey)
	if err != nil {
		return pinset.Pin{}, err
	}
	owner, err := pinset.ParseOwner(segment)
	if err != nil {
		return pinset.Pin{}, err
	}
	return pinset.Decode(c, owner, value)
}

// pinsPerPage is how many pins a list reads at once. The store is not locked while the
// caller processes them.
const pinsPerPage = 1024

// Pins yields the pins after the given key, or all pins if the key is empty. Pins that
// change meanwhile may or may not be included.
func (s *State) Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return s.pins(ctx, after, addNothing)
}

func addNothing(*epoch.Epoch, []pinset.Pin) error { return nil }

// SizedPins is like Pins, but also fills in sizes that members have measured and
// published. They replace the sizes in the pins.
func (s *State) SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return s.pins(ctx, after, s.addSizes)
}

// pins yields the pins after the given key, or all pins if the key is empty. Before it
// yields a page of pins, it calls the function finish, which can fill in their sizes.
func (s *State) pins(ctx context.Context, after string, finish func(*epoch.Epoch, []pinset.Pin) error) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		from, to, err := merge.PinsAfter(after)
		if err != nil {
			yield(pinset.Pin{}, pinset.Wrap(pinset.KindInvalid, err, "list items"))
			return
		}
		s.yieldRange(ctx, from, to, finish, yield)
	}
}

// yieldRange yields the pins in a range of store keys. It returns false if the list has to end.
func (s *State) yieldRange(ctx context.Context, from, to []byte, finish func(*epoch.Epoch, []pinset.Pin) error, yield func(pinset.Pin, error) bool) bool {
	var page []pinset.Pin
	for from != nil {
		page = page[:0]
		next, err := s.readPage(ctx, &page, from, to, finish)
		for _, p := range page {
			if !yield(p, nil) {
				return false
			}
		}
		if err != nil {
			yield(pinset.Pin{}, err)
			return false
		}
		from = next
	}
	return true
}

// readPage appends the next pins to a page, at most pinsPerPage. It returns the key at
// which the following page begins, or nil if there are no more pins.
func (s *State) readPage(ctx context.Context, page *[]pinset.Pin, from, to []byte, finish func(*epoch.Epoch, []pinset.Pin) error) (next []byte, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	err = s.read(func(e *epoch.Epoch) error {
		err := e.DB().Scan(from, to, func(k, v []byte) error {
			if len(*page) == pinsPerPage {
				next = bytes.Clone(k)
				return store.ErrStop
			}
			return appendPin(page, k, v)
		})
		if err != nil {
			return err
		}
		return finish(e, *page)
	})
	return next, err
}

// Records returns the values of all records whose key has the given prefix, by their keys; see
// pinset.RecordKind.
func (s *State) Records(ctx context.Context, prefix string) (map[string][]byte, error) {
	var out map[string][]byte
	err := s.read(func(e *epoch.Epoch) (err error) {
		out, err = epochRecords{e}.Records(ctx, prefix)
		return err
	})
	return out, err
}

// epochRecords reads records for a caller that has the epoch already.
type epochRecords struct{ *epoch.Epoch }

func (e epochRecords) Records(ctx context.Context, prefix string) (map[string][]byte, error) {
	from, err := merge.StoreKey(prefix)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}

	out := map[string][]byte{}
	return out, e.DB().Scan(from, store.PrefixEnd(from), func(k, v []byte) error {
		state, err := merge.DecodeKeyState(v)
		if err != nil || state.Value == nil {
			return err
		}
		key, err := merge.ParseStoreKey(k)
		out[key] = bytes.Clone(state.Value)
		return err
	})
}

// Origin returns the author and sequence number of the delta that set a key's value.
func (s *State) Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error) {
	if err := blocklog.CheckKey(key); err != nil {
		return "", 0, pinset.Wrap(pinset.KindInvalid, err, "read state")
	}
	if err := ctx.Err(); err != nil {
		return "", 0, err
	}

	err = s.read(func(e *epoch.Epoch) error {
		c, err := merge.ReadKeyState(e.DB(), key)
		if err != nil {
			return err
		}
		if c.Value == nil {
			return pinset.NotFound("%s was never added to the cluster, or was removed", key)
		}
		author, seq, err = e.Origin(key, c)
		return err
	})
	return author, seq, err
}

// QueryPins yields the pins that match q, in the order q.Order and after the cursor
// q.After. In a list by name, a pin renamed meanwhile may be missing or appear twice.
//
// A query for an exact name, for a kind, or for an owner other than the default one reads only
// those pins. Other queries read all.
func (s *State) QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		if !q.After.IsZero() && q.After.Order != q.Order {
			yield(pinset.Pin{}, pinset.Invalid("this cursor is for a list sorted by %s, not by %s", q.After.Order, q.Order))
			return
		}
		if q.Order != pinset.ByCID {
			if err := s.listSorted(ctx, q, func(p pinset.Pin) bool { return yield(p, nil) }); err != nil {
				yield(pinset.Pin{}, err)
			}
			return
		}

		for p, err := range s.candidates(ctx, &q, q.After.Key) {
			if err == nil && !q.Match(&p) {
				continue
			}
			if !yield(p, err) {
				return
			}
		}
	}
}

// The first page of a sorted list is small, because most callers need only a few pins.
const (
	firstSorted = 1000
	maxSorted   = 64_000
)

// listSorted reads the pins again for each page of the list, so that only one page must
// fit into memory.
func (s *State) listSorted(ctx context.Context, q pinset.PinQuery, yield func(pinset.Pin) bool) error {
	for size, more := firstSorted, true; more; size = min(8*size, maxSorted) {
		var page []sortedPin
		var err error
		if page, more, err = s.sortedPage(ctx, q, size); err != nil {
			return err
		}
		for _, p := range page {
			if !yield(p.Pin) {
				return nil
			}
			q.After = p.at
		}
	}
	return nil
}

type sortedPin struct {
	pinset.Pin
	at pinset.Cursor
}

// sortedPage returns the next pins after q.After that match the query. The argument size
// limits their number.
func (s *State) sortedPage(ctx context.Context, q pinset.PinQuery, size int) (page []sortedPin, more bool, err error) {
	sortAndCut := func() {
		slices.SortFunc(page, func(a, b sortedPin) int { return a.at.Compare(b.at) })
		if len(page) > size {
			page = page[:size]
			more = true
		}
	}

	for p, err := range s.candidates(ctx, &q, "") {
		if err != nil {
			return nil, false, err
		}
		if !q.Match(&p) {
			continue
		}

		at := pinset.CursorAt(q.Order, &p)
		if !q.After.IsZero() && at.Compare(q.After) <= 0 || more && at.Compare(page[size-1].at) > 0 {
			continue
		}
		if page = append(page, sortedPin{p, at}); len(page) == 2*size {
			sortAndCut()
		}
	}

	sortAndCut()
	return page, more, nil
}
