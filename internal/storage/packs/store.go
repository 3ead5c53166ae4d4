package packs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/multiformats/go-multihash"
)

// Names in the folder of a Store.
const (
	Dir      = "packs"
	indexDir = "index"
	suffix   = ".car"
)

var (
	// ErrNotFound means that the store lacks a block.
	ErrNotFound = errors.New("the block is not stored")
	// ErrLost comes with ErrNotFound if the block's pack is missing or too short, or after MarkDamaged.
	ErrLost = errors.New("the bytes of the block are lost")
	// ErrDamaged means that the data of a block does not match its hash.
	ErrDamaged = errors.New("the block is damaged")
	// ErrIndex comes with an error that has kept the store from looking a block up.
	ErrIndex = errors.New("cannot read the index of the packs")
	// ErrRebuilding means that the store cannot tell until Rebuild has finished.
	ErrRebuilding = errors.New("pinfold is reading all packs to make a new index of its blocks")
)

// Config says where a Store keeps its files. No function but Now may be nil.
type Config struct {
	Dir string // must exist
	FS  vfs.FS // nil for the real disk

	Listed      map[string]int64 // the user's list of the packs; see Unrecorded
	Unit        int64            // a file takes a multiple of this; at least MinUnit is assumed
	Reserve     int64            // bytes of the disk that should stay free
	FreeingTime time.Duration    // how long the disk may take to free the space of a file; 0 for a minute

	// Now measures how long reads take. It is nil for the real clock.
	Now func() time.Time

	// PackSize returns the most bytes of a new pack. A larger block gets a pack of its own.
	PackSize func() int64
	// Check returns an error if Dir is not the folder that was opened, or belongs to somebody else now.
	Check func() error
	// OnChanged is called if blocks can be missing, because packs or the index are not as the store has left them. An error ends Open.
	OnChanged func() error
	// OnForeign is called before the blocks of a foreign pack enter the index. An error prevents that.
	OnForeign func() error
	// Record must store Unrecorded in the list.
	Record func() error
	// BeforeRewrite is called with the bytes that a rewrite is about to take.
	BeforeRewrite func(bytes int64)
	// OnBadBlock is called for a block that a rewrite cannot read. Its pack stays unless the block is lost, deleted or replaced.
	OnBadBlock func(multihash.Multihash)
}

// packRecord is what the index says about a pack. All sizes are in bytes.
type packRecord struct {
	Name    string
	Size    int64 // of the file
	Indexed int64 // the index knows all sections before this offset

	// The number of the sections that the index names, their length, and the size of their blocks.
	Blocks     int
	Live, Data int64

	Damaged int  // how many of these sections are marked as damaged
	HasDead bool // whether a section has died; the sizes do not show that if somebody has shortened the file

	IsForeign bool // whether the bytes beyond Indexed come from somebody else
}

type pack struct {
	packRecord
	number uint64

	unit    int64 // see Config.Unit
	synced  int64 // bytes that would survive a power cut
	scanErr error // why the scan has left bytes unread; the next start tries again
	openErr error // why the file cannot be opened; guarded only by Store.mu
	stuckAt int64 // value of Live when a rewrite has left unreadable blocks

	// For a pack of this run.
	file      vfs.File // open while the pack has unsynced bytes
	limit     int64
	hasFailed bool
}

// change is an entry that is not saved yet.
type change struct {
	entry
	fallback entry // takes its place if its bytes cannot be synced
}

// Store is safe for concurrent use. Its locks are taken in the order of their fields.
type Store struct {
	isBehind bool // set by Open

	cfg   Config
	fs    vfs.FS
	index index
	ahead readAhead

	running  sync.RWMutex // held for reading by work in the background, and for writing from Close on
	isClosed atomic.Bool

	compactMu sync.Mutex // held while packs are rewritten, removed or scanned
	flushMu   sync.Mutex // held while packs are synced
	isSyncing atomic.Bool

	writeMu   sync.Mutex // held for each change; guards the next fields, and is enough to read those below mu
	last      saveRecord // its Debt is changed with mu held, too
	savedDebt debt
	lanes     map[Lane]*pack
	open      []*pack
	unsynced  int64            // bytes that were appended since the last sync began
	unsaved   map[uint64]*pack // nil for a pack that is gone
	buffer    []byte

	mu         sync.RWMutex
	changes    map[string]change
	packs      map[uint64]*pack
	unrecorded map[string]int64
	usage      Usage
	indexSize  int64
	failures   uint64
	failure    error
}

// Open opens or creates a store, and finds the blocks that a crash has kept out of the index. If more than a
// few other packs must be read, it leaves that to Rebuild.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, lanes: map[Lane]*pack{}}
	if cfg.Now == nil {
		s.cfg.Now = time.Now
	}
	s.cfg.Unit, s.cfg.FreeingTime = max(cfg.Unit, MinUnit), cmp.Or(cfg.FreeingTime, freeingTime)
	s.cfg.Check = func() error {
		if s.isClosed.Load() {
			return fs.ErrClosed
		}
		return cfg.Check()
	}

	s.fs = guardedFS{cmp.Or(cfg.FS, vfs.Default), s.cfg.Check}
	s.index = index{fs: s.fs, dir: s.fs.PathJoin(cfg.Dir, indexDir), check: s.cfg.Check, unit: s.cfg.Unit}
	if err := s.recover(); err != nil {
		s.index.close()
		return nil, err
	}
	return s, nil
}

// Close gives all packs their final names, and saves the index. Call it only once.
func (s *Store) Close() error {
	s.running.Lock()
	err := s.save(saveAtClose)
	s.isClosed.Store(true)
	s.index.close()
	return err
}

// spawn starts work that Close waits for, and reports whether it was in time for that.
func (s *Store) spawn(work func()) bool {
	if !s.running.TryRLock() {
		return false
	}
	go func() {
		defer s.running.RUnlock()
		work()
	}()
	return true
}

func (s *Store) path(name string) string { return s.fs.PathJoin(s.cfg.Dir, Dir, name) }

// find returns the entry of a block, which is zero if there is none.
func (s *Store) find(hash string) (entry, error) {
	s.mu.RLock()
	c, isChanged := s.changes[hash]
	s.mu.RUnlock()
	if isChanged {
		return c.entry, nil
	}

	e, err := s.index.get(hash)
	if err != nil {
		return entry{}, fmt.Errorf("%w: %w", ErrIndex, err)
	}
	return e, nil
}

// set replaces the entry of a block, which must be old. s.writeMu and s.mu must be held.
func (s *Store) set(hash string, old, e entry) {
	c := change{entry: e, fallback: s.changes[hash].fallback}
	if !old.isAt(e) {
		c.fallback = old
		if p := s.packs[old.pack]; p != nil {
			s.edit(p, func() { p.HasDead = true })
		}
	}

	s.count(old, -1)
	s.count(e, 1)
	s.changes[hash] = c
}

func (s *Store) count(e entry, sign int) {
	if p := s.packs[e.pack]; p != nil {
		s.edit(p, func() {
			p.Blocks += sign
			p.Live += int64(sign) * e.length()
			p.Data += int64(sign) * int64(e.size)
			if e.isDamaged {
				p.Damaged += sign
			}
		})
	}
}

// locked calls f with s.writeMu and s.mu held.
func (s *Store) locked(f func()) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// maxChanges bounds the memory of the entries that are not saved.
const maxChanges = 1 << 15

// saveIfDue is called before each change of an entry.
func (s *Store) saveIfDue() error {
	s.mu.RLock()
	isDue := len(s.changes) >= maxChanges
	s.mu.RUnlock()
	if !isDue {
		return nil
	}
	return s.Save()
}

// Save syncs the packs and the index, so that a start after a crash has less to read, and deleted blocks stay deleted.
func (s *Store) Save() error { return s.save(saveChanges) }

// occasion says why the index is saved.
type occasion int

const (
	saveChanges occasion = iota
	saveAtOpen
	saveAtClose
)

func (s *Store) save(why occasion) error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	earlyErr := s.flushLocked() // most of the work, while others can still write

	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if why == saveAtClose {
		clear(s.lanes)
	}
	syncErr := s.finishSync(s.sync(s.beginSync()))
	s.nameFinished()
	if why == saveChanges && len(s.changes) == 0 && len(s.unsaved) == 0 && s.last.Debt.Due.Equal(s.savedDebt.Due) {
		return cmp.Or(earlyErr, syncErr)
	}
	record := s.last
	if why == saveAtClose {
		record.Run = ""
	}
	if err := s.index.save(s.changes, s.unsaved, record); err != nil {
		return err
	}

	size := s.index.size()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes, s.unsaved = map[string]change{}, map[uint64]*pack{}
	s.indexSize, s.savedDebt = size, record.Debt
	s.recount()
	return cmp.Or(earlyErr, syncErr)
}

// snapshot returns copies of the packs.
func (s *Store) snapshot() (packs []pack) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, p := range s.packs {
		packs = append(packs, *p)
	}
	return packs
}
