package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	ds "github.com/ipfs/go-datastore"
	flatfs "github.com/ipfs/go-ds-flatfs"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// A block whose file gives an error counts as missing, so that it is fetched again. The file stays
// until an intact block replaces it, because the error can pass, and this can be the last copy.

// ErrUnreadable comes with ipld.ErrNotFound if a block is on disk, but cannot be read.
var ErrUnreadable = errors.New("the disk cannot read the block")

// CheckDisk returns pinset.ErrDiskAway if the disk with the blocks was unmounted or has failed.
func (s *Store) CheckDisk() error {
	f, err := os.Open(filepath.Join(s.cfg.Dir, flatfs.SHARDING_FN))
	if err == nil {
		return f.Close()
	}
	return s.diskAway(err)
}

// ProbeDisk is like CheckDisk, but also notices a failed device whose files are still cached. It
// is slower, and wakes the disk.
func (s *Store) ProbeDisk() error {
	if err := disk.Probe(filepath.Join(s.cfg.Dir, flatfs.SHARDING_FN)); err != nil {
		return s.diskAway(err)
	}
	return nil
}

func (s *Store) diskAway(err error) error {
	if isOverload(err) {
		return pinset.Wrap(pinset.KindUnavailable, err, "open the blocks")
	}
	return pinset.Errorf(pinset.KindUnavailable, "%w: %v", pinset.ErrDiskAway, err).
		WithHint("connect and mount the disk with %s, and pinfold continues by itself. If the disk is broken, stop pinfold, remove %s, and choose another disk: %s",
			s.cfg.Dir, s.cfg.PinsFile, pinset.DoConfigSet.With("ipfs.path", "DIR"))
}

// isOverload reports whether an error comes from a busy computer, and not from its disk.
func isOverload(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// readFile returns the content of a block's file. See readFailed for the errors.
func (s *Store) readFile(ctx context.Context, hash multihash.Multihash) ([]byte, error) {
	data, err := s.disk.Get(ctx, keyOf(hash))
	if err != nil {
		return nil, s.readFailed(hash, err)
	}
	if s.isUnreadable(hash) && matches(hash, data) {
		s.unreadable.Delete(string(hash))
	}
	return data, nil
}

// readFailed finds out what an error in reading a block means. It returns ds.ErrNotFound if there
// is no such block, ErrUnreadable if only this block is affected, and otherwise a KindUnavailable.
func (s *Store) readFailed(hash multihash.Multihash, err error) error {
	if isOverload(err) {
		return pinset.Errorf(pinset.KindUnavailable, "%w", err)
	}
	if away := s.CheckDisk(); away != nil {
		return away
	}
	if errors.Is(err, ds.ErrNotFound) {
		return err
	}
	if _, known := s.unreadable.LoadOrStore(string(hash), true); !known {
		err = errors.Join(err, s.cfg.OnDamaged(hash))
	}
	return fmt.Errorf("%w: %v", ErrUnreadable, err)
}

func (s *Store) isUnreadable(hash multihash.Multihash) bool {
	_, ok := s.unreadable.Load(string(hash))
	return ok
}

// replace overwrites the file of an unreadable block, which already counts as used space.
func (s *Store) replace(ctx context.Context, hash multihash.Multihash, data []byte) error {
	if err := s.disk.Put(ctx, keyOf(hash), data); err != nil {
		return DiskError(s.cfg.Dir, err)
	}
	s.unreadable.Delete(string(hash))
	s.noteWritten(hash)
	return nil
}
