//go:build secondtier

package store

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// refusing is a file system that fails to create certain files, or fails to sync
// directories.
type refusing struct {
	vfs.FS
	what atomic.Pointer[string]
}

func (r *refusing) refuses(what string) bool {
	w := r.what.Load()
	return w != nil && strings.Contains(what, *w)
}

func (r *refusing) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if r.refuses(name) {
		return nil, syscall.ENOSPC
	}
	return r.FS.Create(name, c)
}

func (r *refusing) OpenDir(name string) (vfs.File, error) {
	f, err := r.FS.OpenDir(name)
	return refusingDir{f, r}, err
}

type refusingDir struct {
	vfs.File
	in *refusing
}

func (d refusingDir) Sync() error {
	if d.in.refuses("sync") {
		return syscall.EIO
	}
	return d.File.Sync()
}

// Pebble writes a new manifest in the background. If the disk refuses it, the process
// must not exit, and Close must not block.
func TestPebbleSurvivesFailingDisk(t *testing.T) {
	tiertest.Second(t, "waits for the retries of Pebble")
	for _, what := range []string{"MANIFEST-", "marker.manifest", ".log", ".sst", "OPTIONS", "sync"} {
		t.Run(what, func(t *testing.T) {
			fs := &refusing{FS: vfs.NewMem()}
			for _, key := range []string{"new", "there before"} {
				if what != ".sst" { // pebble would wait forever for a table that it cannot write during Open
					fs.what.Store(&what)
				}
				if db, err := OpenPebble("db", fs); err == nil {
					_ = put(db, "may be lost", true)
					_ = db.Close()
				}

				fs.what.Store(nil)
				db, err := OpenPebble("db", fs)
				if err != nil {
					t.Fatalf("%s, when the disk works again: %v", key, err)
				}
				if err := put(db, key, true); err != nil {
					t.Error(err)
				}
				if _, err := db.Get([]byte("new")); err != nil {
					t.Error(err)
				}

				fs.what.Store(&what) // fail while the store is open
				for range 2000 {     // enough to fill more than one memory table
					if put(db, "may be lost", false) != nil {
						break
					}
				}

				_ = db.Close()
				fs.what.Store(nil)
			}
		})
	}
}

func put(db DB, key string, durable bool) error {
	var b Batch
	b.Put([]byte(key), make([]byte, 5000))
	return db.Apply(&b, durable)
}
