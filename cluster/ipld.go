package cluster

import (
	"context"
	"errors"
	"io"
	"iter"
	gopath "path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/carfile"
	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// This file reads data of any codec, also if it is neither a file nor a directory.

// resolveTimeout limits the search for the blocks on a path, which may exist nowhere.
const resolveTimeout = 2 * time.Minute

// Resolve returns the CID at a path of the form /ipfs/CID/name/name. For an entry of a directory,
// it reads neither the entry nor its neighbours, so their blocks can be missing.
func (c *Cluster) Resolve(ctx context.Context, path string) (cid.Cid, error) {
	limited, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()

	k, err := resolve(limited, c.fetcher.Reader(limited, rootOf(path)), path)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return k, pinset.Errorf(pinset.KindTimeout, "path %s: nobody has sent its directories within %s", path, pinset.FormatDuration(resolveTimeout))
	}
	return k, err
}

func resolve(ctx context.Context, dag ipld.DAGService, path string) (cid.Cid, error) {
	above, name := gopath.Split(path)
	parent, err := unixfs.Resolve(ctx, dag, strings.TrimSuffix(above, "/"))
	if errors.Is(err, pinset.ErrMissing) {
		return cid.Undef, err
	}

	if err == nil && unixfs.Describe(new(pinset.Link), parent) {
		entries, err := unixfs.EntriesOf(ctx, dag, parent)
		if i := slices.IndexFunc(entries, func(l *ipld.Link) bool { return l.Name == name }); i >= 0 {
			return entries[i].Cid, nil
		}
		if err != nil {
			return cid.Undef, err
		}
		return cid.Undef, pinset.NotFound("path %s: %q does not exist", path, name)
	}

	// In other codecs, the path of one link can have several names.
	nd, err := unixfs.Resolve(ctx, dag, path)
	if err != nil {
		return cid.Undef, err
	}
	return nd.Cid(), nil
}

// BlockLinks yields the links in the block at a path, each named by its path inside the block. It
// does not read the blocks that they lead to.
func (c *Cluster) BlockLinks(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	return func(yield func(pinset.Link, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		nd, err := unixfs.Resolve(ctx, c.fetcher.Reader(ctx, rootOf(path)), path)
		if err != nil {
			yield(pinset.Link{}, err)
			return
		}

		for _, l := range namedLinks(nd) {
			if !yield(pinset.Link{Name: l.Name, CID: l.Cid, Size: l.Size}, nil) {
				return
			}
		}
	}
}

func namedLinks(nd ipld.Node) (links []*ipld.Link) {
	if nd.Cid().Type() == cid.DagProtobuf {
		return nd.Links()
	}
	for _, inside := range nd.Tree("", -1) {
		l, rest, err := nd.ResolveLink(strings.Split(inside, "/"))
		if err == nil && len(rest) == 0 {
			links = append(links, &ipld.Link{Name: inside, Cid: l.Cid})
		}
	}
	return links
}

// OpenCAR returns the DAG at a path as a CAR file, which always has the same bytes. It reads as
// Open does. Of a direct pin, it contains only the block. The file ends with an error at the first
// block that is missing.
func (c *Cluster) OpenCAR(ctx context.Context, path string) (io.ReadCloser, error) {
	c.NoteRead(path)
	dag := c.fetcher.Reader(ctx, rootOf(path))
	root, err := unixfs.Resolve(ctx, dag, path)
	if err != nil {
		return nil, err
	}

	pins, err := c.state.PinsOf(ctx, rootOf(path))
	if err != nil {
		return nil, err
	}
	mode := pinset.Recursive
	isRecursive := func(p pinset.Pin) bool { return p.Mode == pinset.Recursive }
	if len(pins) > 0 && !slices.ContainsFunc(pins, isRecursive) {
		mode = pinset.Direct
	}
	return carfile.Open(ctx, dag, root.Cid(), mode), nil
}
