package packs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// KeptError says which packs have kept their dead bytes, because a part of them cannot be read.
type KeptError struct{ Paths []string }

func (e *KeptError) Error() string {
	return fmt.Sprintf("removed data stays in %s, because the disk cannot read other data there", e.Paths[0])
}

// Reclaim frees dead bytes until enough reports true, and reports whether it did. It takes the deadest pack
// first, and last those with more than maxLive bytes, which need too much scratch space.
func (s *Store) Reclaim(ctx context.Context, maxLive int64, enough func() bool) (bool, error) {
	err := s.compact(ctx, enough, func(p pack) bool {
		return p.dead() > 0 && p.isWorthRewriting() || p.canShrink() && p.Blocks > 1 && p.Live > maxLive
	})
	return enough(), err
}

// RemoveEmpty removes the packs without living blocks, and rewrites none.
func (s *Store) RemoveEmpty(ctx context.Context) error {
	return s.compact(ctx, func() bool { return false }, func(pack) bool { return false })
}

// Erase rewrites all packs with dead bytes, so that no file has any part of a deleted block. The error is a
// *KeptError if that is not possible.
func (s *Store) Erase(ctx context.Context) error {
	if err := s.compact(ctx, func() bool { return false }, func(p pack) bool { return p.dead() > 0 }); err != nil {
		return err
	}

	var kept []string
	for _, p := range s.snapshot() {
		if errors.Is(p.scanErr, ErrDamaged) || p.scanErr != nil && !p.IsForeign || p.dead() > 0 && !p.canShrink() {
			kept = append(kept, s.path(p.Name))
		}
	}
	if len(kept) > 0 {
		return &KeptError{kept}
	}
	return nil
}

func (s *Store) compact(ctx context.Context, enough func() bool, isChosen func(pack) bool) error {
	if s.IsRebuilding() { // which holds the lock for hours
		return ErrRebuilding
	}
	s.compactMu.Lock()
	defer s.compactMu.Unlock()
	if enough() {
		return nil
	}
	if err := s.removeEmpty(func(*pack) {}); err != nil || enough() {
		return err
	}

	chosen := slices.DeleteFunc(s.snapshot(), func(p pack) bool { return p.Blocks == 0 || !isChosen(p) })
	if len(chosen) == 0 {
		return nil
	}
	if err := s.awaitSpace(ctx); err != nil || enough() {
		return err
	}

	share := func(p pack) float64 { return float64(p.dead()) / float64(p.Size) }
	slices.SortFunc(chosen, func(a, b pack) int { return cmp.Or(cmp.Compare(share(b), share(a)), cmp.Compare(a.number, b.number)) })

	s.locked(func() {
		for _, p := range chosen {
			s.seal(p.number)
		}
	})

	failures, _ := s.Failures()
	var noRoom error
	err := s.eachPack(ctx, chosen, func(p pack, entries []located) (bool, error) {
		s.cfg.BeforeRewrite(onDisk(p.Live+int64(len(header)), p.unit))
		if free, ok := s.free(); ok && free < p.Live {
			noRoom = fmt.Errorf("the rewrite of %s needs %s: %w", s.path(p.Name), pinset.FormatSize(uint64(p.Live)), syscall.ENOSPC)
			return true, nil
		}
		if err := s.rewrite(ctx, p, entries, failures); err != nil {
			return false, err
		}
		if s.checkDebt().Rise > 0 {
			_ = s.Save() // so that a restart does not try the next pack; after an error, a later save has the debt
		}
		err := s.awaitSpace(ctx)
		return !enough(), err
	})
	return cmp.Or(err, noRoom)
}

// rewrite moves the blocks of a sealed pack, and removes it. failures is the result of Failures from
// before the entries were listed.
func (s *Store) rewrite(ctx context.Context, from pack, entries []located, failures uint64) error {
	before, _ := s.free()
	var unread []located
	for b := range s.readPack(from.number, entries) {
		if b.data == nil {
			unread = append(unread, b.located)
		} else if err := cmp.Or(ctx.Err(), s.move(b)); err != nil {
			return err
		}
	}

	for _, l := range unread {
		s.cfg.OnBadBlock(multihash.Multihash(l.hash))
		if _, err := s.Get(multihash.Multihash(l.hash)); errors.Is(err, ErrLost) {
			_ = s.move(readBlock{located: l}) // after an error, the pack stays
		}
	}

	var err error
	s.locked(func() {
		p := s.packs[from.number]
		switch {
		case s.failures != failures:
		case p != nil && p.Blocks > len(unread): // the index has lost entries, and only the pack has these blocks
			s.index.isDamaged.Store(true)
			err = ErrRebuilding
		case p != nil && p.Blocks > 0:
			s.edit(p, func() { p.stuckAt = p.Live })
		}
	})
	err = cmp.Or(err, s.removeEmpty(func(p *pack) {
		if p.number == from.number {
			s.watchRemoval(from, before)
		}
	}))
	if now, cause := s.Failures(); now != failures { // the moved blocks are back in the old pack
		return cmp.Or(err, cause)
	}
	return err
}

// move appends a block again with its age, unless its entry has changed. A block without data is deleted.
func (s *Store) move(b readBlock) error {
	return s.update(b.hash, func(e entry) error {
		if !e.isAt(b.entry) {
			return nil
		}
		if b.data != nil {
			return s.append(b.hash, b.data, Moved, e, e.stored)
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		s.set(b.hash, e, entry{})
		return nil
	})
}

// removeEmpty removes the packs that no entry names, once the packs that replace them and the index are synced.
// s.compactMu must be held.
func (s *Store) removeEmpty(onRemove func(*pack)) error {
	isEmpty := func(p *pack) bool { return p.Blocks == 0 && p.isIndexed() }
	var empty []*pack
	s.locked(func() {
		for _, p := range s.packs {
			if isEmpty(p) {
				s.seal(p.number)
				empty = append(empty, p)
			}
		}
	})
	if len(empty) == 0 {
		return nil
	}

	// A full disk may have no room for the index until a pack has gone. After a crash, the entries
	// of that pack then count as missing, and the blocks that have moved are found in their new packs.
	if err := s.Save(); err != nil && !pinset.IsOutOfSpace(err) {
		return err
	}

	s.locked(func() { // a failed sync has brought entries back
		empty = slices.DeleteFunc(empty, func(p *pack) bool { return !isEmpty(p) || s.packs[p.number] == nil })
	})
	empty = slices.DeleteFunc(empty, func(p *pack) bool { // somebody is copying it; the next start reads the rest
		return s.checkLength(p.number, p.Size+1) == nil
	})

	s.locked(func() {
		for _, p := range empty {
			p.synced, s.unrecorded[p.Name] = 0, 0
		}
	})
	if err := s.cfg.Record(); err != nil && !pinset.IsOutOfSpace(err) { // at worst, the next start checks too much
		return err
	}

	for _, p := range empty {
		onRemove(p)
		err := disk.WhileInUse(func() error { return s.withPath(p.number, s.fs.Remove) })
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := syncDir(s.fs, s.path("")); err != nil { // a pack that comes back without its record would seem new
		return err
	}

	s.locked(func() {
		for _, p := range empty {
			s.dropPack(p)
		}
		s.recount()
	})
	return nil
}
