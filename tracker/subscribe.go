package tracker

import (
	"sync"

	"github.com/ipfs/go-cid"
)

// Subscribe makes the tracker call a function when the status or the measured size of a CID
// on this peer changes. It is not called when a new pin is only queued, or assigned to other
// members. It must not block or call the tracker.
func (t *Tracker) Subscribe(changed func(cid.Cid)) {
	t.subscribers.mu.Lock()
	defer t.subscribers.mu.Unlock()
	t.subscribers.list = append(t.subscribers.list, changed)
}

type subscribers struct {
	mu   sync.RWMutex
	list []func(cid.Cid)
}

func (s *subscribers) notify(c cid.Cid) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, changed := range s.list {
		changed(c)
	}
}
