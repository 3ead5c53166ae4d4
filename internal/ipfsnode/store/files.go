package store

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

// blockFiles are blocks with a file of their own, as in Kubo and in formats 1 to 4. The store reads and deletes
// them, and moves them into packs, but writes none.
type blockFiles struct {
	blockdir.Folder
	wereFound bool // whether the folder had any at the start

	mu          sync.Mutex // held while the files are counted or one is removed
	isCounted   atomic.Bool
	data, taken atomic.Int64 // their sizes, and what they and their directories take of the disk
}

func findBlockFiles(dir string) *blockFiles {
	f := &blockFiles{Folder: blockdir.Usual(dir)}
	shards, err := f.shards()
	f.wereFound = err != nil || len(shards) > 0
	f.isCounted.Store(!f.wereFound)
	return f
}

// shards returns the names of the directories with block files, which have two characters.
func (f *blockFiles) shards() (names []string, err error) {
	entries, err := os.ReadDir(f.Dir)
	for _, e := range entries {
		if e.IsDir() && len(e.Name()) == 2 {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// eachFile calls visit for each file until it returns false. The info is nil if the disk cannot tell it.
func (f *blockFiles) eachFile(ctx context.Context, visit func(multihash.Multihash, fs.FileInfo) bool) error {
	if !f.wereFound {
		return nil
	}
	shards, err := f.shards()
	for _, shard := range shards {
		hashes, listErr := f.HashesIn(shard)
		if !errors.Is(listErr, fs.ErrNotExist) {
			err = cmp.Or(err, listErr)
		}

		for _, hash := range hashes {
			info, err := os.Lstat(f.Path(hash))
			if ctx.Err() != nil || !errors.Is(err, fs.ErrNotExist) && !visit(hash, info) {
				return ctx.Err()
			}
		}
	}
	return err
}

// each is like eachFile. A file without a time counts as new.
func (f *blockFiles) each(ctx context.Context, visit func(packs.Info) bool) error {
	return f.eachFile(ctx, func(hash multihash.Multihash, info fs.FileInfo) bool {
		if info == nil {
			return visit(packs.Info{Hash: hash, Stored: time.Now()})
		}
		return visit(packs.Info{Hash: hash, Size: int(info.Size()), Stored: info.ModTime()})
	})
}

// count finds out how much of the disk the files take, unless that is known.
func (f *blockFiles) count(ctx context.Context) error {
	if f.isCounted.Load() {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isCounted.Load() {
		return nil
	}

	var data, taken int64
	_ = f.eachFile(ctx, func(_ multihash.Multihash, info fs.FileInfo) bool { // what cannot be listed cannot be freed either
		if info != nil {
			data += info.Size()
			taken += disk.Taken(info)
		}
		return true
	})
	shards, _ := f.shards() // likewise
	for _, shard := range shards {
		if info, err := os.Stat(filepath.Join(f.Dir, shard)); err == nil {
			taken += disk.Taken(info)
		}
	}

	f.data.Store(data)
	f.taken.Store(taken)
	f.isCounted.Store(ctx.Err() == nil)
	return ctx.Err()
}

// read returns an intact block, packs.ErrNotFound, packs.ErrDamaged or an error of the disk.
func (f *blockFiles) read(hash multihash.Multihash) ([]byte, error) {
	data, err := os.ReadFile(f.Path(hash))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, packs.ErrNotFound
	case err == nil && !pinset.MatchesHash(hash, data):
		return nil, packs.ErrDamaged
	}
	return data, err
}

// touch sets the time of a block's file, and reports whether that is intact.
func (f *blockFiles) touch(hash multihash.Multihash, stored time.Time) bool {
	if !f.wereFound {
		return false
	}
	_, err := f.read(hash)
	return err == nil && os.Chtimes(f.Path(hash), time.Time{}, stored) == nil
}

// removeFile removes the file of a block, and its directory if that is empty then. It returns packs.ErrNotFound if there is none.
func (s *Store) removeFile(hash multihash.Multihash) error {
	f := s.files
	if !f.wereFound {
		return packs.ErrNotFound
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	info, err := os.Lstat(f.Path(hash))
	if errors.Is(err, fs.ErrNotExist) {
		return packs.ErrNotFound
	}
	if err = cmp.Or(err, s.checkFolder()); err == nil {
		err = os.Remove(f.Path(hash))
	}
	if err != nil {
		return err
	}

	f.data.Add(-info.Size())
	f.taken.Add(-disk.Taken(info))
	if shard, err := os.Stat(filepath.Dir(f.Path(hash))); err == nil && os.Remove(filepath.Dir(f.Path(hash))) == nil {
		f.taken.Add(-disk.Taken(shard))
	}
	return nil
}

// HasBlocks reports whether the store may contain blocks.
func (s *Store) HasBlocks() bool { return s.files.wereFound || s.packs.Usage().Data > 0 }

// Fingerprint returns a text that changes when block files are added or removed. For packs, see Config.OnChanged.
func (s *Store) Fingerprint() string {
	hash := sha256.New()
	shards, _ := s.files.shards() // after an error, the text differs
	for _, name := range shards {
		if info, err := os.Stat(filepath.Join(s.cfg.Dir, name)); err == nil {
			fmt.Fprintln(hash, name, info.ModTime().UnixNano())
		}
	}
	return hex.EncodeToString(hash.Sum(nil))
}
