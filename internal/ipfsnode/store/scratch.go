package store

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"time"
)

// A rewrite needs room before it frees any, and another program can fill the disk. So the room is a real file. It has
// random bytes, which no disk compresses. It gives way to all that the store must write, and so costs no block its place.

const (
	scratchFile  = "scratch"
	scratchSlack = 256 << 10 // for the index
	firstScratch = 2 << 20   // more is written only while the store is idle
	scratchStep  = 8 << 20   // writers wait for at most so many bytes

	// scratchPause keeps a store that is full from writing the file again after each rewrite.
	scratchPause = 10 * time.Minute
)

// scratch is guarded by Store.admission.
type scratch struct {
	size    int64
	gaveWay time.Time

	// Whether a block was stored since the last call of keepScratch, and between the two calls before.
	hasWork, wasBusy bool
}

func (s *Store) scratchPath() string { return filepath.Join(s.cfg.Dir, scratchFile) }

// yieldScratch shrinks the file until some more bytes fit into the limit and onto the disk. s.admission must be held.
func (s *Store) yieldScratch(bytes, free int64) {
	keep := min(s.scratch.size, s.limit()-s.usage().Files-bytes) / s.unit * s.unit
	if free < bytes {
		keep = 0
	}
	if keep >= s.scratch.size || s.scratch.size == 0 || s.checkFolder() != nil {
		return
	}

	if keep <= 0 || os.Truncate(s.scratchPath(), keep) != nil { // a full btrfs can remove a file, but not shorten it
		_ = os.Remove(s.scratchPath()) // after an error, the write shows whether there is room
		keep = 0
	}
	s.scratch.size, s.scratch.gaveWay = keep, time.Now()
}

func (s *Store) beforeRewrite(bytes int64) {
	s.admission.Lock()
	defer s.admission.Unlock()
	s.yieldScratch(bytes, s.free()-scratchSlack)
}

// keepScratch gives the file the size of the largest rewrite, as far as the limit and the reserve allow.
func (s *Store) keepScratch(ctx context.Context) {
	s.admission.Lock()
	s.yieldScratch(0, math.MaxInt64) // the limit can have been lowered
	s.scratch.hasWork, s.scratch.wasBusy = false, s.scratch.hasWork
	s.admission.Unlock()

	for ctx.Err() == nil && s.growScratch() {
	}
}

// growScratch reports whether it has added a step.
func (s *Store) growScratch() bool {
	s.admission.Lock()
	defer s.admission.Unlock()
	sc, u := &s.scratch, s.usage()
	want := min(s.packSize()+scratchSlack, firstScratch)
	if !sc.hasWork && !sc.wasBusy {
		want = max(want, u.Scratch+scratchSlack)
	}

	want = min(want, sc.size+scratchStep, s.limit()-u.Files-scratchSlack, sc.size+s.free()-s.reserve()) / s.unit * s.unit
	if want <= sc.size || time.Since(sc.gaveWay) < scratchPause || s.checkFolder() != nil {
		return false
	}

	file, err := os.OpenFile(s.scratchPath(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return false
	}
	_, err = io.CopyN(io.NewOffsetWriter(file, sc.size), rand.Reader, want-sc.size)
	sc.size = want
	if errors.Join(err, file.Close()) != nil {
		s.yieldScratch(1, 0)
	}
	return sc.size > 0
}

// findScratch takes over the file of an earlier run.
func (s *Store) findScratch() {
	if info, err := os.Stat(s.scratchPath()); err == nil {
		s.scratch.size = info.Size()
	}
}
