package store

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxBatchBytes = 32 << 20 // blocks that are both in a pack and in a file
	maxBatchFiles = 4096
)

// Unconverted returns the total size of the blocks that have a file of their own, once Recover has counted them.
func (s *Store) Unconverted() uint64 { return uint64(max(0, s.files.data.Load())) }

// Convert moves the block files into packs: first those that order passes to its argument, and then all others.
// It keeps the age of each block, and leaves the files that cannot be read.
func (s *Store) Convert(ctx context.Context, order func(move func(multihash.Multihash) error) error) error {
	if !s.files.wereFound {
		return nil
	}
	if err := s.Recover(ctx); err != nil {
		return err
	}

	c := conversion{store: s, session: s.NewSession()}
	defer c.session.End()
	err := order(c.move)
	if err == nil {
		listErr := s.files.eachFile(ctx, func(hash multihash.Multihash, _ fs.FileInfo) bool {
			err = c.move(hash)
			return err == nil
		})
		err = cmp.Or(err, listErr)
	}
	if err = cmp.Or(c.removeFiles(), err); err != nil {
		return s.writeError("move the blocks into packs", err)
	}

	shards, _ := s.files.shards() // the next start tries again
	for _, name := range shards {
		_ = os.Remove(filepath.Join(s.cfg.Dir, name)) // fails unless the directory is empty
	}
	s.files.isCounted.Store(false)
	return s.files.count(ctx)
}

// conversion is a run of Convert.
type conversion struct {
	store   *Store
	session *Session // only for its Flush
	copied  []multihash.Multihash
	bytes   int64
}

// move copies a block's file into a pack, if it has one.
func (c *conversion) move(hash multihash.Multihash) error {
	s := c.store
	info, err := os.Stat(s.files.Path(hash))
	if err != nil {
		return s.CheckDisk()
	}

	// Without room, only one block at a time is there twice. Far above a lowered limit, that would help nobody.
	sh := s.shortageFor(info.Size()+s.packs.MaxCost(), true)
	lacksRoom := sh.lent > 0 && sh.lent < 2*maxBatchBytes || sh.free < maxBatchBytes
	if lacksRoom || c.bytes >= maxBatchBytes || len(c.copied) >= maxBatchFiles {
		if err := c.removeFiles(); err != nil {
			return err
		}
	}

	isCopied, err := c.copy(hash)
	if err != nil {
		return err
	}
	if !isCopied {
		_, err := s.verify(hash)
		return err
	}
	c.copied = append(c.copied, hash)
	c.bytes += info.Size()
	return nil
}

// copy reports whether a pack has an intact copy of a block's file now.
func (c *conversion) copy(hash multihash.Multihash) (bool, error) {
	s := c.store
	defer s.lockBlock(hash)()
	if _, err := s.packs.Get(hash); err == nil {
		return true, nil
	}

	info, statErr := os.Stat(s.files.Path(hash))
	data, err := s.files.read(hash)
	if err != nil || statErr != nil {
		return false, nil
	}

	s.admission.Lock()
	defer s.admission.Unlock()
	s.yieldScratch(info.Size()+s.packs.MaxCost(), s.free())
	err = s.packs.Append(hash, data, packs.Moved, info.ModTime())
	if pinset.KindOf(err) == pinset.KindInvalid { // it keeps its file
		return false, nil
	}
	return err == nil, err
}

// removeFiles removes the files of the copied blocks, once their packs are synced.
func (c *conversion) removeFiles() error {
	s := c.store
	copied := c.copied
	c.copied, c.bytes = nil, 0
	if err := c.session.Flush(); err != nil {
		return err
	}

	for _, hash := range copied {
		unlock := s.lockBlock(hash)
		_, err := s.packs.Stat(hash) // a read can have found the copy damaged
		if err == nil {
			err = s.removeFile(hash)
		}
		unlock()
		if err != nil && !errors.Is(err, packs.ErrNotFound) {
			return err
		}
	}
	return nil
}
