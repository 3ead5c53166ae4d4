package packs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// quickRebuild is how many bytes Open reads besides the ends of its own packs.
const quickRebuild = 64 << 20

var errNoPack = errors.New("it has no intact block")

// IsRebuilding reports whether the packs can have blocks that the index lacks.
func (s *Store) IsRebuilding() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.usage.Unread > 0 || s.index.isDamaged.Load()
}

// IsBehind reports whether Open has found an earlier state of the listed packs: bytes were missing, and none were new.
func (s *Store) IsBehind() bool { return s.isBehind }

// recover loads the index, and compares it with the packs.
func (s *Store) recover() (err error) {
	if err := errors.Join(s.fs.MkdirAll(s.path(""), 0o700), s.fs.MkdirAll(s.index.dir, 0o700), syncDir(s.fs, s.cfg.Dir)); err != nil {
		return err
	}
	s.changes, s.unsaved, s.unrecorded = map[string]change{}, map[uint64]*pack{}, map[string]int64{}
	s.last, s.packs, err = s.index.load()
	if s.index.isDamaged.Load() {
		s.last, s.packs, err = saveRecord{}, map[uint64]*pack{}, s.index.clear()
		s.index.isDamaged.Store(false)
	}
	if err != nil {
		return err
	}

	for _, p := range s.packs {
		p.unit = s.cfg.Unit
	}
	s.recount()
	own, isChanged, err := s.survey()
	if err == nil && isChanged {
		err = s.cfg.OnChanged() // before the save, after which the packs are no longer new
	}
	if err != nil {
		return err
	}

	s.last.Run = newRun()
	s.renewList()
	for _, p := range s.unread() {
		if own[p.number] || s.Usage().Unread <= quickRebuild {
			err = cmp.Or(err, s.scan(context.Background(), p))
		}
	}
	return cmp.Or(err, s.save(saveAtOpen))
}

// survey gives each pack the name and size of its file. It returns those that the last run has appended to since
// its last save, and reports whether anything else differs from the index or the list.
func (s *Store) survey() (own map[uint64]bool, isChanged bool, err error) {
	files, err := s.readFolder()
	if err != nil {
		return nil, false, err
	}

	listed := map[string]int64{} // by today's names
	names := files.follow(s.cfg.Listed)
	for old, length := range s.cfg.Listed {
		name := names[old]
		isChanged = isChanged || files[name] < length
		if isOpenName(old) || files[name] <= length {
			listed[name] = min(length, files[name])
		}
	}

	s.isBehind = isChanged
	for name, size := range files {
		s.isBehind = s.isBehind && size <= listed[name]
	}

	known, isLost := s.followIndex(files)
	isChanged = isChanged || isLost
	own = map[uint64]bool{}
	last := s.last
	for _, name := range slices.Sorted(maps.Keys(files)) {
		p, size := known[name], files[name]
		isOwn := last.isOfLastRun(name)
		if p == nil {
			p = s.addPack(name)
			p.IsForeign = !isOwn && listed[name] == 0
		} else if size > p.Size {
			isOwn = last.Run != "" && strings.HasPrefix(name, last.Run) && isOpenName(p.Name)
			p.IsForeign = !isOwn
		}

		own[p.number] = isOwn
		isChanged = isChanged || !isOwn && size != p.Size
		s.adopt(p, name, size, isOwn)
		p.synced = max(p.Indexed, listed[name])
		isChanged = p.Blocks > 0 && !s.canOpen(p) || isChanged
	}
	return own, isChanged, nil
}

// readFolder leaves no pack out, so that an error about a file stays with that file.
func (s *Store) readFolder() (folder, error) {
	names, err := listPacks(s.fs, s.path(""))
	known := map[string]int64{}
	for _, p := range s.packs {
		known[p.Name] = p.Size
	}

	files := folder{}
	for _, name := range names {
		switch info, err := s.fs.Stat(s.path(name)); {
		case disk.IsPassing(err):
			return nil, err
		case err != nil:
			files[name] = cmp.Or(known[name], s.cfg.Listed[name], 1)
		case !info.IsDir():
			files[name] = info.Size()
		}
	}
	return files, err
}

// followIndex returns the packs of the index by the names of their files, and drops those that have none.
func (s *Store) followIndex(files folder) (known map[string]*pack, isLost bool) {
	sizes := map[string]int64{}
	for _, p := range s.packs {
		sizes[p.Name] = p.Size
	}

	known = map[string]*pack{}
	names := files.follow(sizes)
	for _, p := range s.packs {
		if name := names[p.Name]; name != "" {
			known[name] = p
			continue
		}
		isLost = isLost || p.Blocks > 0
		s.dropPack(p)
	}
	return known, isLost
}

// adopt makes the record of a pack fit its file.
func (s *Store) adopt(p *pack, name string, size int64, isOwn bool) {
	if name == p.Name && size == p.Size {
		return
	}
	s.edit(p, func() {
		if !isOwn && size > p.Size { // a copy can have stopped in the middle of a section
			p.Indexed = 0
		}
		p.Name, p.Size, p.Indexed = name, size, min(p.Indexed, size)
	})
}

func (s *Store) canOpen(p *pack) bool {
	file, err := s.openPack(p.number)
	return err == nil && file.Close() == nil
}

// listPacks returns the sorted names of the packs in a directory. macOS puts hidden files beside them.
func listPacks(fs vfs.FS, dir string) ([]string, error) {
	names, err := fs.List(dir)
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) || name[0] == '.' }), err
}

// unread returns the packs that must be scanned, in the order in which they became known.
func (s *Store) unread() []pack {
	packs := slices.DeleteFunc(s.snapshot(), func(p pack) bool { return p.isIndexed() || p.scanErr != nil })
	slices.SortFunc(packs, func(a, b pack) int { return cmp.Compare(a.number, b.number) })
	return packs
}

// Rebuild reads what the index does not know yet, and returns at once if there is nothing. Meanwhile, blocks
// can be stored, and those that it has found can be read.
func (s *Store) Rebuild(ctx context.Context) error {
	if !s.IsRebuilding() {
		return nil
	}
	s.compactMu.Lock()
	defer s.compactMu.Unlock()
	if s.index.isDamaged.Load() {
		if err := s.resetIndex(); err != nil {
			return fmt.Errorf("replace the index of the packs: %w", err)
		}
	}

	for _, p := range s.unread() {
		if err := s.scan(ctx, p); err != nil {
			return err
		}
	}
	return s.Save()
}

// resetIndex makes all packs unread.
func (s *Store) resetIndex() error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	clear(s.lanes)
	_ = s.finishSync(s.sync(s.beginSync())) // Failures tells the writers
	if err := s.index.clear(); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.changes)
	for _, p := range s.packs {
		s.edit(p, func() {
			p.Indexed, p.Blocks, p.Live, p.Data, p.Damaged = 0, 0, 0, 0, 0
			p.scanErr = nil
		})
	}
	s.index.isDamaged.Store(false)
	return nil
}

// scan adds the sections at the end of a pack to the index. They are intact, so they replace other entries.
func (s *Store) scan(ctx context.Context, from pack) error {
	var file vfs.File
	err := s.withPath(from.number, func(path string) (err error) {
		file, err = s.openSynced(path)
		return err
	})
	if err != nil {
		return s.endScan(from.number, err)
	}
	defer func() { _ = file.Close() }()
	if from.IsForeign {
		if err := s.cfg.OnForeign(); err != nil {
			return err
		}
	}

	sc := scanner{file: file, size: from.Size}
	end := from.Indexed
	for hash, found := range sc.sections(from.Indexed) {
		end = found.end()
		err := s.update(string(hash), func(old entry) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.set(string(hash), old, entry{section: found, pack: from.number, stored: time.Now().Unix()})
			if p := s.packs[from.number]; !sc.hasHoles && found.end() < p.Size {
				s.edit(p, func() { p.Indexed = found.end() })
			}
			return nil
		})
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}

	// An interrupted copy ends inside one section. Anything else that somebody has put here may still be of use.
	switch unknown := from.Size - end; {
	case !sc.hasHoles && from.IsForeign && end == 0 && unknown > sectorSize:
		err = errNoPack
	case sc.hasHoles, from.IsForeign && unknown > maxBlock+maxHead:
		err = ErrDamaged
	}
	return s.endScan(from.number, err)
}

// endScan records that a pack was read. If that has failed and the pack is to blame, it stays as it is.
func (s *Store) endScan(number uint64, failed error) error {
	if disk.IsPassing(failed) {
		return failed
	}
	if err := s.cfg.Check(); err != nil {
		return err
	}

	s.locked(func() {
		p := s.packs[number]
		s.edit(p, func() {
			p.scanErr = failed
			if failed == nil {
				p.Indexed, p.synced, p.IsForeign = p.Size, p.Size, false
			}
		})
		s.list(p)
	})
	return nil
}

// openSynced opens a pack that a crashed process or another program has written. What is read from it is durable.
func (s *Store) openSynced(path string) (file vfs.File, err error) {
	if runtime.GOOS == "windows" { // which syncs only files that are open for writing
		file, err = s.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	} else {
		file, err = s.fs.Open(path)
	}
	if err != nil {
		return nil, err
	}

	if err := cmp.Or(file.Sync(), syncDir(s.fs, s.path(""))); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	disk.Evict(file.Fd()) // the cache can have bytes whose write has failed
	return file, nil
}
