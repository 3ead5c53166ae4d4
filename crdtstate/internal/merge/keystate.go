package merge

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/pinset"
)

// KeyState is the entry of one key in the store.
type KeyState struct {
	Value    []byte     // current value of the key; nil if the key has none
	Priority uint64     // height of the block that has set Value
	Live     []uint64   // positions of the blocks whose values for the key were not removed, in ascending order
	removed  [][32]byte // hashes of blocks that are not merged yet, but whose values were already removed
}

// Flags in the first number of an encoded KeyState. The other bits contain the length of
// Live.
const (
	hasValue   = 1
	hasRemoved = 2
	flagBits   = 2
)

func (c *KeyState) encode() []byte {
	head := uint64(len(c.Live)) << flagBits
	if c.Value != nil {
		head |= hasValue
	}
	if len(c.removed) > 0 {
		head |= hasRemoved
	}

	b := binary.AppendUvarint(make([]byte, 0, 16+len(c.Value)), head)
	last := uint64(0)
	for _, p := range c.Live {
		b, last = binary.AppendUvarint(b, p-last), p
	}

	if len(c.removed) > 0 {
		b = binary.AppendUvarint(b, uint64(len(c.removed)))
		for _, h := range c.removed {
			b = append(b, h[:]...)
		}
	}
	if c.Value != nil {
		b = binary.AppendUvarint(b, c.Priority)
		b = append(b, c.Value...)
	}
	return b
}

var errKeyState = errors.New("the stored list of items is damaged")

// DecodeKeyState returns a KeyState whose Value is a part of the given slice.
func DecodeKeyState(b []byte) (c KeyState, err error) {
	size := uint64(len(b))
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			err = errKeyState
			return 0
		}
		b = b[n:]
		return v
	}

	head := next()
	if head>>flagBits > size {
		return c, errKeyState
	}

	last := uint64(0)
	for range head >> flagBits {
		last += next()
		c.Live = append(c.Live, last)
	}

	if head&hasRemoved != 0 {
		for range next() {
			if err != nil || len(b) < 32 {
				return c, errKeyState
			}
			c.removed = append(c.removed, [32]byte(b))
			b = b[32:]
		}
	}
	if head&hasValue != 0 {
		c.Priority = next()
		c.Value = b
	}
	return c, err
}

// Choose makes the given value the current one if it wins against the old value. A recursive
// pin wins against a direct pin, and then a later version against an earlier one. Otherwise, the
// value from the block with the greater height wins. If the heights are equal, the greater value wins.
func (c *KeyState) Choose(key string, value []byte, height uint64) {
	if c.Value != nil {
		order := cmp.Or(comparePins(key, value, c.Value), cmp.Compare(height, c.Priority), bytes.Compare(value, c.Value))
		if order <= 0 {
			return
		}
	}
	c.Value = bytes.Clone(value)
	c.Priority = height
}

// comparePins compares two values of a pin's key, and returns a positive number if a wins. A
// recursive pin wins against a direct one, so that no blocks are lost. With equal modes, the later
// version wins, so that no edit is lost. The result is 0 for a tie, and for keys of anything but
// pins.
func comparePins(key string, a, b []byte) int {
	k, owner, err := pinset.ParseKey(key)
	if err != nil || bytes.Equal(a, b) {
		return 0
	}

	p, _ := pinset.Decode(k, owner, a) // a delta with an invalid pin is not admitted
	q, _ := pinset.Decode(k, owner, b)
	switch {
	case p.Mode == q.Mode:
		return cmp.Compare(p.Number, q.Number)
	case p.Mode == pinset.Direct:
		return -1
	}
	return 1
}

func (c *KeyState) empty() bool { return c.Value == nil && len(c.Live) == 0 && len(c.removed) == 0 }

func hashOf(block cid.Cid) [32]byte { return [32]byte(block.Hash()[2:]) }

// isRemoved reports whether a block's value was removed before the block was merged.
func (c *KeyState) isRemoved(block cid.Cid) bool {
	return len(c.removed) > 0 && slices.Contains(c.removed, hashOf(block))
}

// ReadKeyState returns the state of a key. It is empty if the key was never set.
func ReadKeyState(db store.DB, key string) (KeyState, error) {
	k, err := StoreKey(key)
	if err != nil {
		return KeyState{}, err
	}
	return getKeyState(db, k)
}

func getKeyState(db store.DB, storeKey []byte) (KeyState, error) {
	b, err := db.Get(storeKey)
	if errors.Is(err, store.ErrNotFound) {
		return KeyState{}, nil
	}
	if err != nil {
		return KeyState{}, err
	}
	c, err := DecodeKeyState(b)
	if err != nil {
		return c, fmt.Errorf("decode the value of the key %x: %w", storeKey, err)
	}
	return c, nil
}

// ReadSize returns the state of the key that contains a DAG's size. The CID must have
// version 1.
func ReadSize(db store.DB, c cid.Cid) (KeyState, error) {
	return getKeyState(db, SizeStoreKey(c))
}

// change is the new state of a key, which is not committed yet.
type change struct {
	KeyState
	key      string
	storeKey []byte
	old      []byte // value of the key before the change
	dirty    bool
}

func (c *change) addLive(pos uint64) {
	if i, found := slices.BinarySearch(c.Live, pos); !found {
		c.Live = slices.Insert(c.Live, i, pos)
	}
	c.dirty = true
}

func (c *change) removeLive(pos uint64) bool {
	i, found := slices.BinarySearch(c.Live, pos)
	if found {
		c.Live = slices.Delete(c.Live, i, i+1)
		c.dirty = true
	}
	return found
}

func (c *change) addRemoved(block cid.Cid) {
	if !c.isRemoved(block) {
		c.removed = append(c.removed, hashOf(block))
		c.dirty = true
	}
}

// Builder writes the key states for a snapshot directly, without go-ds-crdt.
type Builder struct {
	db   store.DB
	keys map[string]*KeyState // maps store keys to key states that are not written yet
}

// NewBuilder returns a Builder that writes the key states of a snapshot to a new store.
func NewBuilder(db store.DB) *Builder { return &Builder{db: db, keys: map[string]*KeyState{}} }

// Add adds the value that the block at pos has set for a key. Add all blocks in the order
// of their positions.
func (b *Builder) Add(key string, value []byte, pos, height uint64) error {
	k, err := StoreKey(key)
	if err != nil {
		return err
	}

	c := b.keys[string(k)]
	if c == nil {
		stored, err := getKeyState(b.db, k)
		if err != nil {
			return err
		}
		c = &stored
		b.keys[string(k)] = c
	}
	if n := len(c.Live); n == 0 || c.Live[n-1] != pos {
		c.Live = append(c.Live, pos)
	}

	c.Choose(key, value, height)
	return nil
}

// Write puts the changed states into a batch, which must be applied before the next Add.
func (b *Builder) Write(batch *store.Batch) {
	for k, c := range b.keys {
		batch.Put([]byte(k), c.encode())
	}
	clear(b.keys)
}
