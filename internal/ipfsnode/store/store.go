// Package store keeps the blocks of the embedded IPFS node on disk, in the same layout as
// Kubo. They never take more space than the limit, not even after a crash. Adds and pins
// can store blocks while a garbage collection runs, because a Session protects these
// blocks.
package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ipfs/boxo/blockstore"
	"github.com/ipfs/boxo/datastore/dshelp"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	flatfs "github.com/ipfs/go-ds-flatfs"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/inode"
	"github.com/pinfold/pinfold/internal/progress"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Config says where a Store keeps its blocks, and how much disk space they can take.
type Config struct {
	Dir      string
	PinsFile string        // the database that lists the pins in Dir, for messages
	Limit    func() uint64 // returns the maximum total size of all blocks in bytes; called before each new block is stored
	KeepFree uint64        // disk space in bytes that must stay free for other programs

	// CountOverhead makes the limit apply to the disk space that the blocks take, and not to their sizes.
	CountOverhead bool

	// OnNewBlock is called whenever the store has written a new block.
	OnNewBlock func(context.Context, blocks.Block)
	// OnDamaged is called when a block cannot be read, and before the store deletes a damaged
	// block. An error prevents the deletion.
	OnDamaged func(multihash.Multihash) error
	// MakeSpace must collect garbage. It is called if a session has no space for a block.
	// isUpload is true if the session comes from NewUpload.
	MakeSpace func(ctx context.Context, isUpload bool)
}

// Store implements blockstore.Blockstore. It is safe for concurrent use.
type Store struct {
	cfg   Config
	disk  *flatfs.Datastore
	usage usage

	leaves leafTable

	blockLocks [64]sync.Mutex // locks for writing or deleting a block; the hash of the block determines which one

	unreadable sync.Map // the multihashes of the blocks whose last read has failed

	neverPinned *BlockSet // the blocks that were written since Open, and that no pin has included

	// Sessions hold gcLock for reading while they protect a block, so that garbage
	// collection does not delete this block at the same moment.
	gcLock     sync.RWMutex
	sessionsMu sync.Mutex
	sessions   map[*Session]struct{}
	collecting bool
	deletions  chan struct{} // held while a garbage collection or Recover runs

	written    atomic.Uint64 // number of blocks that were written, plus 1 so that the first Flush always writes to disk
	recentMu   sync.Mutex
	recent     [disk.FewFiles]multihash.Multihash // ring of the blocks that were written last, by their number in Store.written
	flushMu    sync.Mutex
	flushed    uint64        // value of Store.written at the last flush
	checkpoint atomic.Uint64 // value of Store.written at the last Checkpoint
}

var _ blockstore.Blockstore = (*Store)(nil)

// Open opens the store in the directory cfg.Dir, and creates it if necessary. The caller
// must then call Recover, which checks the blocks after a crash.
func Open(cfg Config) (*Store, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create block directory: %w", err)
	}
	d, err := flatfs.CreateOrOpen(cfg.Dir, flatfs.NextToLast(2), syncEachBlock)
	if err != nil {
		return nil, pinset.Errorf(pinset.KindUnavailable, "open blocks: %w", DiskError(cfg.Dir, err)).
			WithOpenHint("check the disk. If %s is damaged, write this line into it: %s", filepath.Join(cfg.Dir, flatfs.SHARDING_FN), flatfs.NextToLast(2).String())
	}

	s := &Store{cfg: cfg, disk: d, neverPinned: NewBlockSet(), sessions: make(map[*Session]struct{}), deletions: make(chan struct{}, 1)}
	s.leaves.path, s.leaves.hasRoom = filepath.Join(cfg.Dir, leavesFile), s.hasRoom
	s.written.Store(1)
	s.usage.unit = 1
	s.usage.shards = map[string]int64{}
	if cfg.CountOverhead {
		s.usage.unit = measureUnit(cfg.Dir)
	}
	if err := s.usage.open(cfg.Dir); err != nil {
		return nil, errors.Join(err, d.Close())
	}

	for _, name := range s.shardNames() {
		s.measureShard(name)
	}
	return s, nil
}

// Close saves the disk usage and closes the store, so that the next Open needs no
// recovery.
func (s *Store) Close() error { return errors.Join(s.save(true), s.disk.Close()) }

// Flush returns when all blocks that were stored before the call would survive a power
// cut. Concurrent callers share one sync of the disk.
func (s *Store) Flush() error {
	want := s.written.Load()
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	if s.flushed >= want {
		return nil
	}

	covered, files := s.unflushed()
	if err := s.CheckDisk(); err != nil {
		return err
	}
	if err := syncBlocks(s.cfg.Dir, files); err != nil {
		return fmt.Errorf("sync blocks: %w", DiskError(s.cfg.Dir, err))
	}

	s.flushed = covered
	return nil
}

// unflushed returns the value of s.written, and the files that were written since the last flush, unless
// they are many. The first flush gets none, because it must also cover what a crashed process has written.
// s.flushMu must be held.
func (s *Store) unflushed() (written uint64, files []string) {
	s.recentMu.Lock()
	defer s.recentMu.Unlock()
	written = s.written.Load()
	if s.flushed > 0 && written-s.flushed <= disk.FewFiles {
		for n := s.flushed + 1; n <= written; n++ {
			files = append(files, s.pathOf(s.recent[n%disk.FewFiles]))
		}
	}
	return written, files
}

func (s *Store) noteWritten(hash multihash.Multihash) {
	s.recentMu.Lock()
	defer s.recentMu.Unlock()
	s.recent[s.written.Add(1)%disk.FewFiles] = hash
}

func keyOf(h multihash.Multihash) ds.Key { return dshelp.MultihashToDsKey(h) }

// Session protects blocks from garbage collection while a file is being added or a DAG is
// being pinned. The caller must store the pin before it ends the session.
type Session struct {
	store  *Store
	blocks *BlockSet
	size   atomic.Uint64 // total size of the distinct blocks that were stored, in bytes
	ended  bool          // protected by Store.sessionsMu

	isUpload bool
}

// NewSession begins a session. Blocks that the session stores are protected from garbage
// collection until the caller calls End.
func (s *Store) NewSession() *Session {
	ss := &Session{store: s, blocks: NewBlockSet()}
	s.sessionsMu.Lock()
	s.sessions[ss] = struct{}{}
	s.sessionsMu.Unlock()
	return ss
}

// NewUpload begins a session for blocks that a user sends; see Config.MakeSpace.
func (s *Store) NewUpload() *Session {
	ss := s.NewSession()
	ss.isUpload = true
	return ss
}

// End ends the session. If a garbage collection is running, the blocks stay protected
// until the collection has finished.
func (ss *Session) End() {
	s := ss.store
	s.sessionsMu.Lock()
	defer s.sessionsMu.Unlock()
	ss.ended = true
	if !s.collecting { // a running collection may have read the list of pins before this session added a pin
		delete(s.sessions, ss)
	}
}

// Pinned records that the session's blocks are part of a pin. Call it before End.
func (ss *Session) Pinned() { ss.store.neverPinned.removeAllRaw(ss.blocks) }

// NeverPinned reports whether a block was written since Open, and has not been part of a pin.
func (s *Store) NeverPinned(c cid.Cid) bool { return s.neverPinned.Has(c.Hash()) }

// Size returns the total size of the distinct blocks that the session has stored, in bytes.
func (ss *Session) Size() uint64 { return ss.size.Load() }

// Protect keeps garbage collection from removing a block until Session.End is called. The
// block need not be on disk yet. The result is false if the session already protects it.
func (ss *Session) Protect(c cid.Cid) (isNew bool) {
	ss.store.gcLock.RLock()
	defer ss.store.gcLock.RUnlock()
	return ss.blocks.Add(c)
}

// flushStep is the number of bytes after which a session flushes its blocks. The disk then
// works while the session continues, and the last flush takes less time.
const flushStep = 64 << 20

// Put stores a block and protects it until the session ends. The error is KindRefused if
// there is not enough space, even after a garbage collection.
func (ss *Session) Put(ctx context.Context, b blocks.Block) error {
	isNew := ss.Protect(b.Cid())
	wasExact := ss.store.usage.isExact()
	err := ss.store.put(ctx, b)
	if pinset.KindOf(err) == pinset.KindRefused && !wasExact { // only the upper bound may be too high, so wait for the real usage
		if err = ss.store.Recover(ctx); err == nil {
			err = ss.store.put(ctx, b)
		}
	}
	if pinset.KindOf(err) == pinset.KindRefused {
		ss.store.cfg.MakeSpace(ctx, ss.isUpload)
		err = ss.store.put(ctx, b)
	}
	if err != nil || !isNew {
		return err
	}

	size := uint64(len(b.RawData()))
	if total := ss.size.Add(size); total/flushStep > (total-size)/flushStep {
		return ss.store.Flush()
	}
	return nil
}

// Put stores a block without protecting it from garbage collection. If there is no space,
// Put drops the block without an error, so that reads from other nodes still work.
func (s *Store) Put(ctx context.Context, b blocks.Block) error {
	if err := s.put(ctx, b); pinset.KindOf(err) != pinset.KindRefused {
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

func (s *Store) put(ctx context.Context, b blocks.Block) error {
	if _, ok := inlineData(b.Cid()); ok {
		return nil
	}
	isNew, err := s.write(ctx, b.Cid().Hash(), b.RawData())
	if err != nil {
		return fmt.Errorf("store block %s: %w", b.Cid(), err)
	}
	if isNew {
		s.NoteLeaf(b)
		s.cfg.OnNewBlock(ctx, b)
	}
	return nil
}

func (s *Store) write(ctx context.Context, hash multihash.Multihash, data []byte) (isNew bool, err error) {
	if err := s.CheckDisk(); err != nil { // otherwise the block could fill the disk below the mount point
		return false, err
	}
	if !s.usage.isExact() { // if a power cut has damaged the block on disk, Verify deletes it, so that it is written again below
		if _, err := s.Verify(ctx, hash); err != nil {
			return false, err
		}
	}
	defer s.lockBlock(hash)()

	key := keyOf(hash)
	size := int64(len(data))
	exists, err := s.disk.Has(ctx, key)
	if exists && s.isUnreadable(hash) {
		return true, s.replace(ctx, hash, data)
	}
	if exists {
		_ = os.Chtimes(s.pathOf(hash), time.Time{}, time.Now()) // for AddYoung; a block without a pin has no guarantee
	}
	if err != nil || exists {
		return false, err
	}
	if err := s.reserve(key, size); err != nil {
		return false, err
	}

	s.neverPinned.Add(cid.NewCidV1(cid.Raw, hash)) // first, because a pin can include the block as soon as its file exists
	if err := s.disk.Put(ctx, key, data); err != nil {
		s.usage.remove(key, size)
		return false, DiskError(s.cfg.Dir, err)
	}

	s.measureShard(shardOf(key))
	s.noteWritten(hash)
	return true, nil
}

// pathOf returns the file of a block.
func (s *Store) pathOf(hash multihash.Multihash) string {
	key := keyOf(hash)
	return filepath.Join(s.cfg.Dir, shardOf(key), key.BaseNamespace()+".data")
}

func (s *Store) lockBlock(hash multihash.Multihash) (unlock func()) {
	mu := &s.blockLocks[int(hash[len(hash)-1])%len(s.blockLocks)]
	mu.Lock()
	return mu.Unlock
}

// Get returns a block, or ipld.ErrNotFound if the block is not on disk or cannot be read. It
// deletes the block if it is damaged.
func (s *Store) Get(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	data, ok := inlineData(c)
	if !ok {
		var err error
		data, err = s.readFile(ctx, c.Hash())
		if err == nil && !matches(c.Hash(), data) {
			_, err = s.Verify(ctx, c.Hash())
			err = cmp.Or(err, ds.ErrNotFound)
		}
		if err != nil {
			return nil, blockError(c, err)
		}
	}
	return blocks.NewBlockWithCid(data, c)
}

// blockError converts an error of readFailed into one that a blockstore.Blockstore returns.
func blockError(c cid.Cid, err error) error {
	switch {
	case errors.Is(err, ds.ErrNotFound):
		return ipld.ErrNotFound{Cid: c}
	case errors.Is(err, ErrUnreadable):
		return fmt.Errorf("%w: %w", ipld.ErrNotFound{Cid: c}, err)
	}
	return fmt.Errorf("read block %s: %w", c, err)
}

// Verify reads a block, and deletes it if its data does not match its hash. It reports
// whether the block was damaged or cannot be read.
func (s *Store) Verify(ctx context.Context, hash multihash.Multihash) (damaged bool, err error) {
	defer s.lockBlock(hash)()
	data, err := s.readFile(ctx, hash)
	progress.Block(ctx)
	progress.Bytes(ctx, int64(len(data)))
	if errors.Is(err, ErrUnreadable) {
		return true, nil
	}
	if errors.Is(err, ds.ErrNotFound) || err == nil && matches(hash, data) {
		return false, nil
	}
	if err == nil {
		err = s.cfg.OnDamaged(hash)
	}
	if err == nil {
		err = s.disk.Delete(ctx, keyOf(hash))
	}
	if err != nil {
		return false, fmt.Errorf("verify block: %w", err)
	}

	s.usage.remove(keyOf(hash), int64(len(data)))
	return true, nil
}

// GetSize returns the size of a block in bytes, or ipld.ErrNotFound if the block is not
// on disk, or is known to be unreadable.
func (s *Store) GetSize(ctx context.Context, c cid.Cid) (int, error) {
	if data, ok := inlineData(c); ok {
		return len(data), nil
	}
	if s.isUnreadable(c.Hash()) { // try again, because the error can have passed
		if _, err := s.Get(ctx, c); err != nil {
			return -1, err
		}
	}

	n, err := s.disk.GetSize(ctx, keyOf(c.Hash()))
	if err != nil {
		return -1, blockError(c, s.readFailed(c.Hash(), err))
	}
	return n, nil
}

func (s *Store) Has(ctx context.Context, c cid.Cid) (bool, error) {
	_, err := s.GetSize(ctx, c)
	if ipld.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// DeleteBlock always returns an error, because only garbage collection deletes blocks.
func (s *Store) DeleteBlock(context.Context, cid.Cid) error { return errors.ErrUnsupported }

// AllKeysChan always returns an error. It exists only because blockstore.Blockstore
// requires it. To list the blocks, use All, which can also report errors.
func (s *Store) AllKeysChan(context.Context) (<-chan cid.Cid, error) {
	return nil, errors.ErrUnsupported
}

// Free returns the free space on the disk in bytes.
func (s *Store) Free() (uint64, error) { return disk.Free(s.cfg.Dir) }

// Inodes counts the files that the disk can hold.
func (s *Store) Inodes() (n inode.Inodes) {
	n.Free, n.Total = disk.Inodes(s.cfg.Dir)
	return n
}

// inlineData returns the data of blocks that are never stored: identity CIDs contain their
// data, and the empty block has none. The Bitswap of boxo v0.43.0 never sends the empty block, so a pin could
// wait for it forever.
func inlineData(c cid.Cid) ([]byte, bool) {
	if c.Prefix().MhType != multihash.IDENTITY {
		return nil, matches(c.Hash(), nil)
	}
	d, err := multihash.Decode(c.Hash())
	if err != nil {
		return nil, false
	}
	return d.Digest, true
}

func matches(hash multihash.Multihash, data []byte) bool {
	c := cid.NewCidV1(cid.Raw, hash)
	got, err := c.Prefix().Sum(data)
	return err == nil && got.Equals(c)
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
	case isAny(syscall.EROFS, syscall.EIO, fs.ErrPermission):
		return pinset.Errorf(pinset.KindUnavailable, "%w: %w", pinset.ErrReadOnly, err).
			WithHint("make %s writable for pinfold: check its owner, how it is mounted, and %q", dir, pinset.DoOtherProgram.With("dmesg"))
	}
	return err
}
