package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"time"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"
)

var errStopped = errors.New("the caller has stopped the iteration")

// Collect deletes the blocks that are neither in the set that mark returns nor protected by
// a session. It yields their CIDs, converted to version 1 with codec raw.
func (s *Store) Collect(ctx context.Context, mark func(context.Context) (*BlockSet, error)) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		unlock, err := s.lockDeletions(ctx)
		if err != nil {
			yield(cid.Undef, err)
			return
		}
		defer unlock()

		s.setCollecting(true)
		defer s.setCollecting(false)
		needed, err := mark(ctx)
		if err != nil {
			yield(cid.Undef, err)
			return
		}
		defer s.removeEmptyShards()

		if err := s.sweep(ctx, needed, yield); err != nil && !errors.Is(err, errStopped) {
			yield(cid.Undef, fmt.Errorf("delete blocks: %w", err))
		}
	}
}

// Unneeded returns the blocks that Collect would delete.
func (s *Store) Unneeded(ctx context.Context, mark func(context.Context) (*BlockSet, error)) (blocks []cid.Cid, err error) {
	unlock, err := s.lockDeletions(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()

	s.setCollecting(true)
	defer s.setCollecting(false)
	needed, err := mark(ctx)
	if err != nil {
		return nil, err
	}

	for c, err := range s.All(ctx) {
		if err != nil {
			return nil, err
		}
		if !needed.Has(c.Hash()) && !s.protected(c.Hash()) {
			blocks = append(blocks, c)
		}
	}
	return blocks, nil
}

// AddYoung adds the blocks to a set that were stored within the given time of now, also for a second
// time. It reports whether the set lacked any.
func (s *Store) AddYoung(ctx context.Context, set *BlockSet, now time.Time, age time.Duration) (added bool, err error) {
	for c, err := range s.All(ctx) {
		if err != nil {
			return false, err
		}
		if set.Has(c.Hash()) {
			continue
		}
		if info, err := os.Stat(s.pathOf(c.Hash())); err != nil || now.Sub(info.ModTime()).Abs() < age {
			set.Add(c)
			added = true
		}
	}
	return added, nil
}

// HasBlocks reports whether the store may contain blocks.
func (s *Store) HasBlocks() bool { return hasBlocks(s.cfg.Dir) }

// ErrNeeded means that Remove has kept a block.
var ErrNeeded = errors.New("the block is needed")

// Remove is like Collect, but looks only at the given blocks. It returns one result for each of
// them: nil if it was deleted, ErrNeeded, ipld.ErrNotFound, or an error of the disk. If err is
// not nil, nothing was deleted.
func (s *Store) Remove(ctx context.Context, mark func(context.Context) (*BlockSet, error), blocks []cid.Cid) (results []error, err error) {
	unlock, err := s.lockDeletions(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()

	s.setCollecting(true)
	defer s.setCollecting(false)
	needed, err := mark(ctx)
	if err != nil {
		return nil, err
	}

	results = make([]error, len(blocks))
	for i, c := range blocks {
		deleted := false
		if !needed.Has(c.Hash()) {
			deleted, results[i] = s.deleteUnprotected(ctx, c.Hash())
		}
		if !deleted {
			results[i] = ErrNeeded
		} else if errors.Is(results[i], ds.ErrNotFound) {
			results[i] = ipld.ErrNotFound{Cid: c}
		}
	}
	return results, nil
}

// LockDeletions waits until no garbage collection runs, and prevents new ones until the caller calls
// unlock. The caller must not store blocks in the meantime.
func (s *Store) LockDeletions(ctx context.Context) (unlock func(), err error) {
	return s.lockDeletions(ctx)
}

// lockDeletions prevents garbage collections until the caller calls unlock.
func (s *Store) lockDeletions(ctx context.Context) (unlock func(), err error) {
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
		for b, err := range s.list(ctx, false) {
			if err != nil {
				yield(cid.Undef, err)
				return
			}
			hash, err := dshelp.DsKeyToMultihash(ds.RawKey(b.Key))
			if err == nil && !yield(cid.NewCidV1(cid.Raw, hash), nil) { // skip keys that are not the hash of a block
				return
			}
		}
	}
}

// list yields the keys of all blocks on disk. If sizes is true, it also yields their sizes.
func (s *Store) list(ctx context.Context, sizes bool) iter.Seq2[query.Entry, error] {
	return func(yield func(query.Entry, error) bool) {
		if err := s.CheckDisk(); err != nil {
			yield(query.Entry{}, err)
			return
		}

		results, err := s.disk.Query(ctx, query.Query{KeysOnly: true, ReturnsSizes: sizes})
		if err != nil {
			yield(query.Entry{}, fmt.Errorf("list blocks: %w", err))
			return
		}
		defer results.Close()

		for ctx.Err() == nil {
			r, ok := results.NextSync()
			if !ok {
				return
			}
			if errors.Is(r.Error, fs.ErrNotExist) {
				continue // the block was deleted in the meantime
			}
			if r.Error != nil {
				r.Error = fmt.Errorf("list blocks: %w", r.Error)
			}
			if !yield(r.Entry, r.Error) || r.Error != nil {
				return
			}
		}
		yield(query.Entry{}, ctx.Err())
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

func (s *Store) sweep(ctx context.Context, needed *BlockSet, yield func(cid.Cid, error) bool) error {
	for c, err := range s.All(ctx) {
		if err != nil {
			return err
		}
		if needed.Has(c.Hash()) {
			continue
		}

		deleted, err := s.deleteUnprotected(ctx, c.Hash())
		if err != nil {
			return err
		}
		if deleted && !yield(c, nil) {
			return errStopped
		}
	}
	return nil
}

func (s *Store) deleteUnprotected(ctx context.Context, h multihash.Multihash) (deleted bool, err error) {
	s.gcLock.Lock()
	defer s.gcLock.Unlock()
	if s.protected(h) {
		return false, nil
	}
	return true, s.delete(ctx, h)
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

func (s *Store) delete(ctx context.Context, h multihash.Multihash) error {
	defer s.lockBlock(h)()
	size, err := s.disk.GetSize(ctx, keyOf(h))
	if err == nil {
		err = s.disk.Delete(ctx, keyOf(h))
	}
	if err != nil {
		return err
	}
	s.usage.remove(keyOf(h), int64(size))
	s.neverPinned.removeRaw(h)
	s.leaves.remove(h)
	return nil
}
