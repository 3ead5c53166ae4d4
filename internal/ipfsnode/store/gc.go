package store

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

var errStopped = errors.New("the caller has stopped the iteration")

// withMarks calls use with the result of mark. Meanwhile nobody else deletes blocks, and sessions protect theirs even
// after their end, because mark can have missed their pins.
func withMarks[T any](ctx context.Context, s *Store, mark func(context.Context) (T, error), use func(T) error) error {
	unlock, err := s.LockDeletions(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	s.setCollecting(true)
	defer s.setCollecting(false)
	marks, err := mark(ctx)
	if err != nil {
		return err
	}
	return use(marks)
}

// Collect deletes the blocks that are neither in the set that mark returns nor protected by
// a session. It yields their CIDs, converted to version 1 with codec raw. Their bytes can stay until
// their space is needed; see Erase.
func (s *Store) Collect(ctx context.Context, mark func(context.Context) (*BlockSet, error)) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		err := withMarks(ctx, s, mark, func(needed *BlockSet) error {
			isGarbage := func(h multihash.Multihash) bool { return !needed.Has(h) }
			err := s.sweep(ctx, isGarbage, func(b packs.Info) bool { return yield(cid.NewCidV1(cid.Raw, b.Hash), nil) })
			if err != nil {
				return err
			}
			return s.writeError("delete blocks", s.packs.RemoveEmpty(ctx))
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(cid.Undef, err)
		}
	}
}

// Erase removes all bytes of deleted blocks from the files.
func (s *Store) Erase(ctx context.Context) error {
	err := s.packs.Erase(ctx)
	if _, isKept := errors.AsType[*packs.KeptError](err); isKept {
		return pinset.Errorf(pinset.KindUnavailable, "%w", err).
			WithHint("check the disk. The file goes when pinfold has fetched that data from another member, or you have removed its item. To see it: %s", pinset.DoQueue)
	}
	return s.writeError("erase deleted blocks", err)
}

// Unneeded returns the blocks that Collect would delete.
func (s *Store) Unneeded(ctx context.Context, mark func(context.Context) (*BlockSet, error)) (blocks []cid.Cid, err error) {
	err = withMarks(ctx, s, mark, func(needed *BlockSet) error {
		for c, err := range s.All(ctx) {
			if err != nil {
				return err
			}
			if !needed.Has(c.Hash()) && !s.protected(c.Hash()) {
				blocks = append(blocks, c)
			}
		}
		return nil
	})
	return blocks, err
}

// AddYoung adds the blocks to a set that were stored within the given time of now, also for a second
// time. It reports whether the set lacked any.
func (s *Store) AddYoung(ctx context.Context, set *BlockSet, now time.Time, age time.Duration) (added bool, err error) {
	for b, err := range s.list(ctx) {
		if err != nil {
			return false, err
		}
		if !set.Has(b.Hash) && now.Sub(b.Stored).Abs() < age {
			set.Add(cid.NewCidV1(cid.Raw, b.Hash))
			added = true
		}
	}
	return added, nil
}

// ErrNeeded means that Remove has kept a block.
var ErrNeeded = errors.New("the block is needed")

// Remove is like Collect, but looks only at the given blocks. It returns one result for each of
// them: nil if it was deleted, ErrNeeded, ipld.ErrNotFound, or an error of the disk. If err is
// not nil, nothing was deleted.
func (s *Store) Remove(ctx context.Context, mark func(context.Context) (*BlockSet, error), blocks []cid.Cid) (results []error, err error) {
	err = withMarks(ctx, s, mark, func(needed *BlockSet) error {
		results = make([]error, len(blocks))
		for i, c := range blocks {
			deleted := false
			if !needed.Has(c.Hash()) {
				deleted, results[i] = s.deleteUnprotected(c.Hash())
			}
			if !deleted {
				results[i] = ErrNeeded
			} else if errors.Is(results[i], packs.ErrNotFound) {
				results[i] = ipld.ErrNotFound{Cid: c}
			}
		}
		return nil
	})
	return results, err
}

// RemoveIf is like Collect, but deletes only the blocks that the result of mark calls garbage. It returns
// their size.
func (s *Store) RemoveIf(ctx context.Context, mark func(context.Context) (isGarbage func(multihash.Multihash) bool, err error)) (freed uint64, err error) {
	err = withMarks(ctx, s, mark, func(isGarbage func(multihash.Multihash) bool) error {
		return s.sweep(ctx, isGarbage, func(b packs.Info) bool {
			freed += uint64(b.Size)
			return true
		})
	})
	return freed, err
}

// SizeOf returns the size of the blocks for which isChosen is true.
func (s *Store) SizeOf(ctx context.Context, isChosen func(multihash.Multihash) bool) (bytes uint64, err error) {
	for b, err := range s.list(ctx) {
		if err != nil {
			return 0, err
		}
		if !b.IsGone && isChosen(b.Hash) {
			bytes += uint64(b.Size)
		}
	}
	return bytes, nil
}

// LockDeletions waits until no garbage collection runs, and prevents new ones until the caller calls
// unlock. The caller must not store blocks in the meantime. It fails while the store does not know all its blocks.
func (s *Store) LockDeletions(ctx context.Context) (unlock func(), err error) {
	if err := s.CheckIndex(); err != nil {
		return nil, err
	}

	select {
	case s.deletions <- struct{}{}:
		return func() { <-s.deletions }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// All yields the CIDs of all blocks on disk, converted to version 1 with codec raw.
func (s *Store) All(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		for b, err := range s.list(ctx) {
			if err != nil {
				yield(cid.Undef, err)
				return
			}
			if !b.IsGone && !yield(cid.NewCidV1(cid.Raw, b.Hash), nil) {
				return
			}
		}
	}
}

// list yields all blocks. The files come first, so that a block that moves into a pack is not missed.
func (s *Store) list(ctx context.Context) iter.Seq2[packs.Info, error] {
	return func(yield func(packs.Info, error) bool) {
		more := true
		err := cmp.Or(s.CheckDisk(), s.files.each(ctx, func(b packs.Info) bool {
			more = yield(b, nil)
			return more
		}))
		if err == nil && more {
			for b, failed := range s.packs.All(ctx) {
				if err = failed; err != nil || !yield(b, nil) {
					break
				}
			}
		}
		if err != nil && more {
			yield(packs.Info{}, s.writeError("list blocks", err))
		}
	}
}

// setCollecting records whether a garbage collection is running. During a garbage
// collection, sessions protect their blocks even after they have ended.
func (s *Store) setCollecting(on bool) {
	s.sessionsMu.Lock()
	defer s.sessionsMu.Unlock()
	s.collecting = on
	for ss := range s.sessions {
		if !on && ss.ended {
			delete(s.sessions, ss)
		}
	}
}

// sweep deletes the garbage that no session protects, and passes the blocks that existed to onDelete.
func (s *Store) sweep(ctx context.Context, isGarbage func(multihash.Multihash) bool, onDelete func(packs.Info) (more bool)) error {
	for b, err := range s.list(ctx) {
		if err != nil {
			return err
		}
		if !isGarbage(b.Hash) {
			continue
		}

		deleted, err := s.deleteUnprotected(b.Hash)
		if errors.Is(err, packs.ErrNotFound) { // it was listed in both layouts, or found damaged
			continue
		}
		if err != nil {
			return s.writeError("delete blocks", err)
		}
		if deleted && !b.IsGone && !onDelete(b) {
			return errStopped
		}
	}
	return nil
}

func (s *Store) deleteUnprotected(h multihash.Multihash) (deleted bool, err error) {
	s.gcLock.Lock()
	defer s.gcLock.Unlock()
	if s.protected(h) {
		return false, nil
	}
	return true, s.delete(h)
}

func (s *Store) protected(h multihash.Multihash) bool {
	s.sessionsMu.Lock()
	defer s.sessionsMu.Unlock()
	for ss := range s.sessions {
		if ss.blocks.Has(h) {
			return true
		}
	}
	return false
}

// delete returns packs.ErrNotFound if neither layout has the block.
func (s *Store) delete(h multihash.Multihash) error {
	defer s.lockBlock(h)()
	err := s.packs.Delete(h)
	if err == nil || errors.Is(err, packs.ErrNotFound) {
		if fileErr := s.removeFile(h); !errors.Is(fileErr, packs.ErrNotFound) {
			err = fileErr
		}
	}

	if err == nil {
		s.neverPinned.removeRaw(h)
		s.unreadable.Delete(string(h))
	}
	return err
}
