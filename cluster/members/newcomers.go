package members

import (
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// newcomerCache holds the result of Newcomers for one Authority.
type newcomerCache struct {
	mu   sync.Mutex
	of   *identity.Authority
	list []pinset.Newcomer
}

// Newcomers returns the peers that other admins have confirmed since this peer's first sync, and
// those who came with a shared secret, because nobody has chosen them. The caller must not change the slice.
func (ms *Members) Newcomers() []pinset.Newcomer {
	a, c := ms.state.Authority(), &ms.newcomers
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == a {
		return c.list
	}

	first, ownChoice := map[peer.ID]pinset.Newcomer{}, map[peer.ID]bool{a.Founding().Founder(): true}
	for _, v := range a.Vouchers() {
		n := pinset.Newcomer{ID: v.Peer, Name: lastName(a, v.Peer), By: v.Author, At: ms.arrivals.timeOf(v.ID, ms.Now())}
		if old, known := first[v.Peer]; !known || n.At.Before(old.At) {
			first[v.Peer] = n
		}
		if v.Author == ms.self && !v.InCharter && !a.CameWithSecret(v.Peer) {
			ownChoice[v.Peer] = true
		}
	}

	c.of, c.list = a, nil
	for id, n := range first {
		if !ownChoice[id] && !n.At.IsZero() {
			c.list = append(c.list, n)
		}
	}
	return c.list
}

// timeOf returns when an entry has arrived, or zero if it came with the first sync.
func (ar *arrivals) timeOf(id identity.EntryID, now time.Time) time.Time {
	ar.mu.Lock()
	defer ar.mu.Unlock()
	switch at, known := ar.at[id]; {
	case !known && ar.first != 0:
		return now
	case at != 0:
		return time.UnixMilli(at)
	}
	return time.Time{}
}
