package copies

import "github.com/libp2p/go-libp2p/core/peer"

// heldBy identifies a member's copy of an item.
type heldBy struct {
	member peer.ID
	item   uint64 // see ItemHash
}

// SetDisputed records whether a member has failed this peer's challenge for an item. While a
// copy is disputed, it does not count, whatever the member reports. A restart forgets this.
func (s *Store) SetDisputed(id peer.ID, hash uint64, disputed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disputed[heldBy{id, hash}] = true
	if !disputed {
		delete(s.disputed, heldBy{id, hash})
	}
}

// Disputed reports whether a member has failed a challenge for an item, and has not sent the
// missing block since.
func (s *Store) Disputed(id peer.ID, hash uint64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.disputed[heldBy{id, hash}]
}
