package packs

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// Problem is a pack of which the store cannot read all.
type Problem struct {
	Path string
	Size int64
	Err  error // ErrDamaged for a bad sector

	HidesBlocks bool // whether the index may lack some of its blocks; it then stays until GiveUp
	IsForeign   bool
}

// Problems returns the packs that cannot be opened, or that the last scan could not read, sorted by path.
func (s *Store) Problems() (all []Problem) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, p := range s.packs {
		if err := cmp.Or(p.scanErr, p.openErr); err != nil {
			all = append(all, Problem{s.path(p.Name), p.Size, err, p.scanErr != nil, p.IsForeign})
		}
	}
	slices.SortFunc(all, func(a, b Problem) int { return cmp.Compare(a.Path, b.Path) })
	return all
}

// GiveUp lets the unread bytes of a pack die. Its known blocks stay.
func (s *Store) GiveUp(path string) {
	s.locked(func() {
		for _, p := range s.packs {
			if p.scanErr != nil && s.path(p.Name) == path {
				s.edit(p, func() { p.scanErr, p.Indexed, p.synced, p.HasDead, p.IsForeign = nil, p.Size, p.Size, true, false })
				s.list(p)
			}
		}
	})
}

// openPack opens a pack for reading, and remembers an error for which only this file is to blame.
func (s *Store) openPack(number uint64) (file vfs.File, err error) {
	err = s.withPath(number, func(path string) error {
		file, err = s.fs.Open(path)
		return err
	})

	cause := err
	if errors.Is(err, fs.ErrNotExist) || disk.IsPassing(err) || err != nil && s.cfg.Check() != nil {
		cause = nil
	}
	if (cause == nil) != (s.openErrOf(number) == nil) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if p := s.packs[number]; p != nil {
			p.openErr = cause
		}
	}
	return file, err
}

func (s *Store) openErrOf(number uint64) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p := s.packs[number]; p != nil {
		return p.openErr
	}
	return nil
}
