package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// A block whose read gives an error counts as missing, so that it is fetched again. Its bytes stay
// until an intact block replaces it, because the error can pass, and this can be the last copy.

// ErrUnreadable comes with ipld.ErrNotFound if a block is on disk, but cannot be read.
var ErrUnreadable = errors.New("the disk cannot read the block")

// Get returns a block, or ipld.ErrNotFound if the block is not on disk or cannot be read. From
// then on, a damaged block counts as missing.
func (s *Store) Get(_ context.Context, c cid.Cid) (blocks.Block, error) {
	data, ok := inlineData(c)
	if !ok {
		var err error
		if data, err = s.read(c.Hash()); errors.Is(err, packs.ErrDamaged) {
			_, err = s.verify(c.Hash())
			err = cmp.Or(err, packs.ErrNotFound)
		}
		if err != nil {
			return nil, blockError(c, err)
		}
	}
	return blocks.NewBlockWithCid(data, c)
}

// read returns an intact block from its pack, or else from its file. See readFailed for the errors.
func (s *Store) read(hash multihash.Multihash) ([]byte, error) {
	data, err := s.packs.Get(hash)
	if err != nil && s.files.wereFound {
		inPack := err
		if data, err = s.files.read(hash); errors.Is(err, packs.ErrNotFound) {
			data, err = s.packs.Get(hash) // it can have moved just now
		} else if err != nil && !errors.Is(inPack, packs.ErrNotFound) {
			err = inPack
		}
	}
	if err != nil {
		return nil, s.readFailed(hash, err)
	}

	s.unreadable.Delete(string(hash))
	return data, nil
}

// readFailed finds out what an error in reading a block means. It returns packs.ErrNotFound, packs.ErrDamaged,
// ErrUnreadable if only this block is affected, and otherwise a KindUnavailable.
func (s *Store) readFailed(hash multihash.Multihash, err error) error {
	if disk.IsBusy(err) {
		return pinset.Errorf(pinset.KindUnavailable, "%w", err)
	}
	if away := s.CheckDisk(); away != nil {
		return away
	}

	switch {
	case errors.Is(err, packs.ErrRebuilding):
		return s.rebuilding()
	case errors.Is(err, packs.ErrIndex) || pinset.KindOf(err) == pinset.KindUnavailable:
		return pinset.Errorf(pinset.KindUnavailable, "%w", DiskError(s.cfg.Dir, err))
	case errors.Is(err, packs.ErrNotFound) || errors.Is(err, packs.ErrDamaged):
		return err
	}

	if _, known := s.unreadable.LoadOrStore(string(hash), true); !known {
		err = errors.Join(err, s.cfg.OnDamaged(hash))
	}
	return fmt.Errorf("%w: %v", ErrUnreadable, err)
}

func (s *Store) isUnreadable(hash multihash.Multihash) bool {
	_, ok := s.unreadable.Load(string(hash))
	return ok
}

// blockError converts an error of readFailed into one that a blockstore.Blockstore returns.
func blockError(c cid.Cid, err error) error {
	switch {
	case errors.Is(err, packs.ErrNotFound):
		return ipld.ErrNotFound{Cid: c}
	case errors.Is(err, ErrUnreadable):
		return fmt.Errorf("%w: %w", ipld.ErrNotFound{Cid: c}, err)
	}
	return fmt.Errorf("read block %s: %w", c, err)
}

// GetSize returns the size of a block in bytes, or ipld.ErrNotFound if the block is not
// on disk, or is known to be unreadable.
func (s *Store) GetSize(ctx context.Context, c cid.Cid) (int, error) {
	if info, ok := s.stat(c); ok {
		return info.Size, nil
	}
	b, err := s.Get(ctx, c) // an error can have passed, and a power cut can have damaged a block file
	if err != nil {
		return -1, err
	}
	return len(b.RawData()), nil
}

// stat describes a block in a pack, unless only a read can tell whether it is there.
func (s *Store) stat(c cid.Cid) (info packs.Info, ok bool) {
	info, err := s.packs.Stat(c.Hash())
	return info, err == nil && !s.isUnreadable(c.Hash())
}

func (s *Store) Has(ctx context.Context, c cid.Cid) (bool, error) {
	_, err := s.GetSize(ctx, c)
	if ipld.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// IsGone reports whether no readable pack or file has had a block. It is false for one that is only damaged.
func (s *Store) IsGone(c cid.Cid) bool {
	_, isInline := inlineData(c)
	_, err := s.read(c.Hash())
	return !isInline && errors.Is(err, packs.ErrNotFound) && !errors.Is(err, packs.ErrLost)
}

// IsLeaf reports whether a block is known to have no links. It need not be on disk.
func (s *Store) IsLeaf(c cid.Cid) bool {
	return c.Type() == cid.Raw || c.Type() == cid.DagProtobuf && s.packs.IsLeaf(c.Hash())
}

// StatLeaf returns the size of a block without links, and does not read it. If ok is false, the caller
// must read the block, which also tells whether it is missing or damaged.
func (s *Store) StatLeaf(c cid.Cid) (size int, ok bool) {
	if c.Type() != cid.Raw && c.Type() != cid.DagProtobuf {
		return 0, false
	}
	info, ok := s.stat(c)
	return info.Size, ok && (info.IsLeaf || c.Type() == cid.Raw)
}

// Verify reads all blocks in the order of the disk, and yields those that are damaged or cannot be read, as Get
// finds them. An error comes last.
func (s *Store) Verify(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		var failed error
		more := true
		visit := func(b packs.Info, isIntact bool) bool {
			progress.Block(ctx)
			progress.Bytes(ctx, int64(b.Size))
			if isIntact {
				s.unreadable.Delete(string(b.Hash))
				return true
			}

			isBad, err := s.verify(b.Hash)
			failed = cmp.Or(failed, err)
			more = !isBad || yield(cid.NewCidV1(cid.Raw, b.Hash), nil)
			return more
		}

		err := cmp.Or(s.CheckDisk(), s.Recover(ctx), s.files.each(ctx, func(b packs.Info) bool { return visit(b, false) }))
		if err == nil && more {
			err = s.packs.Verify(ctx, visit)
		}
		if err = cmp.Or(err, failed); err != nil && more {
			yield(cid.Undef, s.writeError("some blocks could not be read", err))
		}
	}
}

// verify reads a block, and gives it up if its data does not match its hash. It reports
// whether the block was damaged or cannot be read.
func (s *Store) verify(hash multihash.Multihash) (isBad bool, err error) {
	defer s.lockBlock(hash)()
	switch _, err := s.read(hash); {
	case err == nil || errors.Is(err, packs.ErrNotFound):
		return false, nil
	case errors.Is(err, ErrUnreadable):
		return true, nil
	case !errors.Is(err, packs.ErrDamaged):
		return false, err
	}

	if err := s.cfg.OnDamaged(hash); err != nil {
		return false, fmt.Errorf("verify block: %w", err)
	}
	if err = s.packs.MarkDamaged(hash); errors.Is(err, packs.ErrNotFound) { // a file beside a damaged section may only be unreadable
		err = s.removeFile(hash)
	}
	return err == nil, s.writeError("verify block", err)
}
