// Package disk writes small files that survive a power failure, and measures free disk
// space.
package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// WriteFile creates or replaces a file that only the owner can read. After a crash or a
// power failure, the file has either the old or the new content.
func WriteFile(path string, content []byte) error {
	return WriteStream(path, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// WriteStream is like WriteFile, for content that a function writes.
func WriteStream(path string, write func(io.Writer) error) (err error) {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, ".new-*") // CreateTemp gives the file the mode 0600
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer func() {
		if err == nil {
			return
		}
		if removeErr := os.Remove(f.Name()); !errors.Is(removeErr, fs.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
		err = fmt.Errorf("write %s: %w", path, err)
	}()

	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	rename := func() error { return os.Rename(f.Name(), path) }
	if err = WhileInUse(rename); err != nil {
		return err
	}
	return SyncDir(dir)
}

// ErrInUse means that Windows does not replace a file, probably because another program has it open.
var ErrInUse = errors.New("another program may have the file open")

// WhileInUse renames or removes a file. It gives a reader, such as a virus scanner, about a second to close it.
func WhileInUse(change func() error) error { return retryWhileInUse(runtime.GOOS, change) }

func retryWhileInUse(system string, rename func() error) error {
	const accessDenied, sharingViolation = syscall.Errno(5), syscall.Errno(32)
	for pause := time.Millisecond; ; pause *= 2 {
		err := rename()
		inUse := errors.Is(err, accessDenied) || errors.Is(err, sharingViolation)
		if system != "windows" || !inUse {
			return err
		}
		if pause > time.Second {
			return fmt.Errorf("%w: %w", ErrInUse, err)
		}
		time.Sleep(pause)
	}
}

// SyncDir writes the entries of a directory to disk, so that created and renamed files
// survive a power failure. It does nothing on Windows and on file systems that do not
// support this.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err = d.Sync(); errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// FewFiles is the most files for which SyncFiles is about as fast as a sync of a quiet file system.
const FewFiles = 32

// SyncFiles writes files in the subdirectories of root to disk, with the entries that lead to them.
// Unlike a sync of the file system, it does not wait for the data of other programs.
func SyncFiles(root string, paths []string) error {
	var g errgroup.Group // concurrent syncs share a commit of the journal
	for _, path := range paths {
		g.Go(func() error { return errors.Join(SyncDir(path), SyncDir(filepath.Dir(path))) })
	}
	return errors.Join(g.Wait(), SyncDir(root))
}

// ErrNoSize means that a file system does not tell its size, as some network and FUSE ones do.
// Only a write shows whether it is full.
var ErrNoSize = errors.New("the disk reports no size")

// Free returns how many bytes the current user can still write to the file system of dir.
func Free(dir string) (uint64, error) {
	free, total, err := space(dir)
	if err == nil && total == 0 && free == 0 {
		err = ErrNoSize
	}
	if err != nil {
		return 0, fmt.Errorf("get the free disk space of %s: %w", dir, err)
	}
	return free, nil
}

// Exists reports whether a file or directory is at the path. It returns false if it cannot tell.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
