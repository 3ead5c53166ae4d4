package store

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

// Session protects blocks from garbage collection while a file is being added or a DAG is
// being pinned. The caller must store the pin before it ends the session.
type Session struct {
	store  *Store
	blocks *BlockSet
	size   atomic.Uint64 // total size of the distinct blocks that were stored, in bytes
	ended  bool          // protected by Store.sessionsMu

	isUpload bool
	IsRepair bool   // whether its blocks replace lost ones, and may take the spare space; set it before the first Put
	failures uint64 // see packs.Store.Failures

	batchMu    sync.Mutex // held during PutMany
	chooseLane sync.Once
	lane       packs.Lane // protected by Store.sessionsMu
	hasLane    bool       // likewise
}

// NewSession begins a session. Blocks that the session stores are protected from garbage
// collection until the caller calls End.
func (s *Store) NewSession() *Session {
	ss := &Session{store: s, blocks: NewBlockSet()}
	ss.failures, _ = s.packs.Failures()
	s.sessionsMu.Lock()
	s.sessions[ss] = struct{}{}
	s.sessionsMu.Unlock()
	return ss
}

// NewUpload begins a session for blocks that a user sends; see Config.MakeSpace.
func (s *Store) NewUpload() *Session {
	ss := s.NewSession()
	ss.isUpload = true
	return ss
}

// End ends the session. If a garbage collection is running, the blocks stay protected
// until the collection has finished.
func (ss *Session) End() {
	s := ss.store
	s.sessionsMu.Lock()
	defer s.sessionsMu.Unlock()
	ss.ended = true
	if !s.collecting { // a running collection may have read the list of pins before this session added a pin
		delete(s.sessions, ss)
	}
}

// Pinned records that the session's blocks are part of a pin. Call it before End.
func (ss *Session) Pinned() { ss.store.neverPinned.removeAllRaw(ss.blocks) }

// NeverPinned reports whether a block was written since Open, and has not been part of a pin.
func (s *Store) NeverPinned(c cid.Cid) bool { return s.neverPinned.Has(c.Hash()) }

// Size returns the total size of the distinct blocks that the session has stored, in bytes.
func (ss *Session) Size() uint64 { return ss.size.Load() }

// Protect keeps garbage collection from removing a block until Session.End is called. The
// block need not be on disk yet. The result is false if the session already protects it.
func (ss *Session) Protect(c cid.Cid) (isNew bool) {
	ss.store.gcLock.RLock()
	defer ss.store.gcLock.RUnlock()
	return ss.blocks.Add(c)
}

// Put stores a block and protects it until the session ends. The error is KindRefused if
// there is not enough space, even after a garbage collection.
func (ss *Session) Put(ctx context.Context, b blocks.Block) error {
	s := ss.store
	isNew := ss.Protect(b.Cid())
	lane := ss.currentLane()
	err := s.put(ctx, b, lane, ss.IsRepair)
	if pinset.KindOf(err) == pinset.KindRefused {
		s.cfg.MakeSpace(ctx, ss.isUpload)
		err = s.put(ctx, b, lane, ss.IsRepair)
	}
	for s.reclaimFor(ctx, err) { // other sessions can take the space first
		err = s.put(ctx, b, lane, ss.IsRepair)
	}

	if err == nil && isNew {
		ss.size.Add(uint64(len(b.RawData())))
	}
	return cmp.Or(err, ss.checkFailures())
}

// PutMany is like Put, and keeps the blocks together and in their order.
func (ss *Session) PutMany(ctx context.Context, blks ...blocks.Block) error {
	ss.batchMu.Lock()
	defer ss.batchMu.Unlock()
	for _, b := range blks {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := ss.Put(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// Flush returns when all blocks that the session has stored or found would survive a power cut.
func (ss *Session) Flush() error { return cmp.Or(ss.store.Flush(), ss.checkFailures()) }

// checkFailures returns an error if the store has forgotten unsynced blocks since the session began.
// The session can rely on those of others, too.
func (ss *Session) checkFailures() error {
	if count, last := ss.store.packs.Failures(); count != ss.failures {
		return ss.store.writeError("sync blocks", last)
	}
	return nil
}

const (
	largeSession = 1 << 20 // bytes from which a session gets a lane; small ones share the first, and so their syncs
	maxLanes     = 16
)

// currentLane gives a large session the first lane that no other one has, so that their blocks do not mix.
func (ss *Session) currentLane() packs.Lane {
	if ss.Size() < largeSession {
		return 0
	}

	ss.chooseLane.Do(func() {
		s := ss.store
		s.sessionsMu.Lock()
		defer s.sessionsMu.Unlock()
		users := make([]int, maxLanes)
		for other := range s.sessions {
			if other.hasLane && !other.ended {
				users[other.lane]++
			}
		}
		ss.lane, ss.hasLane = packs.Lane(slices.Index(users, slices.Min(users))), true
	})
	return ss.lane
}
