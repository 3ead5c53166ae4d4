package dav

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sync"

	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// A file reads as far ahead as its client has come since the last seek, within these limits.
const (
	minAhead       = 1 << 20 // in bytes
	maxAhead       = 8 << 20 // in bytes
	maxBlocksAhead = 16
)

// file reads a UnixFS file. The reader in boxo fetches ten blocks or more after each seek, at each
// level of the file. It also takes a file that is shorter than it declares for complete.
type file struct {
	ctx      context.Context
	cancel   context.CancelFunc
	fetching sync.WaitGroup
	dag      ipld.NodeGetter
	root     block

	offset uint64
	start  uint64    // offset of the last seek
	skip   uint64    // bytes before offset in the blocks that have not been entered
	data   []byte    // the bytes at offset
	path   []*branch // the blocks above data, the root first; nil after a seek
	err    error     // why a read has failed
}

// block is a part of a file: its own data, and then that of its children.
type block struct {
	data     []byte
	children []child
	size     uint64
}

type child struct {
	cid  cid.Cid
	size uint64
}

// branch contains those children of a block that have not been entered yet.
type branch struct {
	children []child
	fetches  []chan fetched // for the first children
}

type fetched struct {
	block block
	err   error
}

// openFile reads the first block of a file. The caller must close the result.
func openFile(ctx context.Context, dag ipld.NodeGetter, k cid.Cid) (*file, error) {
	root, err := readBlock(ctx, dag, k)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	return &file{ctx: ctx, cancel: cancel, dag: dag, root: root}, nil
}

func readBlock(ctx context.Context, dag ipld.NodeGetter, k cid.Cid) (block, error) {
	nd, err := dag.Get(ctx, k)
	if err != nil {
		return block{}, err
	}
	if k.Type() == cid.Raw {
		return block{data: nd.RawData(), size: uint64(len(nd.RawData()))}, nil
	}

	fsn, err := unixfs.ExtractFSNode(nd)
	if err != nil || fsn.IsDir() || fsn.NumChildren() != len(nd.Links()) {
		return block{}, errMalformed(k)
	}

	b := block{data: fsn.Data(), size: uint64(len(fsn.Data()))}
	for i, l := range nd.Links() {
		if fsn.BlockSize(i) > math.MaxInt64-b.size {
			return block{}, errMalformed(k)
		}
		b.children = append(b.children, child{l.Cid, fsn.BlockSize(i)})
		b.size += fsn.BlockSize(i)
	}

	if b.size != fsn.FileSize() {
		return block{}, errMalformed(k)
	}
	return b, nil
}

func errMalformed(k cid.Cid) error {
	return pinset.Invalid("block %s is not a valid part of a file", k)
}

// Close ends the reading ahead.
func (f *file) Close() {
	f.cancel()
	f.fetching.Wait()
}

// Err returns why a read has failed, or nil.
func (f *file) Err() error { return f.err }

// Seek reads nothing.
func (f *file) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += int64(f.offset)
	case io.SeekEnd:
		offset += int64(f.root.size)
	}
	if offset < 0 {
		return 0, fs.ErrInvalid
	}
	f.offset, f.data, f.path = uint64(offset), nil, nil
	return offset, nil
}

func (f *file) Read(p []byte) (int, error) {
	if f.offset >= f.root.size {
		return 0, io.EOF
	}
	if f.path == nil {
		f.start, f.skip = f.offset, f.offset
		f.enter(f.root)
	}

	for len(f.data) == 0 && f.err == nil {
		f.err = f.step()
	}
	if f.err != nil {
		return 0, f.err
	}

	n := copy(p, f.data)
	f.data = f.data[n:]
	f.offset += uint64(n)
	return n, nil
}

func (f *file) enter(b block) {
	skipped := min(f.skip, uint64(len(b.data)))
	f.data = b.data[skipped:]
	f.skip -= skipped
	f.path = append(f.path, &branch{children: b.children})
}

// step leaves a block that has been read, skips a child, or enters one. It never leaves the root
// before the end of the file, because each block has the size that its parent declares.
func (f *file) step() error {
	b := f.path[len(f.path)-1]
	if len(b.children) == 0 {
		f.path = f.path[:len(f.path)-1]
		return nil
	}

	next := b.children[0]
	if f.skip >= next.size {
		f.skip -= next.size
		b.children, b.fetches = b.children[1:], b.fetches[min(1, len(b.fetches)):]
		return nil
	}

	f.fetchAhead(b)
	got := <-b.fetches[0]
	b.children, b.fetches = b.children[1:], b.fetches[1:]
	if got.err != nil {
		return fmt.Errorf("read at byte %d: %w", f.offset, got.err)
	}
	if got.block.size != next.size {
		return errMalformed(next.cid)
	}

	f.enter(got.block)
	return nil
}

// fetchAhead starts to fetch the next child of b, and those that the client will probably need.
func (f *file) fetchAhead(b *branch) {
	ahead := min(max(f.offset-f.start, minAhead), maxAhead)
	var sum uint64
	for i, c := range b.children[:min(len(b.children), maxBlocksAhead)] {
		sum += c.size
		if i > 0 && sum > ahead {
			return
		}
		if i == len(b.fetches) {
			b.fetches = append(b.fetches, f.fetch(c.cid))
		}
	}
}

func (f *file) fetch(k cid.Cid) chan fetched {
	result := make(chan fetched, 1)
	f.fetching.Go(func() {
		b, err := readBlock(f.ctx, f.dag, k)
		result <- fetched{b, err}
	})
	return result
}
