//go:build secondtier

package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// On a full disk, Close returns quickly, and no data is lost.
func TestCloseOnFullDisk(t *testing.T) {
	for _, kind := range []string{Badger, Pebble} {
		t.Run(kind, func(t *testing.T) {
			dir := smallDisk(t, "size=48m")
			db, err := Open(kind, filepath.Join(dir, "db"))
			if err != nil {
				t.Fatal(err)
			}

			var b Batch
			b.Put([]byte("k"), []byte("v"))
			if err := db.Apply(&b, true); err != nil {
				t.Fatal(err)
			}

			fill(t, filepath.Join(dir, "filler"))
			if err := db.Close(); err != nil { // the Close method of badger itself would never return
				t.Error(err)
			}

			// Open a copy, because badger may still have the files open.
			next := filepath.Join(t.TempDir(), "db")
			if err := os.CopyFS(next, os.DirFS(filepath.Join(dir, "db"))); err != nil {
				t.Fatal(err)
			}
			if db, err = Open(kind, next); err != nil {
				t.Fatal(err)
			}
			defer db.Close()

			if v, err := db.Get([]byte("k")); err != nil || string(v) != "v" {
				t.Errorf("Get = %q, %v; want v", v, err)
			}
		})
	}
}

// A store is not opened on a full disk. When space is free again, its data is still there.
func TestOpenOnFullDisk(t *testing.T) {
	for _, kind := range []string{Badger, Pebble} {
		t.Run(kind, func(t *testing.T) {
			dir := smallDisk(t, "size=64m")
			db, err := Open(kind, filepath.Join(dir, "db"))
			if err != nil {
				t.Fatal(err)
			}

			for i := range 10 {
				if err := put(db, fmt.Sprint(i), false); err != nil {
					t.Fatal(err)
				}
			}

			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			filler := filepath.Join(dir, "filler")
			fill(t, filler)
			if _, err := Open(kind, filepath.Join(dir, "db")); pinset.KindOf(err) != pinset.KindRefused { // pebble itself would never return
				t.Errorf("with a full disk: %v", err)
			}
			if err := os.Remove(filler); err != nil {
				t.Fatal(err)
			}
			if db, err = Open(kind, filepath.Join(dir, "db")); err != nil {
				t.Fatal(err)
			}
			defer db.Close()

			if _, err := db.Get([]byte("0")); err != nil {
				t.Error(err)
			}
		})
	}
}

// A store refuses writes while the disk is nearly full, and accepts them when space is
// free again.
func TestReserveOnFullDisk(t *testing.T) {
	dir := smallDisk(t, "size=96m")
	db, err := Open(Pebble, filepath.Join(dir, "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	db = WithReserve(db, dir)
	db.(*withReserve).hadSpace.Store(time.Now().Add(time.Hour).UnixNano()) // the clock was set back
	filler := filepath.Join(dir, "filler")
	fill(t, filler)
	if err := put(db, "k", true); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write to a full disk: %v", err)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	if err := put(db, "k", true); err != nil {
		t.Errorf("a write with free space: %v", err)
	}
}

// Concurrent writes to a full disk all return an error, and Close returns quickly.
func TestConcurrentWritesToFullDisk(t *testing.T) {
	for _, kind := range []string{Badger, Pebble} {
		t.Run(kind, func(t *testing.T) {
			dir := smallDisk(t, "size=96m")
			db, err := Open(kind, filepath.Join(dir, "db"))
			if err != nil {
				t.Fatal(err)
			}

			fill(t, filepath.Join(dir, "filler"))
			var all sync.WaitGroup
			for w := range 4 {
				all.Go(func() {
					for i, failed := 0, 0; failed < 20; i++ {
						if put(db, fmt.Sprint(w, "-", i), i%3 == 0) != nil {
							failed++
						}
					}
				})
			}

			all.Wait()
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

func smallDisk(t *testing.T, size string) string {
	t.Helper()
	tiertest.Root(t, "to mount a small disk")
	dir := t.TempDir()
	err := syscall.Mount("tmpfs", dir, "tmpfs", 0, size)
	if errors.Is(err, syscall.EPERM) {
		t.Skip("needs the privilege to mount")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// fill writes to a file until the disk is full.
func fill(t *testing.T, path string) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	for some := make([]byte, 1<<20); ; {
		if _, err := f.Write(some); errors.Is(err, syscall.ENOSPC) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
}
