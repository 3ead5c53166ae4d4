package pebbledb

import (
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// failStopFS is a file system for a pebble store. After a failed write, pebble v2.1.7 would
// panic or end the process. So failStopFS hides the error from pebble, makes no further
// changes to the files, and lets Commit return the error. The files then look as if the
// process had crashed at that moment.
type failStopFS struct {
	vfs.FS
	failed atomic.Pointer[error] // the first error
	opened atomic.Bool           // true after pebble.Open has returned
}

func (f *failStopFS) err() error {
	if first := f.failed.Load(); first != nil {
		return *first
	}
	return nil
}

func (f *failStopFS) fail(err error) {
	if err != nil {
		f.failed.CompareAndSwap(nil, &err)
	}
}

func (f *failStopFS) Create(name string, category vfs.DiskWriteCategory) (file vfs.File, err error) {
	essential := category == "pebble-wal" || category == "pebble-manifest" || strings.HasPrefix(f.PathBase(name), "marker.")
	essential = essential || !f.opened.Load() // pebble.Open would retry a table forever
	if err = f.err(); err == nil {
		file, err = f.FS.Create(name, category)
	}

	switch {
	case !essential:
		return file, err
	case err != nil: // do not return the error, because pebble cannot handle it
		f.fail(err)
		return vfs.NewMem().Create("discarded", category)
	}
	return &failStopFile{file, f}, nil
}

// OpenDir opens a directory, so that pebble can sync it. If the sync fails,
// DB.Commit returns the error.
func (f *failStopFS) OpenDir(name string) (vfs.File, error) {
	dir, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &failStopFile{dir, f}, nil
}

// Remove deletes a file. After a failed write, it keeps the file, because the store may
// need it when it is opened again.
func (f *failStopFS) Remove(name string) error {
	if f.err() != nil {
		return nil
	}
	return f.FS.Remove(name)
}

// Rename does nothing after a failed write, because the file can be incomplete. It returns no error,
// because pebble.Open would then leave goroutines behind that panic.
func (f *failStopFS) Rename(from, to string) error {
	if f.err() == nil {
		f.fail(f.FS.Rename(from, to))
	}
	return nil
}

func (f *failStopFS) Unwrap() vfs.FS { return f.FS }

// failStopFile is an open file or directory of a failStopFS.
type failStopFile struct {
	vfs.File
	fs *failStopFS
}

func (f *failStopFile) Write(p []byte) (int, error) {
	return len(p), f.tryWrite(func() error {
		_, err := f.File.Write(p)
		return err
	})
}

func (f *failStopFile) Sync() error     { return f.tryWrite(f.File.Sync) }
func (f *failStopFile) SyncData() error { return f.tryWrite(f.File.SyncData) }

func (f *failStopFile) SyncTo(length int64) (full bool, err error) {
	return full, f.tryWrite(func() (err error) {
		full, err = f.File.SyncTo(length)
		return err
	})
}

// tryWrite calls write, and saves its error in failStopFS.failed. After the first error,
// it does nothing.
func (f *failStopFile) tryWrite(write func() error) error {
	if f.fs.err() == nil {
		f.fs.fail(write())
	}
	return nil
}
