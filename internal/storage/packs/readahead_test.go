package packs

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// watchedFS reports the size of each read of a pack before it begins.
type watchedFS struct {
	vfs.FS
	onRead func(size int)
}

type watchedFile struct {
	vfs.File
	onRead func(size int)
}

func (fs watchedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, suffix) {
		return file, err
	}
	return watchedFile{file, fs.onRead}, nil
}

func (f watchedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.onRead(len(p))
	return f.File.ReadAt(p, offset)
}

func inOnePack(c *Config) { c.PackSize = func() int64 { return 1 << 30 } }

func TestReadsInOrderNeedNoIndex(t *testing.T) {
	var isWarm atomic.Bool
	spinning := watchedFS{vfs.Default, func(size int) {
		if !isWarm.Swap(true) || size >= minStep {
			<-time.After(missTime + time.Duration(size)*cachedByte)
		}
	}}
	s := open(t, t.TempDir(), on(spinning), inOnePack)
	blocks := series(0, 10_000, 1000)
	s.put(blocks...)
	check(t, s.Save())

	lookups := 0
	for _, b := range blocks {
		if _, ok := s.neighbour(string(b.hash())); !ok {
			lookups++
		}
		s.want(b)
	}
	if lookups > 2 {
		t.Errorf("%d lookups, want only those of the first two blocks", lookups)
	}

	last := blocks[len(blocks)-1]
	check(t, s.Delete(last.hash()))
	if _, err := s.Get(last.hash()); !errors.Is(err, ErrNotFound) {
		t.Errorf("a deleted block that was read ahead: %v", err)
	}
}

// On a busy processor, a read from the cache can be as slow as a seek.
func TestCachedPackIsNotReadAhead(t *testing.T) {
	var clock, steps atomic.Int64
	busy := watchedFS{vfs.Default, func(size int) {
		clock.Store(int64(missTime)) // so only the first read takes any time
		if size >= minStep {
			steps.Add(1)
		}
	}}
	s := open(t, t.TempDir(), on(busy), inOnePack, func(c *Config) {
		c.Now = func() time.Time { return time.Unix(0, clock.Load()) }
	})
	blocks := series(0, 100, 256<<10)
	s.put(blocks...)

	s.want(blocks...)
	s.close()
	if n := steps.Load(); n != 1 {
		t.Errorf("the store has read ahead %d times, want once", n)
	}
}
