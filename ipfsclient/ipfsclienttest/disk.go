package ipfsclienttest

import (
	"context"
	"fmt"
	"syscall"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
)

// errIO is the error of a disk that fails. Like Kubo's, it has no kind.
var errIO = fmt.Errorf("ipfs node (fake): %w", syscall.EIO)

// FailDisk makes the node unable to read or write any block, until RestoreDisk is called. Like a
// Kubo with its blocks on a second disk, the node still answers, and lists its pins.
func (f *Fake) FailDisk() { f.diskFailed.Store(true) }

// RestoreDisk brings the disk back, with all the data that it had.
func (f *Fake) RestoreDisk() {
	f.diskFailed.Store(false)
	f.world.wake()
}

// BadSector makes every read of one stored block fail with an I/O error. The block still has a
// size, and storing it again changes nothing until it was deleted, as on Kubo.
func (f *Fake) BadSector(c cid.Cid) {
	store := f.dag().store
	if has, _ := store.Blockstore.Has(context.Background(), c); has { // a map returns no error
		store.bad.Store(string(c.Hash()), c)
	}
}

// DropDamaged deletes the blocks that cannot be read, like ipfsclient.Client.DropDamaged.
func (f *Fake) DropDamaged(ctx context.Context) error {
	store := f.dag().store
	for _, c := range store.bad.Range {
		if err := store.DeleteBlock(ctx, c.(cid.Cid)); err != nil {
			return err
		}
	}
	return nil
}

func (f *Fake) diskError() error {
	if f.diskFailed.Load() {
		return errIO
	}
	return nil
}

func (s *counted) Get(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	if _, bad := s.bad.Load(string(c.Hash())); bad || s.fake.diskFailed.Load() {
		return nil, errIO
	}
	return s.Blockstore.Get(ctx, c)
}

func (s *counted) GetSize(ctx context.Context, c cid.Cid) (int, error) {
	if err := s.fake.diskError(); err != nil {
		return -1, err
	}
	return s.Blockstore.GetSize(ctx, c)
}
