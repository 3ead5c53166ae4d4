package packs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// Lane names the pack to which a writer appends. Writers in different lanes do not mix their blocks.
type Lane int

// Moved is the lane of old blocks. They will probably outlive new ones, whose packs then die without a rewrite.
const Moved Lane = -1

const (
	syncStep = 32 << 20 // after so many bytes, the disk begins to work while more data comes
	maxOpen  = 32       // number of packs that can wait for a sync
)

// Append stores a block that the store lacks or cannot read. The data must match the hash. The block can
// be read at once, and is durable after Flush.
func (s *Store) Append(hash multihash.Multihash, data []byte, lane Lane, stored time.Time) error {
	if !canStore(hash, uint64(len(data))) {
		return pinset.Invalid("cannot store a block of %d bytes with the hash %s", len(data), hash)
	}
	return s.update(string(hash), func(old entry) error {
		return s.append(string(hash), data, lane, old, stored.Unix())
	})
}

// update calls f with the entry of a block, while nobody else can change any.
func (s *Store) update(hash string, f func(entry) error) error {
	if err := s.saveIfDue(); err != nil {
		return err
	}

	s.writeMu.Lock()
	old, err := s.find(hash)
	if err == nil {
		err = f(old)
	}
	mustSync := len(s.open) >= maxOpen || slices.ContainsFunc(s.open, func(p *pack) bool { return p.hasFailed })
	maySync := s.unsynced >= syncStep
	s.writeMu.Unlock()

	if mustSync {
		return cmp.Or(err, s.Flush())
	}
	if maySync && s.isSyncing.CompareAndSwap(false, true) {
		s.spawn(func() {
			defer s.isSyncing.Store(false)
			_ = s.Flush() // Failures tells the writers
		})
	}
	return err
}

// append writes a section, and makes it the block's. s.writeMu must be held.
func (s *Store) append(hash string, data []byte, lane Lane, old entry, stored int64) error {
	head := appendHead(nil, multihash.Multihash(hash), len(data))
	p, err := s.packFor(lane, int64(len(head)+len(data)))
	if err != nil {
		return err
	}

	s.buffer = s.buffer[:0]
	if p.Size == 0 {
		s.buffer = append(s.buffer, header...)
	}
	e := entry{section: section{p.Size + int64(len(s.buffer)), int32(len(head)), int32(len(data)), hasOnlyData(data)}, pack: p.number, stored: stored}
	s.buffer = append(append(s.buffer, head...), data...)
	n, err := p.file.WriteAt(s.buffer, p.Size)
	s.unsynced += int64(n)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.edit(p, func() {
		p.Size += int64(n)
		p.Indexed = p.Size
	})
	if err != nil {
		s.fail(p, err)
		return err
	}
	s.set(hash, old, e)
	return nil
}

// packFor returns an open pack of a lane with room for some bytes. s.writeMu must be held.
func (s *Store) packFor(lane Lane, bytes int64) (*pack, error) {
	if p := s.lanes[lane]; p != nil && p.Size+bytes <= p.limit && (p.file != nil || s.reopen(p)) {
		return p, nil
	}

	name := fmt.Sprintf("%s%06d%s", s.last.Run, s.last.LastPack+1, openSuffix)
	limit := s.cfg.PackSize()
	file, err := s.fs.Create(s.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.addPack(name)
	p.file, p.limit = file, limit
	s.lanes[lane] = p
	s.open = append(s.open, p)
	return p, nil
}

// reopen opens a synced pack of this run, and reports whether blocks can be appended. s.writeMu must be held.
func (s *Store) reopen(p *pack) bool {
	if info, err := s.fs.Stat(s.path(p.Name)); err != nil || info.Size() != p.Size {
		return false
	}
	file, err := s.fs.OpenReadWrite(s.path(p.Name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return false
	}

	p.file, p.limit = file, min(p.limit, s.cfg.PackSize())
	s.open = append(s.open, p)
	return true
}

// seal keeps further blocks out of a pack. s.writeMu must be held.
func (s *Store) seal(number uint64) {
	maps.DeleteFunc(s.lanes, func(_ Lane, p *pack) bool { return p.number == number })
}

// fail seals a pack, and forgets its unsynced blocks. After a failed sync, the system can drop their bytes
// although it still returns them, and a later sync succeeds. s.writeMu and s.mu must be held.
func (s *Store) fail(p *pack, err error) {
	p.hasFailed = true
	s.seal(p.number)
	for hash, c := range s.changes {
		if !s.isForgotten(c.entry) {
			continue
		}
		s.failures++
		s.failure = err
		if s.isForgotten(c.fallback) {
			c.fallback = entry{}
		}
		s.set(hash, c.entry, c.fallback)
	}
}

func (s *Store) isForgotten(e entry) bool {
	p := s.packs[e.pack]
	return p != nil && p.hasFailed && e.end() > p.synced
}

// Failures returns how many unsynced blocks the store has forgotten, and the last cause. Whoever has
// stored or seen a block can rely on it after Flush, unless this number has grown in between.
func (s *Store) Failures() (count uint64, last error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.failures, s.failure
}

// Flush makes all blocks durable that anybody has stored before the call; but see Failures.
func (s *Store) Flush() error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	return s.flushLocked()
}

// flushLocked lets others write while it waits for the disk. s.flushMu must be held.
func (s *Store) flushLocked() error {
	s.writeMu.Lock()
	jobs := s.beginSync()
	s.writeMu.Unlock()

	s.sync(jobs)

	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.finishSync(jobs)
}

// syncJob is the sync of one pack up to a size.
type syncJob struct {
	pack  *pack
	file  vfs.File
	size  int64
	isNew bool
	err   error
}

// beginSync returns a job for each open pack. s.flushMu and s.writeMu must be held.
func (s *Store) beginSync() (jobs []syncJob) {
	s.unsynced = 0
	for _, p := range s.open {
		jobs = append(jobs, syncJob{pack: p, file: p.file, size: p.Size, isNew: p.synced == 0})
	}
	return jobs
}

// sync does the jobs at the same time, so that they share a commit of the journal.
func (s *Store) sync(jobs []syncJob) []syncJob {
	var syncs sync.WaitGroup
	for i := range jobs {
		syncs.Go(func() { jobs[i].err = s.syncPack(jobs[i]) })
	}
	syncs.Wait()

	if slices.ContainsFunc(jobs, func(j syncJob) bool { return j.isNew }) {
		err := syncDir(s.fs, s.path(""))
		for i := range jobs {
			jobs[i].err = cmp.Or(jobs[i].err, err)
		}
	}
	return jobs
}

func (s *Store) syncPack(j syncJob) error {
	err := j.file.Sync()
	if err == nil {
		err = s.checkLength(j.pack.number, j.size) // the open file can have been deleted, or be on a disk that was unmounted
	}
	if err != nil {
		return cmp.Or(s.cfg.Check(), err)
	}
	return nil
}

// finishSync records the results, and closes the packs that need no further sync. s.flushMu and s.writeMu must be held.
func (s *Store) finishSync(jobs []syncJob) (err error) {
	for _, j := range jobs {
		p := j.pack
		s.mu.Lock()
		switch {
		case p.hasFailed:
		case j.err != nil:
			s.fail(p, j.err)
			err = errors.Join(err, j.err)
		default:
			p.synced = j.size
			s.list(p)
		}
		s.mu.Unlock()

		if p.hasFailed || p.synced == p.Size {
			s.closePack(p)
		}
	}
	return err
}

// closePack also removes a pack that has never had a durable block, because its disk can be full.
func (s *Store) closePack(p *pack) {
	_ = p.file.Close() // its bytes are synced or forgotten
	p.file = nil
	s.open = slices.DeleteFunc(s.open, func(other *pack) bool { return other == p })

	if p.synced == 0 && s.fs.Remove(s.path(p.Name)) == nil && syncDir(s.fs, s.path("")) == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dropPack(p)
	}
}

// Touch records that a block was stored again. It returns the errors of Stat.
func (s *Store) Touch(hash multihash.Multihash, stored time.Time) error {
	const precision = 60 // seconds; a file of zeros has one block many times
	return s.update(string(hash), func(e entry) error {
		if err := s.checkPresent(e); err != nil || max(e.stored, stored.Unix())-min(e.stored, stored.Unix()) < precision {
			return err
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		touched := e
		touched.stored = stored.Unix()
		s.set(string(hash), e, touched)
		return nil
	})
}

// MarkDamaged makes a block count as lost, or returns ErrNotFound. Its entry stays until its pack is rewritten,
// because somebody can restore that from a backup. Get then finds it again.
func (s *Store) MarkDamaged(hash multihash.Multihash) error {
	e, err := s.find(string(hash))
	if err != nil || e.pack == 0 || e.isDamaged {
		return cmp.Or(err, ErrNotFound)
	}
	return s.mark(string(hash), e, true)
}

// mark sets isDamaged, unless the block has moved.
func (s *Store) mark(hash string, at entry, isDamaged bool) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	e, err := s.find(hash)
	if err != nil || !e.isAt(at) {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	marked := e
	marked.isDamaged = isDamaged
	s.set(hash, e, marked)
	return nil
}

// Delete removes a block from the index, or returns ErrNotFound. It also works on a full disk.
func (s *Store) Delete(hash multihash.Multihash) error {
	if s.IsRebuilding() {
		return ErrRebuilding
	}

	s.writeMu.Lock()
	old, err := s.find(string(hash))
	if old.pack != 0 {
		s.mu.Lock()
		s.set(string(hash), old, entry{})
		s.mu.Unlock()
	}
	isDue := old.pack != 0 && len(s.changes)%maxChanges == 0
	s.writeMu.Unlock()

	if isDue {
		_ = s.Save() // after an error, the changes stay in memory
	}
	if err == nil && old.pack == 0 {
		return ErrNotFound
	}
	return err
}
