package storetest

import (
	"bytes"
	"errors"
	"maps"
	"sync"

	"github.com/google/btree"

	"github.com/pinfold/pinfold/crdtstate/internal/store"
)

type memory struct {
	mu   sync.RWMutex
	tree *btree.BTreeG[store.Entry]
}

// NewMemory returns an empty DB in memory, which a test can use again after Close.
func NewMemory() store.DB {
	return &memory{tree: btree.NewG(32, func(a, b store.Entry) bool { return bytes.Compare(a.Key, b.Key) < 0 })}
}

func (m *memory) Get(key []byte) ([]byte, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	e, ok := m.tree.Get(store.Entry{Key: key})
	if !ok {
		return nil, store.ErrNotFound
	}
	return bytes.Clone(e.Value), nil
}

func (m *memory) Scan(from, to []byte, f func(key, value []byte) error) (err error) {
	m.mu.Lock()
	snapshot := m.tree.Clone()
	m.mu.Unlock()
	snapshot.AscendGreaterOrEqual(store.Entry{Key: from}, func(e store.Entry) bool {
		if to != nil && bytes.Compare(e.Key, to) >= 0 {
			return false
		}
		err = f(e.Key, e.Value)
		return err == nil
	})
	if errors.Is(err, store.ErrStop) {
		return nil
	}
	return err
}

func (m *memory) Apply(b *store.Batch, _ bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range b.Entries {
		if e.Remove {
			m.tree.Delete(e)
		} else {
			m.tree.ReplaceOrInsert(store.Entry{Key: bytes.Clone(e.Key), Value: bytes.Clone(e.Value)})
		}
	}
	return nil
}

func (m *memory) Close() error { return nil }

// MemoryDir is like epoch.Dir, but keeps everything in memory.
type MemoryDir struct {
	mu         sync.Mutex
	current    uint64
	epochs     map[uint64]store.DB
	compaction []byte
}

func (m *MemoryDir) Current() (uint64, error) { return m.current, nil }

func (m *MemoryDir) RemoveOthers(keep uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.epochs, func(n uint64, _ store.DB) bool { return n != keep })
	return nil
}

func (m *MemoryDir) Open(n uint64) (store.DB, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.epochs == nil {
		m.epochs = map[uint64]store.DB{}
	}
	if m.epochs[n] == nil {
		m.epochs[n] = NewMemory()
	}
	return m.epochs[n], nil
}

func (m *MemoryDir) SetCurrent(n uint64) error {
	m.current = n
	return nil
}

func (m *MemoryDir) ReadCompaction() ([]byte, error) { return m.compaction, nil }

func (m *MemoryDir) WriteCompaction(b []byte) error {
	m.compaction = b
	return nil
}
