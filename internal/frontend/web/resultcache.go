package web

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// resultCache caches the result of a slow request, because an open page often repeats it.
type resultCache[T any] struct {
	mu    sync.Mutex
	key   string
	value T
	until time.Time
}

// get returns the cached result for the key, or else the result of f. It caches this
// result for longer if f is slow, but at most for the given time.
func (c *resultCache[T]) get(key string, most time.Duration, f func() (T, error)) (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if c.key == key && began.Before(c.until) {
		return c.value, nil
	}
	v, err := f()
	if err == nil {
		c.key = key
		c.value = v
		c.until = time.Now().Add(min(most, 100*time.Since(began)))
	}
	return v, err
}

// askedAge is the maximum age of a result for which the peer asks all members. Such a request is
// slow whenever one of them does not answer.
const askedAge = 5 * time.Second

// membersKey returns a key that changes when a member comes, goes or is connected in another way.
func (v *view) membersKey() string {
	var key strings.Builder
	for _, m := range v.Members {
		fmt.Fprintln(&key, m.ID, m.Name, m.Offline, m.Peer.Connected, m.Peer.Connection, m.Peer.State, m.Peer.Lent)
	}
	return key.String()
}
