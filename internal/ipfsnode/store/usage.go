package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/boxo/datastore/dshelp"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/inode"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// usage counts the bytes of all blocks, so that the store never exceeds its limit.
//
// A file on disk contains an upper bound of this number. After a crash, the store uses the
// upper bound until Recover has counted the blocks.
type usage struct {
	path string // path of the file that contains the usageRecord

	mu      sync.Mutex
	used    int64 // total size of all blocks in bytes; after a crash, only an upper bound until Recover has finished
	slack   int64 // how much of used is probably not in use; 0 if exact is true
	saved   usageRecord
	exact   bool             // false if the total size can be too high
	written map[ds.Key]int64 // sizes of the blocks that were written since Recover began; nil if Recover is not running

	// The overhead; see overhead.go.
	unit       int64            // a file takes a multiple of this number of bytes
	padding    int64            // sum of paddingOf for all blocks
	shards     map[string]int64 // bytes that each directory takes
	shardBytes int64            // their sum
}

// usageFile is the name of the file that contains the usageRecord, next to the blocks.
const usageFile = "usage.json"

func Exists(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, usageFile))
	return err == nil
}

// usageRecord is a JSON file next to the blocks. After a restart, it tells how much disk
// space the blocks use, and which of them a power cut can have damaged.
type usageRecord struct {
	Bound  int64     // upper limit for the total size of all blocks, in bytes
	Slack  int64     // how much higher Bound is than the total size was when the record was saved
	Synced time.Time // a power cut cannot damage blocks that were written before this time
	Clean  bool      // whether the store was closed normally, so that Bound is the exact size of all blocks

	Padding, Unit int64 // see usage; after a crash, Bound+Padding is an upper limit for both together
}

// boundStep is how many bytes the saved limit is raised at once. All writers must wait
// then.
const boundStep = 1 << 30

// unknownSize is an upper bound for the size of any store.
const unknownSize = math.MaxInt64 / 2

func (u *usage) open(dir string) error {
	u.path = filepath.Join(dir, usageFile)
	raw, err := os.ReadFile(u.path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !hasBlocks(dir):
		u.saved = usageRecord{Clean: true, Unit: u.unit}
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("read disk usage: %w", err)
	case json.Unmarshal(raw, &u.saved) != nil: // the file is damaged or missing, so store nothing before Recover has finished
		u.saved = usageRecord{Bound: unknownSize, Slack: unknownSize}
	}

	u.used = u.saved.Bound
	u.slack = u.saved.Slack
	u.exact = u.saved.Clean
	u.padding = u.saved.Padding
	if max(u.saved.Unit, 1) != u.unit { // the blocks come from another file system, so Recover must count them
		u.used, u.slack, u.exact = unknownSize, unknownSize-(u.used-u.slack), false
	}
	return u.save(usageRecord{Bound: u.used + boundStep, Slack: u.slack + boundStep, Synced: u.saved.Synced})
}

// hasBlocks reports whether the directory contains subdirectories of flatfs, whose names
// have two characters.
func hasBlocks(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return len(e.Name()) == 2 })
}

// isExact reports whether the total size of all blocks is known exactly. After a crash,
// this is the case once Recover has finished.
func (u *usage) isExact() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.exact
}

// Checkpoint saves the disk usage, so that Recover reads fewer blocks after a crash.
func (s *Store) Checkpoint() error {
	written := s.written.Load()
	if written == s.checkpoint.Load() {
		return nil
	}
	err := s.save(false)
	if err == nil {
		s.checkpoint.Store(written)
	}
	return err
}

func (s *Store) save(clean bool) error {
	u := &s.usage
	if !u.isExact() {
		return nil // save nothing, so that the next start continues with the recovery
	}
	if err := s.CheckDisk(); err != nil {
		return err
	}

	synced := time.Now()
	if err := s.Flush(); err != nil {
		return err
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	if clean {
		return u.save(usageRecord{Bound: u.used, Synced: synced, Clean: true})
	}
	return u.save(usageRecord{Bound: u.used + boundStep, Slack: u.slack + boundStep, Synced: synced})
}

func (u *usage) save(r usageRecord) error {
	r.Padding, r.Unit = u.padding, u.unit
	raw, err := json.Marshal(r)
	if err == nil {
		err = disk.WriteFile(u.path, raw)
	}
	if err != nil {
		return DiskError(filepath.Dir(u.path), fmt.Errorf("save disk usage: %w", err))
	}
	u.saved = r
	return nil
}

// reserve counts a block that will be written. It returns KindRefused if there is no
// space.
func (s *Store) reserve(key ds.Key, n int64) error {
	limit := s.cfg.Limit()
	free, err := s.Free()
	if err != nil {
		free = math.MaxUint64 // the free space is not known, so assume that there is enough; if the disk is full, writing the block fails
	}
	inodes := s.Inodes()

	u := &s.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	total := u.used + n
	padding := u.padding + u.paddingOf(n)
	taken := total + padding + u.shardBytes
	if _, exists := u.shards[shardOf(key)]; !exists && s.cfg.CountOverhead {
		taken += u.unit
	}
	if limit == 0 {
		return pinset.NothingLent()
	}
	if uint64(taken) > limit {
		return pinset.NoSpace("%w: %s lent, %s", pinset.ErrDiskLimit, pinset.FormatSize(limit), u.describe()).
			WithHint("lend more disk space with %q, or remove something and then run: %s", pinset.DoConfigSetGive.With("SIZE"), pinset.DoGC)
	}
	if free < s.cfg.KeepFree+uint64(n) {
		return pinset.NoSpace("%w: %s free, and pinfold leaves %s for other programs", pinset.ErrDiskFull, pinset.FormatSize(free), pinset.FormatSize(s.cfg.KeepFree)).
			WithHint("free some disk space, or remove something and then run: %s", pinset.DoGC)
	}
	if inodes.Lack(1) {
		return pinset.NoSpace("%w: %s", pinset.ErrDiskFull, inodes.Shortage()).WithHint(inode.Advice)
	}
	if total+padding > u.saved.Bound+u.saved.Padding {
		if err := u.save(usageRecord{Bound: total + boundStep, Slack: u.slack + boundStep, Synced: u.saved.Synced}); err != nil {
			return err
		}
	}

	u.used = total
	u.padding = padding
	if u.written != nil {
		u.written[key] = n
	}
	return nil
}

// describe says how much of the disk is in use. u.mu must be held.
func (u *usage) describe() string {
	overhead := u.padding + u.shardBytes
	text := pinset.FormatSize(uint64(u.used+overhead)) + " in use"
	if overhead > u.used/10 {
		text += " for " + pinset.FormatSize(uint64(u.used)) + " of data, because even a small file takes a whole block of the disk"
	}
	return text
}

// remove subtracts a block that was deleted or could not be written.
func (u *usage) remove(key ds.Key, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.used -= n
	u.padding -= u.paddingOf(n)
	delete(u.written, key)
}

// Used returns the total size of all blocks, or an estimate until Recover has finished. The
// estimate lacks the blocks that were written shortly before the crash.
func (s *Store) Used() uint64 {
	s.usage.mu.Lock()
	defer s.usage.mu.Unlock()
	return uint64(max(0, s.usage.used-s.usage.slack))
}

// Recount makes Recover count the blocks, because somebody else has changed them.
func (s *Store) Recount() {
	s.usage.mu.Lock()
	defer s.usage.mu.Unlock()
	s.usage.exact = false
}

// Recover counts the blocks after a crash, and deletes damaged ones. Meanwhile, blocks can
// be read and written, but garbage collections wait.
func (s *Store) Recover(ctx context.Context) error {
	unlock, err := s.lockDeletions(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	u := &s.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.exact {
		return nil
	}

	u.written = map[ds.Key]int64{}
	u.mu.Unlock()
	sum, padding, err := s.countOldBlocks(ctx)
	u.mu.Lock()
	for _, n := range u.written {
		sum += n
		padding += u.paddingOf(n)
	}

	u.written = nil
	if err == nil {
		u.used = sum
		u.padding = padding
		u.slack = 0
		u.exact = true
	}
	return err
}

// countOldBlocks returns the total size and the padding of the blocks that were on disk when
// Recover began. It leaves out blocks that a power cut has damaged, and deletes them.
func (s *Store) countOldBlocks(ctx context.Context) (sum, padding int64, err error) {
	for b, err := range s.list(ctx, true) {
		if err != nil {
			return 0, 0, fmt.Errorf("count blocks: %w", err)
		}
		key := ds.RawKey(b.Key)
		s.usage.mu.Lock()
		_, isNew := s.usage.written[key]
		synced := s.usage.saved.Synced
		s.usage.mu.Unlock()
		if isNew {
			continue
		}

		hash, err := dshelp.DsKeyToMultihash(key)
		if err != nil {
			continue // the key does not belong to a block
		}

		name := key.BaseNamespace()
		info, err := os.Stat(filepath.Join(s.cfg.Dir, name[len(name)-3:len(name)-1], name+".data"))
		if err == nil && info.ModTime().After(synced.Add(-syncMargin)) {
			if damaged, err := s.Verify(ctx, hash); err != nil {
				return 0, 0, err
			} else if damaged && !s.isUnreadable(hash) {
				continue
			}
		}
		sum += int64(b.Size)
		padding += s.usage.paddingOf(int64(b.Size))
	}
	return sum, padding, nil
}

// syncMargin is how old the file of a block must be at a flush, so that the flush has
// certainly saved the block. A newer file could have got its final name only after the
// flush.
const syncMargin = 2 * time.Minute
