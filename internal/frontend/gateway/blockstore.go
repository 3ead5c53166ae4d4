package gateway

import (
	"context"
	"errors"

	"github.com/ipfs/boxo/blockstore"
	"github.com/ipfs/boxo/verifcid"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// parallelReads is the maximum number of blocks that one Blockstore reads, or holds back for the
// upload limit, at the same time.
const parallelReads = 16

// readsPerFile keeps one file from taking all of these reads.
const readsPerFile = parallelReads / 2

// errReadOnly is the error of all methods that would change or list a Blockstore.
var errReadOnly = errors.New("the blocks of the cluster can only be read, one CID at a time")

// Blocks reads blocks from this peer's IPFS node and from the members; see fetch.Blocks. It
// checks their hashes, and keeps a bounded number of blocks and misses in memory.
type Blocks interface {
	// GetOrRebuild returns the data of a block, or an error of KindNotFound.
	GetOrRebuild(ctx context.Context, k cid.Cid) ([]byte, error)
	// GetShared is like GetOrRebuild for a stranger, and leaves the members their part of each limit.
	GetShared(ctx context.Context, k cid.Cid) ([]byte, error)
	// WaitToSend waits until this peer may send so many bytes to strangers.
	WaitToSend(ctx context.Context, bytes int) error
}

// Blockstore is a read-only store of the blocks that the connected members have. It never
// writes to disk, and never asks the public network. It is safe for concurrent use.
//
// It also returns blocks that are not the cluster's, such as private files on a member's Kubo. So
// the caller must let strangers read only the blocks that it has reached from an allowed root.
type Blockstore struct {
	read    func(ctx context.Context, k cid.Cid) ([]byte, error)
	limit   func(ctx context.Context, bytes int) error // nil if there is no upload limit
	reading chan struct{}
}

var _ blockstore.Blockstore = (*Blockstore)(nil)

// NewBlockstore returns a Blockstore for readers on this computer. It has no upload limit.
func NewBlockstore(b Blocks) *Blockstore {
	return &Blockstore{read: b.GetOrRebuild, reading: make(chan struct{}, parallelReads)}
}

// newSharedBlockstore returns a Blockstore for strangers. The caller must wait for the upload limit.
func newSharedBlockstore(b Blocks) *Blockstore {
	return &Blockstore{read: b.GetShared, reading: make(chan struct{}, parallelReads)}
}

// NewLimitedBlockstore returns a Blockstore for strangers. Its Get waits for this peer's upload
// limit. Its readers do not delay those of another Blockstore.
func NewLimitedBlockstore(b Blocks) *Blockstore {
	s := newSharedBlockstore(b)
	s.limit = b.WaitToSend
	return s
}

// Get returns a block. The error is ipld.ErrNotFound if no connected member has it.
func (s *Blockstore) Get(ctx context.Context, k cid.Cid) (blocks.Block, error) {
	data, err := s.get(ctx, k, s.limit)
	if err != nil {
		return nil, err
	}
	return blocks.NewBlockWithCid(data, k)
}

// GetSize returns the size of a block in bytes. It has to read the block for that, and fails
// like Get.
func (s *Blockstore) GetSize(ctx context.Context, k cid.Cid) (int, error) {
	data, err := s.get(ctx, k, nil)
	if err != nil {
		return -1, err
	}
	return len(data), nil
}

// Has reports whether a connected member has a block.
func (s *Blockstore) Has(ctx context.Context, k cid.Cid) (bool, error) {
	_, err := s.get(ctx, k, nil)
	if ipld.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

func (s *Blockstore) get(ctx context.Context, k cid.Cid, limit func(context.Context, int) error) ([]byte, error) {
	if verifcid.ValidateCid(verifcid.DefaultAllowlist, k) != nil { // no IPFS node stores such a block
		return nil, ipld.ErrNotFound{Cid: k}
	}
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	data, err := s.read(ctx, k)
	if pinset.KindOf(err) == pinset.KindNotFound {
		return nil, ipld.ErrNotFound{Cid: k}
	}
	if err == nil && limit != nil {
		err = limit(ctx, len(data))
	}
	return data, err
}

// Put always fails.
func (*Blockstore) Put(context.Context, blocks.Block) error { return errReadOnly }

// PutMany always fails.
func (*Blockstore) PutMany(context.Context, []blocks.Block) error { return errReadOnly }

// DeleteBlock always fails.
func (*Blockstore) DeleteBlock(context.Context, cid.Cid) error { return errReadOnly }

// AllKeysChan always fails.
func (*Blockstore) AllKeysChan(context.Context) (<-chan cid.Cid, error) { return nil, errReadOnly }
