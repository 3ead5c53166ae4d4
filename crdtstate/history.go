package crdtstate

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/pinset"
)

// History yields the changes of pins in each delta, beginning at the given position. If a
// compaction has replaced the log since then, it begins at the start of the new log.
func (s *State) History(ctx context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	return s.entries(ctx, from, readEntry)
}

// Removals is like History, but its entries have only Author, Removed and Next. Removed also has
// placeholders and derived pins.
func (s *State) Removals(ctx context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	if from.Block > s.Summary().Blocks { // the log was replaced by an older one
		from.Block = 0
	}
	return s.entries(ctx, from, readRemovals)
}

func (s *State) entries(ctx context.Context, from pinset.LogPosition, read func(*epoch.Epoch, pinset.LogPosition) (pinset.LogEntry, error)) iter.Seq2[pinset.LogEntry, error] {
	return func(yield func(pinset.LogEntry, error) bool) {
		for at := from; ; {
			var entry pinset.LogEntry
			var more bool
			err := ctx.Err()
			if err == nil {
				err = s.read(func(e *epoch.Epoch) (err error) {
					if at.Epoch != s.number {
						at = pinset.LogPosition{Epoch: s.number}
					}
					at.Block = max(at.Block, e.Reader().KeptBlocks())
					if more = at.Block < s.Summary().Blocks; more {
						entry, err = read(e, at)
					}
					return err
				})
			}
			if err != nil {
				yield(pinset.LogEntry{}, pinset.Wrap(pinset.KindInternal, err, "read history"))
				return
			}
			if !more || !yield(entry, nil) {
				return
			}
			at = entry.Next
		}
	}
}

// BeforeCompaction sets a function that runs before a compaction deletes old log entries.
// The function can still read these entries with History.
func (s *State) BeforeCompaction(f func(context.Context)) { s.beforeCompaction.Store(&f) }

// DescendsFrom reports whether the later delta descends from the earlier one, given their
// log positions. If the search takes too long, the result is true.
func (s *State) DescendsFrom(ctx context.Context, later, earlier uint64) (yes bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	err = s.read(func(e *epoch.Epoch) error {
		yes, err = descendsFrom(e.Reader(), later, earlier)
		return err
	})
	return yes, err
}

// Position returns the position of a delta in the log, or an error of KindNotFound.
func (s *State) Position(ctx context.Context, delta cid.Cid) (uint64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	var pos int64
	err := s.read(func(e *epoch.Epoch) (err error) {
		pos, err = e.Reader().Position(delta)
		return err
	})
	if err == nil && pos < 0 {
		return 0, pinset.NotFound("this computer does not have the change %s", delta)
	}
	return uint64(pos), err
}

func readEntry(e *epoch.Epoch, at pinset.LogPosition) (pinset.LogEntry, error) {
	r := e.Reader()
	m, err := r.Meta(at.Block)
	if err != nil {
		return pinset.LogEntry{}, err
	}

	b, err := r.Block(at.Block)
	if err != nil {
		return pinset.LogEntry{}, err
	}

	tips := slices.DeleteFunc(slices.Clone(at.Tips), func(p uint64) bool { return slices.Contains(m.Parents, p) })
	out := pinset.LogEntry{Block: at.Block, Author: b.Author, Seq: b.Seq, Concurrent: len(tips) > 0, Revoked: m.Revoked}
	out.Next = pinset.LogPosition{Epoch: at.Epoch, Block: at.Block + 1, Tips: append(tips, at.Block)}
	if isMove, err := onlyMoves(r, b.Delta); isMove || err != nil {
		return out, err
	}

	replaced := make(map[string]bool, len(b.Delta.Tombstones))
	for _, t := range b.Delta.Tombstones {
		replaced[t.Key] = true
	}

	for _, el := range b.Delta.Elements {
		if !isListedPin(el.Key) {
			continue
		}
		out.Set = append(out.Set, el.Key)
		if !replaced[el.Key] {
			out.Added = append(out.Added, el.Key)
		}
	}

	out.Written, out.Deleted = changedKeys(b.Delta)
	if m.Revoked {
		if out.Before, err = earlierValues(e, b.Delta, &out); err != nil {
			return out, err
		}
	}

	gone, err := removedValues(r, b.Delta, isListedPin)
	if err != nil {
		return out, err
	}

	out.Removed, out.Replaced = separateReplaced(gone, b.Delta)
	if !out.Concurrent {
		return out, nil
	}
	return out, findConflicts(e, &out)
}

func readRemovals(e *epoch.Epoch, at pinset.LogPosition) (pinset.LogEntry, error) {
	r := e.Reader()
	b, err := r.Block(at.Block)
	if err != nil {
		return pinset.LogEntry{}, err
	}

	out := pinset.LogEntry{Author: b.Author, Next: pinset.LogPosition{Epoch: at.Epoch, Block: at.Block + 1}}
	if isMove, err := onlyMoves(r, b.Delta); isMove || err != nil {
		return out, err
	}
	gone, err := removedValues(r, b.Delta, func(key string) bool { return strings.HasPrefix(key, pinset.PinPrefix) })
	out.Removed, _ = separateReplaced(gone, b.Delta)
	return out, err
}

func isListedPin(key string) bool { return pinset.IsListedKey(key) && !pinset.IsPlaceholderKey(key) }

func isRestorable(key string) bool { return isRemovable(key) && !pinset.IsPlaceholderKey(key) }

// changedKeys returns the keys of the pins, parts and records that a delta sets, and of those that
// it only removes.
func changedKeys(d *pb.Delta) (written, deleted []string) {
	gone := map[string]bool{}
	for _, t := range d.Tombstones {
		if isRestorable(t.Key) {
			gone[t.Key] = true
		}
	}

	for _, el := range d.Elements {
		if isRestorable(el.Key) {
			written = append(written, el.Key)
			delete(gone, el.Key)
		}
	}
	return written, slices.Sorted(maps.Keys(gone))
}

// earlierValues returns the value that each key in a log entry had before the delta. The delta has
// either removed that value, or only hides it because its own value wins.
func earlierValues(e *epoch.Epoch, d *pb.Delta, entry *pinset.LogEntry) ([]pinset.RemovedKey, error) {
	gone, err := removedValues(e.Reader(), d, isRestorable)
	if err != nil {
		return nil, err
	}

	values := map[string][]byte{}
	for _, g := range gone {
		values[g.Key] = g.Value
	}

	var out []pinset.RemovedKey
	for _, key := range slices.Concat(entry.Written, entry.Deleted) {
		value, err := valueBeside(e, key, entry.Block)
		if err != nil {
			return nil, err
		}
		if value == nil {
			value = values[key]
		}
		out = append(out, pinset.RemovedKey{Key: key, Value: value})
	}
	return out, nil
}

// valueBeside returns the best value of a key that a writer has set before a position of the log,
// and that nobody has removed. It returns nil if there is none.
func valueBeside(e *epoch.Epoch, key string, end uint64) ([]byte, error) {
	state, err := merge.ReadKeyState(e.DB(), key)
	if err != nil {
		return nil, err
	}

	var best merge.KeyState
	for _, pos := range state.Live {
		m, err := e.Reader().Meta(pos)
		if err != nil {
			return nil, err
		}
		if pos >= end || m.Revoked {
			continue
		}
		value, err := valueIn(e.Reader(), pos, key)
		if err != nil {
			return nil, err
		}
		best.Choose(key, value, m.Height)
	}
	return best.Value, nil
}

// separateReplaced divides the values that a delta removed into removed pins and changed ones.
func separateReplaced(gone []pinset.RemovedKey, d *pb.Delta) (removed []pinset.RemovedKey, replaced []pinset.ReplacedKey) {
	if len(gone) == 0 {
		return nil, nil
	}
	set := make(map[string][]byte, len(d.Elements))
	for _, el := range d.Elements {
		set[el.Key] = el.Value
	}

	for _, g := range gone {
		switch value, isSet := set[g.Key]; {
		case !isSet:
			removed = append(removed, g)
		case !bytes.Equal(value, g.Value):
			replaced = append(replaced, pinset.ReplacedKey{Key: g.Key, Old: g.Value, New: value, OldBy: peer.ID(g.SetBy)})
		}
	}
	return removed, replaced
}

// removedValues returns the selected keys that a delta removed or set again, with the values that they had.
func removedValues(r *blocklog.Reader, d *pb.Delta, selects func(key string) bool) (out []pinset.RemovedKey, err error) {
	index := map[string]int{} // index maps the key of a pin to its position in both out and winners
	winners := []merge.KeyState{}
	for _, t := range d.Tombstones {
		if !selects(t.Key) {
			continue
		}
		value, by, err := removedValue(r, t)
		if err != nil {
			return nil, err
		}
		if value == nil {
			continue
		}

		i, again := index[t.Key]
		if !again {
			index[t.Key] = len(out)
			i = len(out)
			out = append(out, pinset.RemovedKey{Key: t.Key})
			winners = append(winners, merge.KeyState{})
		}

		winners[i].Choose(t.Key, value, by.Height)
		out[i].Value = winners[i].Value
		if bytes.Equal(value, out[i].Value) {
			out[i].SetBy = []byte(by.Author)
		}
	}
	return out, nil
}

// removedValue returns the value that a tombstone removes, and the block that has set it. Removed values stay
// in the log until the next compaction, after which the value is nil.
func removedValue(r *blocklog.Reader, t *pb.Element) (value []byte, by blocklog.Source, err error) {
	c, err := blocklog.RemovedBlock(t)
	if err != nil {
		return nil, by, err
	}
	pos, err := r.Position(c)
	if err != nil || pos < 0 {
		return nil, by, err
	}

	if by, err = r.Source(uint64(pos)); err != nil {
		return nil, by, err
	}
	changes, err := r.Changes(uint64(pos))
	return changes.Values[t.Key], by, err
}

// findConflicts fills in the fields Conflicts and Restored of a log entry.
func findConflicts(e *epoch.Epoch, entry *pinset.LogEntry) error {
	for _, key := range entry.Set {
		c, err := merge.ReadKeyState(e.DB(), key)
		if err != nil {
			return err
		}
		if len(c.Live) < 2 || !slices.Contains(c.Live, entry.Block) {
			continue
		}
		r, err := newConflict(e, key, c)
		if err != nil {
			return err
		}
		entry.Conflicts = append(entry.Conflicts, r)
	}

	for _, g := range entry.Removed {
		c, err := merge.ReadKeyState(e.DB(), g.Key)
		if err != nil {
			return err
		}

		for _, pos := range c.Live {
			if later, err := descendsFrom(e.Reader(), pos, entry.Block); err != nil {
				return err
			} else if later {
				continue
			}
			r, err := newConflict(e, g.Key, c)
			if err != nil {
				return err
			}
			entry.Restored = append(entry.Restored, r)
			break
		}
	}
	return nil
}

func newConflict(e *epoch.Epoch, key string, c merge.KeyState) (pinset.Conflict, error) {
	author, seq, err := e.Origin(key, c)
	if err != nil {
		return pinset.Conflict{}, err
	}

	out := pinset.Conflict{Key: key, Author: author, Seq: seq, Value: c.Value}
	for _, pos := range c.Live {
		m, err := e.Reader().Meta(pos)
		if err != nil {
			return out, err
		}
		other, err := e.Reader().AuthorID(m.Author)
		if err != nil {
			return out, err
		}
		if other == author || slices.ContainsFunc(out.Others, func(r pinset.Rival) bool { return r.Author == other }) {
			continue
		}

		value, err := valueIn(e.Reader(), pos, key)
		if err != nil {
			return out, err
		}
		winner, winnerErr := pinset.Check(key, c.Value)
		loser, loserErr := pinset.Check(key, value)
		moves := winnerErr == nil && loserErr == nil && canHideItem(key) && !m.Revoked && isOtherItem(loser, winner)
		out.Others = append(out.Others, pinset.Rival{Author: other, Value: value, IsDisplaced: moves})
	}
	return out, nil
}

const maxWalk = 1 << 16

func descendsFrom(r *blocklog.Reader, later, earlier uint64) (bool, error) {
	if later <= earlier {
		return later == earlier, nil
	}
	seen := map[uint64]struct{}{}
	for todo := []uint64{later}; len(todo) > 0; {
		pos := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		m, err := r.Meta(pos)
		if err != nil {
			return false, err
		}

		for _, p := range m.Parents {
			if p == earlier || len(seen) >= maxWalk {
				return true, nil
			}
			if _, again := seen[p]; p > earlier && !again {
				seen[p] = struct{}{}
				todo = append(todo, p)
			}
		}
	}
	return false, nil
}

// valueIn returns the value that the block at a position has set for a key.
func valueIn(r *blocklog.Reader, pos uint64, key string) ([]byte, error) {
	changes, err := r.Changes(pos)
	if value, found := changes.Values[key]; found || err != nil {
		return value, err
	}
	return nil, fmt.Errorf("find %s in the block at position %d: %w", key, pos, blocklog.ErrUnknown)
}
