package unixfs

import (
	"context"
	"io/fs"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// Open returns the file, directory or symbolic link at a path. Each file is a *File, also below a
// directory. Cancel ctx when you have finished reading.
func Open(ctx context.Context, dag ipld.DAGService, path string) (files.Node, error) {
	nd, err := Resolve(ctx, dag, path)
	if err != nil {
		return nil, err
	}
	f, err := OpenNode(ctx, dag, nd)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "open %s", path)
	}
	return f, nil
}

// OpenNode is like Open, for a block that has been read.
func OpenNode(ctx context.Context, dag ipld.DAGService, nd ipld.Node) (files.Node, error) {
	return openNode(ctx, dag, nd, 0)
}

// openNode gets what the open directories above the block hold.
func openNode(ctx context.Context, dag ipld.DAGService, nd ipld.Node, above dagblock.Held) (files.Node, error) {
	fsn, err := unixfs.ExtractFSNode(nd)
	switch {
	case err != nil: // a raw block, or no part of a file at all
	case fsn.IsDir():
		return openDirectory(ctx, dag, nd, fsn, above)
	case fsn.Type() == unixfs.TSymlink:
		return files.NewSymlinkFile(string(fsn.Data()), fsn.ModTime()), nil
	case fsn.Type() == unixfs.TMetadata && len(nd.Links()) > 0: // early versions of IPFS put such a block above a file
		if nd, err = dag.Get(ctx, nd.Links()[0].Cid); err != nil {
			return nil, err
		}
	}

	f, err := NewFile(ctx, dag, nd)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// directoryMemory is the size of an open directory without its block, and of its readers' stacks, in bytes.
const directoryMemory = 32 << 10

// directory is like the directory of boxo, whose entries would have the reader of boxo.
type directory struct {
	ctx  context.Context
	dag  ipld.DAGService
	node ipld.Node
	stat *unixfs.FSNode
	size uint64
	held dagblock.Held
}

func openDirectory(ctx context.Context, dag ipld.DAGService, nd ipld.Node, stat *unixfs.FSNode, above dagblock.Held) (files.Node, error) {
	held, err := (above + directoryMemory).AddNodes(nd)
	if err != nil {
		return nil, err
	}
	if _, err := uio.NewDirectoryFromNode(dag, nd); err != nil {
		return nil, err
	}
	size, err := nd.Size()
	if err != nil {
		return nil, err
	}
	return directory{ctx, dag, nd, stat, size, held}, nil
}

func (d directory) Close() error         { return nil }
func (d directory) Mode() fs.FileMode    { return d.stat.Mode() }
func (d directory) ModTime() time.Time   { return d.stat.ModTime() }
func (d directory) Size() (int64, error) { return int64(d.size), nil }

// The blocks of a few small entries are read while the caller works on the one before. Deep in a tree they are not,
// because each open directory would keep some.
const (
	entriesAhead = 8
	smallEntry   = 256 << 10 // in bytes
	shallow      = 16 * directoryMemory
)

func (d directory) Entries() files.DirIterator {
	it := &entries{dir: d, links: make(chan nextEntry, entriesAhead)}
	go func() {
		defer close(it.links)
		it.listErr = ForEachEntry(d.ctx, d.dag, d.node, func(l *ipld.Link) error {
			next := nextEntry{Link: *l}
			if l.Size <= smallEntry && d.held < shallow {
				next.block, next.err = d.dag.Get(d.ctx, l.Cid)
			}
			select {
			case it.links <- next:
				return nil
			case <-d.ctx.Done():
				return d.ctx.Err()
			}
		})
	}()
	return it
}

// nextEntry is a link, with the result of reading its block if that has happened.
type nextEntry struct {
	ipld.Link
	block ipld.Node
	err   error
}

// entries opens the entries of a directory, one after the other.
type entries struct {
	dir     directory
	links   chan nextEntry
	listErr error // may be read once links is closed

	name string
	node files.Node
	err  error
}

func (it *entries) Name() string     { return it.name }
func (it *entries) Node() files.Node { return it.node }
func (it *entries) Err() error       { return it.err }

func (it *entries) Next() bool {
	if it.err != nil {
		return false
	}
	l, ok := <-it.links
	if !ok {
		it.err = it.listErr
		return false
	}

	nd, err := l.block, l.err
	if nd == nil && err == nil {
		nd, err = it.dir.dag.Get(it.dir.ctx, l.Cid)
	}
	if err == nil {
		it.name = l.Name
		it.node, err = openNode(it.dir.ctx, it.dir.dag, nd, it.dir.held)
	}
	it.err = err
	return err == nil
}
