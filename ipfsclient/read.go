package ipfsclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

func (c *Client) Open(ctx context.Context, path string) (files.Node, error) {
	nd, err := unixfs.Open(ctx, c.Reader(ctx), path)
	if err != nil {
		return nil, err
	}
	return c.remote(ctx, path, nd), nil
}

// remote returns the same file or directory, but replaces each file above 1 MiB with a
// remoteFile, which is faster to read.
func (c *Client) remote(ctx context.Context, path string, nd files.Node) files.Node {
	switch nd := nd.(type) {
	case files.Directory:
		return remoteDir{nd, func(name string, nd files.Node) files.Node { return c.remote(ctx, path+"/"+name, nd) }}
	case files.File:
		if size, err := nd.Size(); err == nil && size > 1<<20 {
			return &remoteFile{File: nd, client: c, ctx: ctx, path: path, size: size}
		}
	}
	return nd
}

type remoteDir struct {
	files.Directory
	open func(name string, nd files.Node) files.Node
}

func (d remoteDir) Entries() files.DirIterator { return remoteEntries{d.Directory.Entries(), d} }

type remoteEntries struct {
	files.DirIterator
	dir remoteDir
}

func (e remoteEntries) Node() files.Node { return e.dir.open(e.Name(), e.DirIterator.Node()) }

// remoteFile reads a file with Kubo's command cat, which is faster than reading one block
// after the other. After each Seek, it sends a new request.
type remoteFile struct {
	files.File
	client       *Client
	ctx          context.Context
	path         string
	size, offset int64
	response     *response // nil before the first Read and after a Seek
}

func (f *remoteFile) Read(p []byte) (int, error) {
	if f.offset >= f.size {
		return 0, io.EOF
	}
	if f.response == nil {
		q := args("arg", f.path, "progress", "false", "offset", strconv.FormatInt(f.offset, 10))
		r, err := f.client.do(f.ctx, request{command: "cat", args: q, idle: f.client.cfg.SlowIdleTimeout})
		if err != nil {
			return 0, fmt.Errorf("read %s: %w", f.path, err)
		}
		f.response = r
	}

	n, err := f.response.Read(p)
	f.offset += int64(n)
	if errors.Is(err, io.EOF) && f.offset < f.size {
		err = f.client.unusable(ErrTruncated, fmt.Sprintf("read %s: %d of %d bytes", f.path, f.offset, f.size))
	}
	return n, err
}

func (f *remoteFile) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += f.offset
	case io.SeekEnd:
		offset += f.size
	}

	if offset < 0 {
		return 0, pinset.Invalid("seek %s: the offset %d is negative", f.path, offset)
	}
	if offset != f.offset {
		f.stop()
		f.offset = offset
	}
	return offset, nil
}

func (f *remoteFile) stop() {
	if f.response != nil {
		f.response.close()
		f.response = nil
	}
}

func (f *remoteFile) Close() error {
	f.stop()
	return f.File.Close()
}

func (c *Client) List(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	return unixfs.List(ctx, c.Reader(ctx), path)
}

func (c *Client) Reader(context.Context) ipld.DAGService {
	return unixfs.NewReader(fetchWorkers, c.awaitBlock)
}

// DAGSize implements Reader. For a single block, it uses the command block/stat, because
// dag/stat is slower and fails if the block is empty.
func (c *Client) DAGSize(ctx context.Context, k cid.Cid, mode pinset.Mode) (pinset.Progress, error) {
	if mode == pinset.Direct || k.Type() == cid.Raw {
		var m struct{ Size uint64 }
		q := args("arg", k.String(), "offline", "true")
		if err := c.call(ctx, request{command: "block/stat", args: q, idle: c.cfg.IdleTimeout}, &m); err != nil {
			return pinset.Progress{}, onCID("get size of", k, err)
		}
		return pinset.Progress{Blocks: 1, Bytes: m.Size}, nil
	}

	var m struct{ UniqueBlocks, TotalSize uint64 }
	q := args("arg", k.String(), "progress", "false", "offline", "true")
	if err := c.call(ctx, request{command: "dag/stat", args: q, idle: c.cfg.SlowIdleTimeout}, &m); err != nil {
		return pinset.Progress{}, onCID("get size of", k, err)
	}
	return pinset.Progress{Blocks: m.UniqueBlocks, Bytes: m.TotalSize}, nil
}

// MFSRoot returns the root of the node's mutable file system (`ipfs files`).
func (c *Client) MFSRoot(ctx context.Context) (cid.Cid, error) {
	var m struct{ Hash string }
	if err := c.call(ctx, request{command: "files/stat", args: args("arg", "/"), idle: c.cfg.IdleTimeout}, &m); err != nil {
		return cid.Undef, fmt.Errorf("read MFS root: %w", err)
	}
	return decodeCID(m.Hash)
}
