package save

import (
	"context"
	"errors"
	"io"
	"iter"

	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// FromDAG returns a Source that needs no peer.
func FromDAG(dag ipld.DAGService) Source { return dagSource{dag} }

type dagSource struct{ dag ipld.DAGService }

func (s dagSource) Stat(ctx context.Context, path string) (api.Link, error) {
	l, err := unixfs.Stat(ctx, s.dag, path)
	return api.NewLink(l), err
}

func (s dagSource) CAR(ctx context.Context, path string) (io.ReadCloser, error) {
	root, err := unixfs.Resolve(ctx, s.dag, path)
	if err != nil {
		return nil, err
	}
	return carfile.OpenPastHoles(ctx, s.dag, root.Cid(), pinset.Recursive), nil
}

func (s dagSource) ListEntry(ctx context.Context, _, id string) iter.Seq2[api.Link, error] {
	return func(yield func(api.Link, error) bool) {
		for l, err := range unixfs.ListWithContent(ctx, s.dag, id) {
			entry := api.NewLink(l)
			entry.Missing = false // reading it then fails with a reason that does not speak of members
			if !yield(entry, err) {
				return
			}
		}
	}
}

func (s dagSource) ReadEntry(ctx context.Context, path, id string, offset int64) (io.ReadCloser, error) {
	nd, err := unixfs.Open(ctx, s.dag, id)
	if err != nil {
		return nil, err
	}
	f, isFile := nd.(io.ReadSeekCloser)
	if !isFile {
		return nil, errors.Join(pinset.Invalid("%s is not a file", path), nd.Close())
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
