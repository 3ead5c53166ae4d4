package crdtstate

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// During a network partition, two members can add the same CID as different items. Both pins then
// have the same key. After the merge, one value wins and hides the other, which is called displaced.
// So that the displaced item is not lost, it moves to a key of its own; see pinset.FurtherOwner.
// Every write to a key makes that move first, because the write removes all old values.

// contestedKeys are the keys that may hide a displaced item. State.write guards them.
type contestedKeys struct {
	keys      map[string]bool
	unscanned []byte // store key from which on the pins were not looked at; nil after the last one
	wake      chan struct{}
}

// rescan restarts the search for contested keys at the first pin.
func (c *contestedKeys) rescan() {
	c.keys = map[string]bool{}
	c.unscanned, _, _ = merge.PinsAfter("") // the empty key is valid
}

// note records the contested keys of a merge, and wakes runMoves if any work is left. It does so even
// without new keys, because the merge may have given this peer the right to write.
func (c *contestedKeys) note(changes []merge.Change) {
	for _, change := range changes {
		if change.Contested && canHideItem(change.Key) {
			c.keys[change.Key] = true
		}
	}
	if c.remain() {
		wait.Signal(c.wake)
	}
}

func (c *contestedKeys) remain() bool { return len(c.keys) > 0 || c.unscanned != nil }

// scanPage looks at the next page of pins.
func (c *contestedKeys) scanPage(db store.DB) error {
	if c.unscanned == nil {
		return nil
	}

	_, end, _ := merge.PinsAfter("") // the empty key is valid
	var next []byte
	read := 0
	err := db.Scan(c.unscanned, end, func(k, v []byte) error {
		if read == pinsPerPage {
			next = bytes.Clone(k)
			return store.ErrStop
		}
		read++

		state, err := merge.DecodeKeyState(v)
		if err != nil || len(state.Live) < 2 {
			return err
		}
		key, err := merge.ParseStoreKey(k)
		if canHideItem(key) {
			c.keys[key] = true
		}
		return err
	})
	if err == nil {
		c.unscanned = next
	}
	return err
}

// canHideItem reports whether a key is that of a pin of the default owner. Other owners have only
// one pin of a CID.
func canHideItem(key string) bool { return strings.HasSuffix(key, "/-") && isListedPin(key) }

// A peer that is catching up sees displaced items that other members have moved long ago, and may have
// removed since. Moving such an item again would bring it back. So runMoves waits until the log has
// not grown for moveDelay. It waits at most maxMoveDelays times that long.
const (
	moveDelay     = time.Second
	maxMoveDelays = 30
)

// runMoves moves the displaced items whose keys nobody writes.
func (s *State) runMoves(ctx context.Context) {
	note := logs.Retrying(s.log, "separate items that have the same data")
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.contested.wake:
		}

		for range maxMoveDelays {
			before := s.Summary().Blocks
			if wait.Sleep(ctx, moveDelay) != nil || s.Summary().Blocks == before {
				break
			}
		}

		for more := true; more && ctx.Err() == nil; {
			var err error
			more, err = s.moveSome()
			note(ctx, err)
		}
	}
}

// moveSome deals with some of the contested keys, and reports whether it should be called again.
func (s *State) moveSome() (more bool, err error) {
	s.write.Lock()
	defer s.write.Unlock()
	if s.writeErr != nil || s.SigningPaused() != nil || !s.Authority().CanWrite(s.self) {
		return false, nil
	}
	if err := s.contested.scanPage(s.epoch.DB()); err != nil {
		return false, err
	}

	var keys []string
	for key := range s.contested.keys {
		if len(keys) == MaxOps {
			break
		}
		keys = append(keys, key)
	}
	if err := s.moveDisplaced(keys); err != nil {
		return false, err
	}

	for _, key := range keys {
		delete(s.contested.keys, key)
	}
	return s.contested.remain(), nil
}

// moveDisplaced moves the displaced items of some keys. s.write must be held.
func (s *State) moveDisplaced(keys []string) error {
	var moves []*move
	for _, key := range keys {
		found, err := movesOf(s.epoch, key)
		if err != nil {
			return err
		}
		moves = append(moves, found...)
	}

	for len(moves) > 0 {
		if err := s.checkSpace(); err != nil {
			return err
		}
		var delta *pb.Delta
		delta, moves = packMoves(moves)
		if _, err := s.writeDelta(delta); err != nil {
			return err
		}
	}
	return nil
}

// move gives one displaced item its new key.
type move struct {
	from []*pb.Element // tombstones for all values of the item
	to   string
	best merge.KeyState
}

// isOtherItem reports whether a hidden pin belongs to another item than the pin that has won its key.
func isOtherItem(hidden, winner pinset.Pin) bool {
	return hidden.Item != 0 && hidden.Item != winner.ID()
}

// movesOf returns the moves for the displaced items of a key.
func movesOf(e *epoch.Epoch, key string) ([]*move, error) {
	state, err := merge.ReadKeyState(e.DB(), key)
	if err != nil || len(state.Live) < 2 {
		return nil, err
	}
	winner, err := pinset.Check(key, state.Value)
	if err != nil {
		return nil, err
	}

	moves := map[pinset.ItemID]*move{}
	for _, pos := range state.Live {
		meta, err := e.Reader().Meta(pos)
		if err != nil {
			return nil, err
		}
		if meta.Revoked { // this peer must not sign what the author was not allowed to write
			continue
		}

		tombstone := &pb.Element{Key: key, Id: blocklog.ElementID(meta.CID)}
		value, by, err := removedValue(e.Reader(), tombstone)
		if err != nil {
			return nil, err
		}
		p, err := pinset.Check(key, value)
		if err != nil {
			return nil, err
		}
		if !isOtherItem(p, winner) {
			continue
		}

		m := moves[p.Item]
		if m == nil {
			m = &move{to: furtherKey(p)}
			moves[p.Item] = m
		}
		m.best.Choose(key, value, by.Height)
		if len(m.from) < blocklog.MaxChanges-1 {
			m.from = append(m.from, tombstone)
		}
	}
	return slices.Collect(maps.Values(moves)), nil
}

func furtherKey(p pinset.Pin) string { return pinset.Key(p.CID, p.Item.FurtherOwner()) }

// packMoves returns a delta with as many whole moves as fit, and the rest.
func packMoves(moves []*move) (_ *pb.Delta, rest []*move) {
	d := &pb.Delta{}
	var changes, size int
	for i, m := range moves {
		changes += 1 + len(m.from)
		size += len(m.best.Value) + (1+len(m.from))*(len(m.to)+opOverhead)
		if i > 0 && (changes > blocklog.MaxChanges || size > maxGroupBytes) {
			return d, moves[i:]
		}
		d.Elements = append(d.Elements, &pb.Element{Key: m.to, Value: m.best.Value})
		d.Tombstones = append(d.Tombstones, m.from...)
	}
	return d, nil
}

// contested returns the keys of the draft that may hide a displaced item.
func (d *draft) contested() (keys []string, err error) {
	for _, op := range d.ops {
		if !canHideItem(op.Key) {
			continue
		}
		_, live, err := d.epoch.Live(op.Key)
		if err != nil {
			return nil, err
		}
		if len(live) > 1 {
			keys = append(keys, op.Key)
		}
	}
	return keys, nil
}

// onlyMoves reports whether a delta only moves displaced items, unchanged, to their new keys. Users
// see no addition or removal in such a delta.
func onlyMoves(r *blocklog.Reader, d *pb.Delta) (bool, error) {
	if len(d.Elements) == 0 || len(d.Tombstones) < len(d.Elements) {
		return false, nil
	}
	set := map[string][]byte{}
	for _, el := range d.Elements {
		set[el.Key] = el.Value
	}

	moved := map[string]bool{}
	for _, t := range d.Tombstones {
		if !canHideItem(t.Key) {
			return false, nil
		}
		value, _, err := removedValue(r, t)
		if err != nil || value == nil {
			return false, err
		}
		p, err := pinset.Check(t.Key, value)
		if err != nil || p.Item == 0 || set[furtherKey(p)] == nil {
			return false, err
		}
		if bytes.Equal(set[furtherKey(p)], value) {
			moved[furtherKey(p)] = true
		}
	}
	return len(moved) == len(d.Elements), nil
}
