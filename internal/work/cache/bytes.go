package cache

import (
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// maxEntries bounds the memory of many tiny values.
const maxEntries = 1 << 14

// Bytes keeps the latest byte slices up to a total size, each for some time. It is safe for concurrent use.
type Bytes[K comparable] struct {
	limit int

	mu      sync.Mutex
	entries Ordered[K, timedBytes]
	size    int
}

type timedBytes struct {
	data  []byte
	until time.Time
}

// NewBytes returns a cache for at most limit bytes.
func NewBytes[K comparable](limit int) *Bytes[K] {
	c := &Bytes[K]{limit: limit}
	c.entries, _ = simplelru.NewLRU(maxEntries, func(_ K, e timedBytes) { c.size -= len(e.data) }) // fails only if the size is not positive
	return c
}

// Add stores data, which nobody may change from then on.
func (c *Bytes[K]) Add(key K, data []byte, life time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries.Remove(key)
	c.entries.Add(key, timedBytes{data, time.Now().Add(life)})
	for c.size += len(data); c.size > c.limit; {
		c.entries.RemoveOldest()
	}
}

// Get returns data whose time is not over.
func (c *Bytes[K]) Get(key K) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries.Get(key)
	if !ok || time.Now().After(e.until) {
		return nil, false
	}
	return e.data, true
}

// DropExpired frees memory, and reports whether the cache is empty then.
func (c *Bytes[K]) DropExpired() (isEmpty bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e, ok := c.entries.GetOldest(); ok && time.Now().After(e.until); _, e, ok = c.entries.GetOldest() {
		c.entries.RemoveOldest()
	}
	return c.entries.Len() == 0
}
