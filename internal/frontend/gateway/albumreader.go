package gateway

import (
	"context"
	"errors"
	"io"
	"iter"
	"sync/atomic"

	boxofs "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/frontend/thumbnail"
	"github.com/pinfold/pinfold/pinset"
)

// The names of a folder are in memory while it is read. So a stranger's request may read only so
// many links in folders that have several blocks.
const (
	maxPageLinks = 65_000 // for a page; a folder with 50,000 entries has about so many
	maxZIPLinks  = 150_000
)

var (
	errTooMany = errors.New("the folder has too many entries")

	// errAway is not KindNotFound, so that a ZIP file fails instead of leaving out a file.
	errAway = pinset.Errorf(pinset.KindUnavailable, "no member that is online has the data")
)

// albumReader reads files and folders for one request. It reads any CID, so each path must begin
// with the share, or with a CID that the reader has found below it.
type albumReader struct {
	ipld.DAGService
	hides   func(path string) bool
	limited bool
	left    atomic.Int64 // number of links that it may still read
}

// newReader returns a reader that fails with the error missing if it cannot get a block.
func (a *album) newReader(missing error, maxLinks int64) *albumReader {
	g := a.v.g
	stranger := !a.v.local
	block := func(ctx context.Context, c cid.Cid) ([]byte, error) {
		b, err := g.block(ctx, c, stranger)
		if err != nil {
			g.cfg.Log.Debug("the gateway cannot read a block", "cid", c, "err", err)
			return nil, missing
		}
		return b.RawData(), nil
	}
	r := &albumReader{DAGService: unixfs.NewReader(readsPerFile, block), hides: a.share.hides, limited: stranger}
	r.left.Store(maxLinks)
	return r
}

// Get returns errTooMany when the reader has reached its limit.
func (r *albumReader) Get(ctx context.Context, c cid.Cid) (ipld.Node, error) {
	if r.limited && r.left.Load() < 0 {
		return nil, errTooMany
	}
	node, err := r.DAGService.Get(ctx, c)
	if err != nil {
		return nil, err
	}
	if fsn, err := boxofs.ExtractFSNode(node); err == nil && fsn.Type() == boxofs.THAMTShard {
		r.left.Add(-int64(len(node.Links())))
	}
	return node, nil
}

func (r *albumReader) stat(ctx context.Context, at string) (api.Link, error) {
	link, err := unixfs.Stat(ctx, r, at)
	return api.NewLink(link), err
}

// folder is like stat. It returns errNoAlbum for a file, and for data that is neither file nor folder.
func (r *albumReader) folder(ctx context.Context, at string) (api.Link, error) {
	link, err := r.stat(ctx, at)
	if err == nil && !link.Dir || pinset.KindOf(err) == pinset.KindInvalid {
		return link, errNoAlbum
	}
	return link, err
}

// List yields the entries of a folder that the link shows.
func (r *albumReader) List(ctx context.Context, at string) iter.Seq2[api.Link, error] {
	return func(yield func(api.Link, error) bool) {
		for link, err := range unixfs.List(ctx, r, at) {
			if err == nil && (r.hides(link.Name) || r.hides(link.Target)) {
				continue
			}
			if !yield(api.NewLink(link), err) {
				return
			}
		}
	}
}

// ReadFrom opens a file at an offset.
func (r *albumReader) ReadFrom(ctx context.Context, at string, offset int64) (io.ReadCloser, error) {
	node, err := unixfs.Open(ctx, r, at)
	if err != nil {
		return nil, err
	}
	file, ok := node.(io.ReadSeekCloser)
	if !ok {
		return nil, errors.Join(pinset.Invalid("%s is not a file", at), node.Close())
	}
	if f, ok := node.(*unixfs.File); ok {
		f.Parallel = readsPerFile
	}
	if _, err := file.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// CAR opens data that is neither a file nor a folder, as a CAR file.
func (r *albumReader) CAR(ctx context.Context, at string) (io.ReadCloser, error) {
	root, err := unixfs.Resolve(ctx, r, at)
	if err != nil {
		return nil, err
	}
	return carfile.Open(ctx, countedBlocks{r}, root.Cid(), pinset.Recursive), nil
}

// countedBlocks counts each block as a link, because a CAR file keeps all its CIDs in memory.
type countedBlocks struct{ *albumReader }

func (r countedBlocks) Get(ctx context.Context, c cid.Cid) (ipld.Node, error) {
	r.left.Add(-1)
	return r.albumReader.Get(ctx, c)
}

// picture describes the file at a path for package thumbnail.
func (r *albumReader) picture(ctx context.Context, at string) (thumbnail.File, error) {
	link, err := r.stat(ctx, at)
	open := func(offset int64) (io.ReadCloser, error) { return r.ReadFrom(ctx, link.CID, offset) }
	return thumbnail.File{Key: link.CID, Size: link.Size, Open: open}, err
}
