package unixfs

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sync"
	"time"

	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// A File reads as far ahead as its user has come since the last seek, within these limits.
const (
	minAhead = 1 << 20  // in bytes
	maxAhead = 16 << 20 // in bytes

	blocksWithoutSeek = 10 // so many blocks are always read ahead in a file that has had no seek
	maxBlocksAhead    = 32
	maxLevelsAhead    = 4 // what was read ahead further up is dropped, and read again later
)

// File reads a UnixFS file. The reader in boxo v0.43.0 fetches ten blocks or more after each seek, at each
// level of the file. It also takes a file that is shorter than it declares for complete. A File
// fails at a block that does not have the size that its parent declares.
type File struct {
	// Parallel is the most blocks that are read ahead at one level. It can be changed before the first read.
	Parallel int

	ctx      context.Context
	cancel   context.CancelFunc
	fetching sync.WaitGroup
	dag      ipld.NodeGetter
	root     block

	mu     sync.Mutex // http.ServeContent can still read while the file is closed
	sought bool       // whether there was a seek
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
	mode     fs.FileMode
	modTime  time.Time
}

type child struct {
	cid  cid.Cid
	size uint64
}

// branch contains those children of a block that have not been entered yet.
type branch struct {
	children []child
	fetches  []chan fetched // for the first children
	held     dagblock.Held  // this branch and those above it
}

type fetched struct {
	block block
	err   error
}

// NewFile returns the file that begins with a block. It reads no content yet. The caller must close the result.
func NewFile(ctx context.Context, dag ipld.NodeGetter, nd ipld.Node) (*File, error) {
	root, err := loadBlock(ctx, dag, nd)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	return &File{Parallel: maxBlocksAhead, ctx: ctx, cancel: cancel, dag: dag, root: root}, nil
}

// loadBlock parses a block, and checks the children that it declares empty, because no read enters those.
// They must have no links, or else a few blocks could keep it busy for ever.
func loadBlock(ctx context.Context, dag ipld.NodeGetter, nd ipld.Node) (block, error) {
	b, err := parseBlock(nd)
	checked := cid.NewSet()
	for _, c := range b.children {
		if c.size > 0 || !checked.Visit(c.cid) {
			continue
		}
		below, err := dag.Get(ctx, c.cid)
		if err != nil {
			return block{}, err
		}
		if content, isWhole := wholeFile(below); !isWhole || len(content) > 0 {
			return block{}, errMalformed(c.cid)
		}
	}
	return b, err
}

func parseBlock(nd ipld.Node) (block, error) {
	k := nd.Cid()
	if k.Type() == cid.Raw {
		return block{data: nd.RawData(), size: uint64(len(nd.RawData()))}, nil
	}

	fsn, err := unixfs.ExtractFSNode(nd)
	if err != nil || fsn.IsDir() || fsn.NumChildren() != len(nd.Links()) {
		return block{}, errMalformed(k)
	}

	b := block{data: fsn.Data(), size: uint64(len(fsn.Data())), mode: fsn.Mode(), modTime: fsn.ModTime()}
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

// Size returns the size in bytes. It never fails.
func (f *File) Size() (int64, error) { return int64(f.root.size), nil }

// Mode returns the stored permissions, or 0.
func (f *File) Mode() fs.FileMode { return f.root.mode }

// ModTime returns the stored time of the last change, or the zero time.
func (f *File) ModTime() time.Time { return f.root.modTime }

// Close ends the reading ahead. It never fails.
func (f *File) Close() error {
	f.cancel()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fetching.Wait()
	return nil
}

// Err returns why a read has failed since the last seek, or nil.
func (f *File) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// Seek reads nothing.
func (f *File) Seek(offset int64, whence int) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch whence {
	case io.SeekCurrent:
		offset += int64(f.offset)
	case io.SeekEnd:
		offset += int64(f.root.size)
	}
	if offset < 0 {
		return 0, fs.ErrInvalid
	}

	if uint64(offset) != f.offset {
		f.offset = uint64(offset)
		f.sought = true
		f.data = nil
		f.path = nil
		f.err = nil
	}
	return offset, nil
}

// Read waits for the block at the offset, also if p is empty.
func (f *File) Read(p []byte) (int, error) {
	data, err := f.take(len(p))
	return copy(p, data), err
}

// WriteTo writes the rest of the file, a whole block at a time.
func (f *File) WriteTo(w io.Writer) (written int64, err error) {
	for {
		data, err := f.take(math.MaxInt)
		if err == io.EOF {
			return written, nil
		}
		if err != nil {
			return written, err
		}

		n, err := w.Write(data)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
}

// take returns at most limit bytes at the offset, and moves the offset behind them.
func (f *File) take(limit int) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.offset >= f.root.size {
		return nil, io.EOF
	}
	if f.path == nil {
		f.start, f.skip = f.offset, f.offset
		f.enter(f.root)
	}

	for len(f.data) == 0 && f.err == nil {
		f.err = f.step()
	}
	if f.err != nil {
		return nil, f.err
	}

	data := f.data[:min(limit, len(f.data))]
	f.data = f.data[len(data):]
	f.offset += uint64(len(data))
	return data, nil
}

func (f *File) enter(b block) {
	skipped := min(f.skip, uint64(len(b.data)))
	f.data = b.data[skipped:]
	f.skip -= skipped

	var held dagblock.Held
	if len(f.path) > 0 {
		held = f.path[len(f.path)-1].held
	}
	held, f.err = held.Add(len(b.children)+1, 0)
	f.path = append(f.path, &branch{children: b.children, held: held})
	if far := len(f.path) - 1 - maxLevelsAhead; far >= 0 {
		f.path[far].fetches = nil
	}
}

// step leaves a block that has been read, skips a child, or enters one. It never leaves the root
// before the end of the file, because each block has the size that its parent declares.
func (f *File) step() error {
	b := f.path[len(f.path)-1]
	if len(b.children) == 0 {
		f.path = f.path[:len(f.path)-1]
		return nil
	}

	next := b.children[0]
	if f.skip >= next.size {
		f.skip -= next.size
		b.children = b.children[1:]
		b.fetches = b.fetches[min(1, len(b.fetches)):]
		return nil
	}

	if err := f.ctx.Err(); err != nil {
		return err
	}
	f.fetchAhead(b)
	got := <-b.fetches[0]
	b.children = b.children[1:]
	b.fetches = b.fetches[1:]
	if got.err != nil {
		return fmt.Errorf("read at byte %d: %w", f.offset, got.err)
	}
	if got.block.size != next.size {
		return errMalformed(next.cid)
	}

	f.enter(got.block)
	return f.err
}

// fetchAhead starts to fetch the next child of b, and those that the user will probably need.
func (f *File) fetchAhead(b *branch) {
	ahead := min(max(f.offset-f.start, minAhead), maxAhead)
	always := blocksWithoutSeek
	if f.sought {
		always = 1
	}

	var sum uint64
	for i, c := range b.children[:min(len(b.children), f.Parallel)] {
		sum += c.size
		if i >= always && sum > ahead {
			return
		}
		if i == len(b.fetches) {
			ctx := f.ctx
			if i > 0 {
				ctx = context.WithValue(ctx, aheadKey{}, c.size)
			}
			b.fetches = append(b.fetches, f.fetch(ctx, c.cid))
		}
	}
}

type aheadKey struct{}

// SizeAhead returns how many bytes of a file are in or below the block that a File reads ahead with ctx.
// It returns 0 for any other read, for which somebody may be waiting.
func SizeAhead(ctx context.Context) uint64 {
	size, _ := ctx.Value(aheadKey{}).(uint64)
	return size
}

func (f *File) fetch(ctx context.Context, k cid.Cid) chan fetched {
	result := make(chan fetched, 1)
	f.fetching.Go(func() {
		nd, err := f.dag.Get(ctx, k)
		if err != nil {
			result <- fetched{err: err}
			return
		}
		b, err := loadBlock(ctx, f.dag, nd)
		result <- fetched{b, err}
	})
	return result
}
