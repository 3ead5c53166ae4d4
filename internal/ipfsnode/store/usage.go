package store

import (
	"context"
	"errors"
	"math"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

// Living blocks may take all that is lent, except the spare space. That has room for the rewrite of one
// pack, and for some dead bytes. Without those, a full store would rewrite a pack for each small change.

const (
	maxPack   = 256 << 20
	packShare = 64 // a pack takes at most this part of what is lent, and so do the dead bytes of a full store

	otherFiles = 12 // small files and directories in the folder, which matter on a disk with large units
)

func (s *Store) limit() int64 { return int64(min(s.cfg.Limit(), math.MaxInt64/2)) }

func (s *Store) reserve() int64 { return int64(min(s.cfg.KeepFree, math.MaxInt64/4)) }

func packSizeIn(space int64) int64 { return min(maxPack, space/packShare) }

// packSize returns the most bytes of a new pack. The disk can have less room than is lent, and
// a store whose limit was lowered can have much more data.
func (s *Store) packSize() int64 {
	return packSizeIn(min(max(s.limit(), int64(s.Taken())), s.free()+s.usage().Files))
}

// Spare returns how many bytes of the limit no living block can take.
func (s *Store) Spare() uint64 {
	limit := s.limit()
	return uint64(packSizeIn(limit) + limit/packShare)
}

// usage covers both layouts.
func (s *Store) usage() packs.Usage {
	u := s.packs.Usage()
	u.Data += s.files.data.Load()
	u.Files += s.files.taken.Load() + otherFiles*(s.unit-packs.MinUnit)
	return u
}

// Used returns the total size of all blocks. It lacks the block files until Recover has counted them.
func (s *Store) Used() uint64 { return uint64(max(0, s.usage().Data)) }

// Unread returns how many bytes of the packs Recover still has to read.
func (s *Store) Unread() uint64 { return uint64(s.packs.Usage().Unread) }

// IsExact reports whether Used is the size of exactly the blocks.
func (s *Store) IsExact() bool { return s.files.isCounted.Load() && !s.packs.IsRebuilding() }

// Taken returns how many bytes of the disk the blocks need. Dead bytes come on top until their space is needed.
func (s *Store) Taken() uint64 {
	u := s.usage()
	return uint64(max(0, u.Files-u.Dead))
}

// Overhead returns the part of Taken that is not Used.
func (s *Store) Overhead() uint64 {
	u := s.usage()
	return uint64(max(0, u.Files-u.Dead-u.Data))
}

// Free returns how many bytes of the disk are free, or will be when they are needed.
func (s *Store) Free() (uint64, error) {
	free, err := disk.Free(s.cfg.Dir)
	if err != nil {
		return 0, err
	}
	if s.packs.IsStalled() {
		return free, nil
	}
	return free + uint64(s.packs.Usage().Reclaimable), nil
}

// free returns the bytes that are free now. If the disk does not tell, only a write shows that it is full.
func (s *Store) free() int64 {
	free, err := disk.Free(s.cfg.Dir)
	if err != nil {
		free = math.MaxUint64
	}
	return int64(min(free, math.MaxInt64/4))
}

// shortage says how many bytes the limit and the disk lack for some more. Less than 1 means none.
type shortage struct {
	packs.Usage
	limit, free int64

	living int64 // of the space for living blocks
	lent   int64 // of the limit, as long as the dead bytes stay
	disk   int64 // of the disk, likewise
}

// shortageFor keeps room for the next rewrite, except from a repair, for which that rewrite can be waiting.
func (s *Store) shortageFor(bytes int64, isRepair bool) shortage {
	sh := shortage{Usage: s.usage(), limit: s.limit(), free: s.free()}
	spare, scratch := int64(s.Spare()), max(sh.Scratch, min(packSizeIn(sh.limit), sh.Scratch+bytes))
	if isRepair {
		spare, scratch = 0, 0
	}

	sh.living = sh.Files - sh.Dead + spare + bytes - sh.limit
	sh.lent = sh.Files + scratch + bytes - sh.limit
	sh.disk = max(s.reserve(), min(scratch, sh.Scratch)) + bytes - sh.free
	return sh
}

// crowdedError is a refusal that a rewrite of packs can end.
type crowdedError struct {
	error
	bytes    int64
	isRepair bool
}

func (e crowdedError) Unwrap() error { return e.error }

// checkRoom returns KindRefused if some more bytes do not fit. s.admission must be held.
func (s *Store) checkRoom(bytes int64, isRepair bool) error {
	var err error
	sh := s.shortageFor(bytes, isRepair)
	switch {
	case sh.limit == 0:
		return pinset.NothingLent()
	case sh.living > 0 || sh.lent > 0:
		err = pinset.NoSpace("%w: %s lent, %s in use with the new data so far, and pinfold needs %s as working space", pinset.ErrDiskLimit,
			pinset.FormatSize(uint64(sh.limit)), pinset.FormatSize(s.Taken()), pinset.FormatSize(s.Spare())).
			WithHint("lend more disk space with %q, or remove something and then run: %s", pinset.DoConfigSetGive.With("SIZE"), pinset.DoGC)
	case sh.disk > 0:
		err = pinset.NoSpace("%w: %s free, and pinfold leaves %s for other programs", pinset.ErrDiskFull, pinset.FormatSize(uint64(sh.free)), pinset.FormatSize(s.cfg.KeepFree)).
			WithHint("free some disk space, or remove something and then run: %s", pinset.DoGC)
	default:
		s.scratch.hasWork = true
		s.yieldScratch(bytes, sh.free)
		return nil
	}

	if sh.living > 0 || sh.disk > sh.Reclaimable {
		return err
	}
	return crowdedError{err, bytes, isRepair}
}

// reclaimFor rewrites packs if that can end a refusal, and reports whether it did.
func (s *Store) reclaimFor(ctx context.Context, refusal error) bool {
	crowded, ok := errors.AsType[crowdedError](refusal)
	if ok {
		ok, _ = s.reclaim(ctx, crowded.bytes, crowded.isRepair) // after an error, the refusal stands
	}
	return ok
}

// Reclaim rewrites as many packs as it takes to get below a limit that was lowered, or to leave enough of the disk free.
// It also looks after the scratch file, so call it now and then.
func (s *Store) Reclaim(ctx context.Context) error {
	_, err := s.reclaim(ctx, 0, false)
	s.keepScratch(ctx)
	return s.writeError("free space", err)
}

func (s *Store) reclaim(ctx context.Context, bytes int64, isRepair bool) (fits bool, err error) {
	// Packs from the time of a higher limit are split only at the last moment at which the limit has room for that.
	maxLive := int64(math.MaxInt64)
	if sh := s.shortageFor(bytes, isRepair); sh.lent > 0 && sh.living <= 0 {
		maxLive = packSizeIn(sh.limit) * 3 / 2
	}

	return s.packs.Reclaim(ctx, maxLive, func() bool {
		sh := s.shortageFor(bytes, isRepair)
		return sh.lent <= 0 && sh.disk <= 0
	})
}
