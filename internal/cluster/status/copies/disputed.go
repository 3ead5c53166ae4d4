package copies

import (
	"maps"

	"github.com/libp2p/go-libp2p/core/peer"
)

// HeldBy identifies a member's copy of an item.
type HeldBy struct {
	Member peer.ID
	Item   uint64 // see ItemHash
}

// SetDisputed records whether a member has failed this peer's challenge for an item. While a
// copy is disputed, it does not count, whatever the member reports. A restart forgets this.
func (s *Store) SetDisputed(id peer.ID, hash uint64, disputed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version.Add(1)
	s.disputed[HeldBy{id, hash}] = true
	if !disputed {
		delete(s.disputed, HeldBy{id, hash})
	}
}

// Disputed reports whether a member has failed a challenge for an item, and has not sent the
// missing block since.
func (s *Store) Disputed(id peer.ID, hash uint64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.disputed[HeldBy{id, hash}]
}

// Disputes returns all disputed copies.
func (s *Store) Disputes() map[HeldBy]bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.disputed)
}
