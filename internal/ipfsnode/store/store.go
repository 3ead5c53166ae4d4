// Package store keeps the blocks of the embedded IPFS node on disk, in packs. They never take more space than
// the limit, not even after a crash. Adds and pins can store blocks while a garbage collection runs, because a
// Session protects these blocks.
package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/ipfs/boxo/blockstore"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

// Config says where a Store keeps its blocks, and how much disk space they can take.
type Config struct {
	Dir      string
	PinsFile string        // the database that lists the pins in Dir, for messages
	Limit    func() uint64 // returns how many bytes of the disk the store may take; called before each new block is stored
	KeepFree uint64        // disk space in bytes that must stay free for other programs
	FS       vfs.FS        // see packs.Config

	// OnNewBlock is called whenever the store has written a new block.
	OnNewBlock func(context.Context, blocks.Block)
	// OnDamaged is called when a block cannot be read, and before the store gives up a damaged
	// block. An error prevents that.
	OnDamaged func(multihash.Multihash) error
	// These are the fields of packs.Config.
	Listed                       map[string]int64
	OnChanged, OnForeign, Record func() error
	FreeingTime                  time.Duration
	// MakeSpace must collect garbage. It is called if a session has no space for a block.
	// isUpload is true if the session comes from NewUpload.
	MakeSpace func(ctx context.Context, isUpload bool)
}

// Store implements blockstore.Blockstore. It is safe for concurrent use.
type Store struct {
	cfg        Config
	packs      *packs.Store
	files      *blockFiles
	unit       int64 // see disk.Unit
	checkOwner atomic.Pointer[func() error]
	recoverErr atomic.Pointer[error] // of the last call of Recover

	blockLocks [64]sync.Mutex // locks for writing or deleting a block; the hash of the block determines which one
	admission  sync.Mutex     // held from the check of the space until the block takes it
	scratch    scratch

	unreadable sync.Map // the multihashes of the blocks whose last read has failed

	neverPinned *BlockSet // the blocks that were written since Open, and that no pin has included

	// Sessions hold gcLock for reading while they protect a block, so that garbage
	// collection does not delete this block at the same moment.
	gcLock     sync.RWMutex
	sessionsMu sync.Mutex
	sessions   map[*Session]struct{}
	collecting bool
	deletions  chan struct{} // held while a garbage collection runs
}

var _ blockstore.Blockstore = (*Store)(nil)

// Open opens or creates the store in the directory cfg.Dir, which must exist. The caller must keep other
// processes out, and then call Recover.
func Open(cfg Config) (s *Store, err error) {
	s = &Store{cfg: cfg, neverPinned: NewBlockSet(), sessions: make(map[*Session]struct{}), deletions: make(chan struct{}, 1)}
	if err := markFolder(cfg.Dir); err != nil {
		return nil, DiskError(cfg.Dir, fmt.Errorf("open blocks: %w", err))
	}

	s.files = findBlockFiles(cfg.Dir)
	s.unit = max(disk.Unit(filepath.Join(cfg.Dir, markFile)), packs.MinUnit)
	s.findScratch()
	s.packs, err = packs.Open(packs.Config{
		Dir: cfg.Dir, FS: cfg.FS, PackSize: s.packSize, Check: s.checkFolder, Unit: s.unit, Reserve: s.reserve(), FreeingTime: cfg.FreeingTime,
		Listed: cfg.Listed, OnChanged: cfg.OnChanged, OnForeign: cfg.OnForeign, Record: cfg.Record, BeforeRewrite: s.beforeRewrite,
		OnBadBlock: func(hash multihash.Multihash) { _, _ = s.verify(hash) }, // after an error, the block stays
	})
	if err != nil {
		return nil, DiskError(cfg.Dir, fmt.Errorf("open blocks: %w", err))
	}
	return s, nil
}

// Close saves the index, so that the next Open reads no packs.
func (s *Store) Close() error { return s.writeError("close blocks", s.packs.Close()) }

// Checkpoint saves the index, so that Open has less to read after a crash.
func (s *Store) Checkpoint() error {
	return s.writeError("save the index of the blocks", s.packs.Save())
}

// Flush returns when all blocks that were stored before the call would survive a power
// cut. Concurrent callers share one sync of the disk.
func (s *Store) Flush() error { return s.writeError("sync blocks", s.packs.Flush()) }

// Recover reads the packs that the index lacks, and counts the block files. It is quick if that is done.
func (s *Store) Recover(ctx context.Context) error {
	err := s.packs.Rebuild(ctx)
	s.recoverErr.Store(&err)
	s.growScratch()
	return cmp.Or(s.files.count(ctx), s.writeError("read the packs", err))
}

// RecoverError returns why Recover makes no progress, or nil.
func (s *Store) RecoverError() error {
	if err := s.recoverErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Packs gives access to the list and the problems of the packs. Do not store or delete blocks through it.
func (s *Store) Packs() *packs.Store { return s.packs }

// Put stores a block without protecting it from garbage collection. If there is no space,
// Put drops the block without an error, so that reads from other nodes still work.
func (s *Store) Put(ctx context.Context, b blocks.Block) error {
	if err := s.put(ctx, b, 0, false); pinset.KindOf(err) != pinset.KindRefused {
		return err
	}
	return nil
}

func (s *Store) PutMany(ctx context.Context, blks []blocks.Block) error {
	for _, b := range blks {
		if err := s.Put(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) put(ctx context.Context, b blocks.Block, lane packs.Lane, isRepair bool) error {
	if _, ok := inlineData(b.Cid()); ok {
		return nil
	}
	isNew, err := s.write(ctx, b.Cid().Hash(), b.RawData(), lane, isRepair)
	if err != nil {
		return s.writeError("store block "+b.Cid().String(), err)
	}
	if isNew {
		s.cfg.OnNewBlock(ctx, b)
	}
	return nil
}

func (s *Store) write(ctx context.Context, hash multihash.Multihash, data []byte, lane packs.Lane, isRepair bool) (isNew bool, err error) {
	if err := cmp.Or(s.CheckDisk(), s.files.count(ctx)); err != nil {
		return false, err
	}
	defer s.lockBlock(hash)()

	lacking := s.Touch(hash, time.Now())
	if lacking == nil && !s.isUnreadable(hash) {
		return false, nil
	}
	replaces := s.isUnreadable(hash) || errors.Is(lacking, packs.ErrLost)

	s.admission.Lock()
	defer s.admission.Unlock()
	if err := s.checkRoom(int64(len(data))+s.packs.MaxCost(), isRepair || replaces); err != nil {
		return false, err
	}
	if errors.Is(lacking, packs.ErrNotFound) && !replaces { // first, because a pin can include the block as soon as it is there
		s.neverPinned.Add(cid.NewCidV1(cid.Raw, hash))
	}
	if err := s.packs.Append(hash, data, lane, time.Now()); err != nil {
		return false, err
	}

	s.unreadable.Delete(string(hash))
	return true, nil
}

// Touch sets the time at which a block was last stored; see AddYoung. It returns an error unless the block is there.
func (s *Store) Touch(hash multihash.Multihash, stored time.Time) error {
	err := s.packs.Touch(hash, stored)
	if err != nil && s.files.touch(hash, stored) {
		return nil
	}
	return err
}

func (s *Store) lockBlock(hash multihash.Multihash) (unlock func()) {
	mu := &s.blockLocks[int(hash[len(hash)-1])%len(s.blockLocks)]
	mu.Lock()
	return mu.Unlock
}

// DeleteBlock always returns an error, because only garbage collection deletes blocks.
func (s *Store) DeleteBlock(context.Context, cid.Cid) error { return errors.ErrUnsupported }

// AllKeysChan always returns an error. It exists only because blockstore.Blockstore
// requires it. To list the blocks, use All, which can also report errors.
func (s *Store) AllKeysChan(context.Context) (<-chan cid.Cid, error) {
	return nil, errors.ErrUnsupported
}

// inlineData returns the data of blocks that are never stored: identity CIDs contain their
// data, and the empty block has none. The Bitswap of boxo v0.43.0 never sends the empty block, so a pin could
// wait for it forever.
func inlineData(c cid.Cid) ([]byte, bool) {
	if c.Prefix().MhType != multihash.IDENTITY {
		return nil, pinset.MatchesHash(c.Hash(), nil)
	}
	d, err := multihash.Decode(c.Hash())
	if err != nil {
		return nil, false
	}
	return d.Digest, true
}
