package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	// markDir is a file in the layout of formats 1 to 4. Programs that know only that layout cannot
	// read a folder of this name, and stop before they take the list of pins for outdated.
	markDir  = "usage.json"
	markFile = markDir + "/README" // also shows that the disk is there
	markText = "The blocks are in the folder packs, as CAR files. This folder keeps versions of pinfold out that cannot read those.\n"
)

// Exists reports whether a store of any layout is in a directory.
func Exists(dir string) bool {
	return disk.Exists(filepath.Join(dir, markDir)) || disk.Exists(filepath.Join(dir, packs.Dir))
}

// markFolder writes markFile. Exists stays true at each step.
func markFolder(dir string) error {
	if text, _ := os.ReadFile(filepath.Join(dir, markFile)); string(text) == markText {
		return nil
	}
	if err := errors.Join(os.MkdirAll(filepath.Join(dir, packs.Dir), 0o700), disk.SyncDir(dir), disk.SyncDir(filepath.Dir(dir))); err != nil {
		return err
	}

	for _, name := range []string{"SHARDING", "_README", "leaves.cache", "diskUsage.cache", ".temp", markDir} { // they describe only block files
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := os.Mkdir(filepath.Join(dir, markDir), 0o700); err != nil {
		return err
	}
	return errors.Join(disk.WriteFile(filepath.Join(dir, markFile), []byte(markText)), disk.SyncDir(dir))
}

// CheckDisk returns pinset.ErrDiskAway if the disk with the blocks was unmounted or has failed.
func (s *Store) CheckDisk() error {
	f, err := os.Open(filepath.Join(s.cfg.Dir, markFile))
	if err == nil {
		return f.Close()
	}
	return s.diskAway(err)
}

// ProbeDisk is like CheckDisk, but also notices a failed device whose files are still cached. It
// is slower, and wakes the disk. It includes CheckIndex.
func (s *Store) ProbeDisk() error {
	if err := disk.Probe(filepath.Join(s.cfg.Dir, markFile)); err != nil {
		return s.diskAway(err)
	}
	return s.CheckIndex()
}

// CheckIndex returns an error that wraps pinset.ErrDiskAway while the store does not know which blocks it has.
func (s *Store) CheckIndex() error {
	if s.packs.IsRebuilding() {
		return s.rebuilding()
	}
	return nil
}

// SetOwnerCheck adds a check that comes before a file is created or deleted.
func (s *Store) SetOwnerCheck(check func() error) { s.checkOwner.Store(&check) }

func (s *Store) checkFolder() error {
	err := s.CheckDisk()
	if check := s.checkOwner.Load(); err == nil && check != nil {
		return (*check)()
	}
	return err
}

func (s *Store) diskAway(err error) error {
	if disk.IsBusy(err) {
		return pinset.Wrap(pinset.KindUnavailable, err, "open the blocks")
	}
	return pinset.Errorf(pinset.KindUnavailable, "%w: %v", pinset.ErrDiskAway, err).
		WithHint("connect and mount the disk with %s, and pinfold continues by itself. If the disk is broken, stop pinfold, remove %s, and choose another disk: %s",
			s.cfg.Dir, s.cfg.PinsFile, pinset.DoConfigSet.With("ipfs.path", "DIR"))
}

// notIndexed has the effects of a disk that is away, and its own text.
type notIndexed struct{}

func (notIndexed) Error() string   { return packs.ErrRebuilding.Error() }
func (notIndexed) Unwrap() []error { return []error{packs.ErrRebuilding, pinset.ErrDiskAway} }

func (s *Store) rebuilding() error {
	if cause := s.RecoverError(); cause != nil {
		return pinset.Errorf(pinset.KindUnavailable, "%w, but makes no progress: %v", notIndexed{}, cause).
			WithHint("remove that cause, and pinfold continues by itself. Nothing is deleted meanwhile")
	}
	return pinset.Errorf(pinset.KindUnavailable, "%w", notIndexed{}).
		WithHint("wait, and pinfold continues by itself. Nothing is deleted meanwhile")
}

// writeError explains an error of the packs, or returns nil.
func (s *Store) writeError(doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, packs.ErrRebuilding):
		err = s.rebuilding()
	case errors.Is(err, packs.ErrNotFreed):
		err = pinset.Errorf(pinset.KindUnavailable, "%w", err).WithHint("delete old snapshots of %s, or free other space on that disk. Until then, removed data stays in the files", s.cfg.Dir)
	case pinset.KindOf(err) != pinset.KindRefused:
		err = DiskError(s.cfg.Dir, err)
	}
	return fmt.Errorf("%s: %w", doing, err)
}

// IsDiskError reports whether a full, read-only or missing disk has caused the error.
func IsDiskError(err error) bool {
	return errors.Is(err, pinset.ErrDiskFull) || errors.Is(err, pinset.ErrReadOnly) || errors.Is(err, pinset.ErrDiskAway)
}

// DiskError adds a hint for the user if a full or read-only disk has caused the error. The
// hint contains the given directory.
func DiskError(dir string, err error) error {
	isAny := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(t error) bool { return errors.Is(err, t) })
	}
	switch {
	case IsDiskError(err):
		return err
	case pinset.IsOutOfSpace(err):
		return pinset.Errorf(pinset.KindUnavailable, "%w: %w", pinset.ErrDiskFull, err).
			WithHint("free some disk space for %s", dir)
	case disk.IsReadOnly(err) || isAny(syscall.EIO, fs.ErrPermission):
		return pinset.Errorf(pinset.KindUnavailable, "%w: %w", pinset.ErrReadOnly, err).
			WithHint("make %s writable for pinfold: check its owner, how it is mounted, and %q", dir, pinset.DoOtherProgram.With("dmesg"))
	}
	return err
}
