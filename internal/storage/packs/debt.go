package packs

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
)

// ErrNotFreed means that the store rewrites no packs, because that has only taken space.
var ErrNotFreed = errors.New("the disk has given no space back for a deleted file, probably because it keeps snapshots")

const (
	freeingTime = time.Minute // btrfs and ZFS free space with a later commit
	freeingPoll = 100 * time.Millisecond

	// maxCompression is the least part of its size that a pack is taken to need of a disk.
	maxCompression = 16
)

// debt is space that the disk owes for a removed pack. The zero value means none.
type debt struct {
	Rise int64 // the debt ends when the free space is so much above Low
	Low  int64 // the least free space since the removal
	Due  time.Time
}

// free returns the free bytes of the disk, if it tells them.
func (s *Store) free() (bytes int64, ok bool) {
	u, err := s.fs.GetDiskUsage(s.cfg.Dir)
	return int64(min(u.AvailBytes, math.MaxInt64/4)), err == nil && u.TotalBytes > 0
}

// watchRemoval is called before a rewritten pack is removed. It starts a debt if the disk is near its reserve. before
// is the free space before the rewrite.
func (s *Store) watchRemoval(p pack, before int64) {
	free, ok := s.free()
	if !ok || free-p.Live > s.cfg.Reserve {
		return
	}
	cost := min(max(before-free, p.Live/maxCompression), p.Live)
	s.locked(func() { s.last.Debt = debt{Rise: cost/2 + 1, Low: free, Due: s.cfg.Now().Add(s.cfg.FreeingTime)} })
}

// checkDebt returns the debt, unless the free space has risen.
func (s *Store) checkDebt() debt {
	s.mu.RLock()
	old := s.last.Debt
	s.mu.RUnlock()
	if old.Rise == 0 {
		return old
	}
	free, ok := s.free()
	if !ok || s.cfg.Check() != nil {
		return old
	}

	now := debt{old.Rise, min(old.Low, free), old.Due}
	if free >= old.Low+old.Rise {
		now = debt{}
	}
	if now != old {
		s.locked(func() {
			if s.last.Debt == old {
				s.last.Debt = now
			}
		})
	}
	return now
}

// isOverdue also holds for a time far in the future, which comes from a wrong clock.
func (s *Store) isOverdue(d debt) bool {
	left := d.Due.Sub(s.cfg.Now())
	return d.Rise > 0 && (left <= 0 || left > s.cfg.FreeingTime)
}

// IsStalled reports whether rewrites end with ErrNotFreed.
func (s *Store) IsStalled() bool { return s.isOverdue(s.checkDebt()) }

// awaitSpace returns when the disk owes nothing, or ErrNotFreed.
func (s *Store) awaitSpace(ctx context.Context) error {
	for d := s.checkDebt(); d.Rise > 0; d = s.checkDebt() {
		if s.isOverdue(d) {
			return ErrNotFreed
		}
		if err := wait.Sleep(ctx, freeingPoll); err != nil {
			return err
		}
	}
	return nil
}
