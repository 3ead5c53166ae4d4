// Package merge merges admitted blocks with go-ds-crdt v0.6.8 (the library).
//
// The library gets the blocks one by one, the oldest first. It runs with a single worker,
// because with several workers it can lose a pin that is removed and added at the same
// time. It reads the blocks from the log. Its datastore keeps everything about a key in
// one KeyState, instead of the five text entries that the library would write. KeyStates
// can be computed again from the log.
//
// Changes stay in memory until Write puts them into the caller's batch.
package merge

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	crdt "github.com/ipfs/go-ds-crdt"
	ipld "github.com/ipfs/go-ipld-format"
	logging "github.com/ipfs/go-log/v2"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/pinset"
)

// Log is the block log, including blocks that are not committed yet.
type Log interface {
	// Position returns the position of a block, or -1 if it is not in the log.
	Position(cid.Cid) (int64, error)
	// IsDropped reports whether a snapshot has dropped the block.
	IsDropped(cid.Cid) (bool, error)
	CID(pos uint64) (cid.Cid, error)
	Block(pos uint64) (*blocklog.Block, error)
}

// Merger merges blocks and keeps the changes in memory. For each commit, call Merge, then
// Write to put the changes into a batch of the store, and MarkCommitted after the batch
// was applied. Merger is not safe for concurrent use.
type Merger struct {
	db    store.DB
	log   Log
	lib   *crdt.Datastore
	feed  *broadcaster
	heads map[cid.Cid]uint64 // maps each head to its height
	next  uint64             // position of the next block to merge
	keys  map[string]*change // maps each key that was used since the last commit to its state

	node ipld.Node // last node that go-ds-crdt has read; cached, because go-ds-crdt often reads a node twice

	lastID    string // last block ID that was parsed; cached, because go-ds-crdt often uses the same ID again
	lastBlock cid.Cid

	mu  sync.Mutex // guards err, because any goroutine of go-ds-crdt can log an error
	err error
}

// New starts a merger. All blocks before the position next must already be merged.
func New(db store.DB, log Log, heads map[cid.Cid]uint64, next uint64) (*Merger, error) {
	m := &Merger{db: db, log: log, feed: newBroadcaster(), heads: map[cid.Cid]uint64{}, next: next, keys: map[string]*change{}}
	maps.Copy(m.heads, heads)
	lib, err := newLibrary(datastore{m}, dagService{m}, m.feed, errorLog{logging.Logger("crdt"), m})
	if err != nil {
		return nil, err
	}
	m.lib = lib
	return m, nil
}

func newLibrary(store ds.Datastore, dag ipld.NodeGetter, feed *broadcaster, log errorLog) (*crdt.Datastore, error) {
	o := crdt.DefaultOptions()
	o.NumWorkers = 1
	o.RepairInterval = 0
	o.MultiHeadProcessing = false            // merge the blocks of a message one after the other, as broadcaster requires
	o.RebroadcastInterval = 30 * time.Second // only limits the memory for go-ds-crdt's list of seen heads, because Broadcast does nothing
	o.Logger = log
	lib, err := crdt.New(store, ds.NewKey(namespace), merkledag.NewReadOnlyDagService(dag), feed, o)
	if err != nil {
		return nil, fmt.Errorf("start go-ds-crdt: %w", err)
	}
	return lib, nil
}

// Merge merges the next blocks. After an error, start a new merger from the store.
func (m *Merger) Merge(blocks []cid.Cid) error {
	want := m.next + uint64(len(blocks))
	if len(m.heads) == 0 && len(blocks) > 1 {
		// If there are no heads yet, go-ds-crdt v0.6.8 turns all blocks of the first message into heads
		// before it merges them. So send the first block in a message of its own.
		if err := m.feed.send(blocks[:1]); err != nil {
			return err
		}
		blocks = blocks[1:]
	}
	if err := m.feed.send(blocks); err != nil {
		return err
	}
	if err := m.choosePins(); err != nil {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil && m.next != want {
		m.err = fmt.Errorf("merge: go-ds-crdt has only merged %d of %d blocks", m.next, want)
	}
	return m.err
}

// choosePins lets KeyState.Choose decide between pins that several members have written at the
// same time. go-ds-crdt does not know what the values mean, and looks only at the heights.
func (m *Merger) choosePins() error {
	rivals := map[uint64]map[string]*change{} // by the position of a block, so that each is read once
	for _, c := range m.keys {
		if !c.dirty || len(c.Live) < 2 || !strings.HasPrefix(c.key, pinset.PinPrefix) {
			continue
		}
		for _, pos := range c.Live {
			if rivals[pos] == nil {
				rivals[pos] = map[string]*change{}
			}
			rivals[pos][c.key] = c
		}
	}

	for pos, keys := range rivals {
		b, err := m.log.Block(pos)
		if errors.Is(err, blocklog.ErrUnknown) {
			continue // after a crash, this block is not in the log until Epoch.replay adds it
		}
		if err != nil {
			return err
		}
		for _, e := range b.Delta.Elements {
			if c := keys[e.Key]; c != nil {
				c.Choose(c.key, e.Value, b.Delta.Priority)
			}
		}
	}
	return nil
}

// Heads returns the heads of the merged blocks, with the height of each head.
func (m *Merger) Heads() map[cid.Cid]uint64 { return m.heads }

// KeyState returns the state of a key, including changes that are not committed yet. If
// the key was never set, this is the zero KeyState. The caller must not change the slices
// in the result.
func (m *Merger) KeyState(key string) (KeyState, error) {
	c, err := m.loadKey(key)
	if err != nil {
		return KeyState{}, err
	}
	return c.KeyState, nil
}

// Change is a key that was set or removed. Old and New are nil if there is no value.
type Change struct {
	Key       string
	Old, New  []byte
	Contested bool // whether the key has further values, which New hides
}

// Changes yields the keys that were set or removed since the last commit.
func (m *Merger) Changes() iter.Seq[Change] {
	return func(yield func(Change) bool) {
		for _, c := range m.keys {
			if c.dirty && (c.old != nil || c.Value != nil) && !yield(Change{c.key, c.old, c.Value, len(c.Live) > 1}) {
				return
			}
		}
	}
}

// Write puts the changed key states into a batch.
func (m *Merger) Write(b *store.Batch) {
	for _, c := range m.keys {
		switch {
		case !c.dirty:
		case c.empty():
			b.Delete(c.storeKey)
		default:
			b.Put(c.storeKey, c.encode())
		}
	}
}

// MarkCommitted removes the committed changes from memory. The caller must first apply
// the batch from Write.
func (m *Merger) MarkCommitted() {
	clear(m.keys)
	m.node = nil
}

// Close stops go-ds-crdt, and drops uncommitted changes.
func (m *Merger) Close() error { return m.lib.Close() }

// loadKey returns the state of a key, with uncommitted changes. The caller may modify it.
func (m *Merger) loadKey(key string) (*change, error) {
	if c := m.keys[key]; c != nil {
		return c, nil
	}
	k, err := StoreKey(key)
	if err != nil {
		return nil, err
	}

	state, err := getKeyState(m.db, k)
	if err != nil {
		return nil, err
	}

	c := &change{KeyState: state, key: key, storeKey: k, old: state.Value}
	m.keys[key] = c
	return c, nil
}

func (m *Merger) isMerged(c cid.Cid) (bool, error) {
	pos, err := m.log.Position(c)
	if err != nil || pos >= 0 {
		return pos >= 0 && uint64(pos) < m.next, err
	}
	return m.log.IsDropped(c)
}

// setMerged records that go-ds-crdt has merged a block. It returns an error if this was
// not the next block in the log.
func (m *Merger) setMerged(c cid.Cid) error {
	pos, err := m.log.Position(c)
	if err != nil {
		return err
	}
	if pos < 0 || uint64(pos) != m.next {
		return fmt.Errorf("%w: merge block %d before block %d", errKey, pos, m.next)
	}
	m.next++
	return nil
}

// addElement records that a block has set the value of a key, unless the value was
// already removed.
func (m *Merger) addElement(state *change, block cid.Cid) error {
	if state.isRemoved(block) {
		return nil
	}
	pos, err := m.log.Position(block)
	if err != nil {
		return err
	}
	if pos < 0 {
		return fmt.Errorf("%w: unknown block %s", errKey, block)
	}
	state.addLive(uint64(pos))
	return nil
}

// removeElement removes the value that the given block has set for a key.
func (m *Merger) removeElement(state *change, block cid.Cid) error {
	pos, err := m.log.Position(block)
	if err != nil {
		return err
	}
	if pos >= 0 && state.removeLive(uint64(pos)) {
		return nil
	}
	if merged, err := m.isMerged(block); err != nil || merged {
		return err
	}
	state.addRemoved(block) // addElement then ignores the value of this block
	return nil
}

// fail saves the first error for Merge, because go-ds-crdt v0.6.8 only logs most errors.
func (m *Merger) fail(err error) error {
	if err == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.err = fmt.Errorf("merge: %w", err)
	}
	return err
}
