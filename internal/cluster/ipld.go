package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	gopath "path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/ipld/unixfs/hamt"
	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// This file reads data of any codec, also if it is neither a file nor a directory.

// resolveTimeout limits the search for the blocks on a path, which may exist nowhere.
const resolveTimeout = 2 * time.Minute

// Resolve returns the CID at a path of the form /ipfs/CID/name/name, or at a URL. For an entry of a directory,
// it reads neither the entry nor its neighbours, so their blocks can be missing.
func (c *Cluster) Resolve(ctx context.Context, path string) (cid.Cid, error) {
	limited, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()

	path = c.dataPath(ctx, path)
	k, err := resolve(limited, c.fetcher.Reader(limited, rootOf(path)), path)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return k, pinset.Errorf(pinset.KindTimeout, "path %s: nobody has sent its directories within %s", path, pinset.FormatDuration(resolveTimeout))
	}
	return k, err
}

func resolve(ctx context.Context, dag ipld.DAGService, path string) (cid.Cid, error) {
	at, err := pinset.ParseExactAddress(gopath.Clean(path))
	if err != nil {
		return cid.Undef, err
	}
	k, _, err := Follow(ctx, dag, at)
	return k, err
}

// keptTimeout limits the wait for a member that hangs.
const keptTimeout = 5 * time.Second

// ResolveKept is like Resolve, but reads only blocks that members have, so it does not wait for a search.
// If they lack one, or if the address has an alias already, it returns the CID of the alias.
func (c *Cluster) ResolveKept(ctx context.Context, at pinset.Address) (cid.Cid, error) {
	alias := at.ForAlias().Alias()
	for _, k := range []cid.Cid{at.Alias(), alias} {
		if pins, err := c.state.PinsOf(ctx, k); err != nil || len(pins) > 0 {
			return k, err
		}
	}

	limited, cancel := context.WithTimeout(ctx, keptTimeout)
	defer cancel()

	isMissing := false
	k, _, err := Follow(limited, unixfs.NewReader(1, func(ctx context.Context, k cid.Cid) ([]byte, error) {
		data, err := c.fetcher.Blocks().Get(ctx, cid.Undef, k)
		isMissing = err != nil
		return data, err
	}), at)
	if isMissing {
		return alias, ctx.Err()
	}
	return k, err
}

// Follow returns the CID to which an address leads, and the index of the first of its meanings that
// exists; see pinset.Address.Meanings. It reads the blocks on the path one after the other, with
// dag.Get, and no others. The error is KindNotFound if a name does not exist.
func Follow(ctx context.Context, dag ipld.DAGService, at pinset.Address) (k cid.Cid, reading int, err error) {
	if err := verifcid.ValidateCid(verifcid.DefaultAllowlist, at.Root); err != nil {
		return cid.Undef, 0, pinset.Invalid("path /ipfs/%s: %w", at, WrongPath(err.Error()))
	}

	lacking := ""
	for i, a := range at.Meanings() {
		k, name, err := followLiterally(ctx, dag, a)
		if err == nil && name == "" && at.Path != "" {
			err = CheckData(k)
		}
		if name == "" {
			return k, i, err
		}
		lacking = cmp.Or(lacking, name)
	}
	return cid.Undef, 0, pinset.NotFound("path /ipfs/%s: %w", at, WrongPath(fmt.Sprintf("%q does not exist", lacking))).WithCause(pinset.ErrNoSuchPath)
}

// WrongPath is the part of an error of Follow that says what is wrong, without the path.
type WrongPath string

func (w WrongPath) Error() string { return string(w) }

// CheckData returns an error of KindInvalid if no IPFS node can fetch a CID on a path.
func CheckData(k cid.Cid) error {
	if !pinset.NamesData(k) || verifcid.ValidateCid(verifcid.DefaultAllowlist, k) != nil {
		return pinset.Invalid("the path leads to %.100s, which names no data that can be fetched", k)
	}
	return nil
}

// followLiterally returns the CID at a path, or the first name that does not exist.
func followLiterally(ctx context.Context, dag ipld.DAGService, at pinset.Address) (k cid.Cid, lacking string, err error) {
	k = at.Root
	for names := strings.FieldsFunc(at.Path, func(r rune) bool { return r == '/' }); len(names) > 0; {
		nd, err := dag.Get(ctx, k)
		if err != nil {
			return cid.Undef, "", err
		}

		link, rest, err := nextLink(ctx, dag, nd, names)
		if errors.Is(err, os.ErrNotExist) {
			return cid.Undef, names[0], nil
		}
		if err != nil {
			return cid.Undef, "", err
		}
		k = link.Cid
		names = rest
	}
	return k, "", nil
}

// nextLink returns the link with which a path begins, and the rest of the path. In other codecs than
// dag-pb, the path of one link can have several names.
func nextLink(ctx context.Context, dag ipld.DAGService, nd ipld.Node, names []string) (*ipld.Link, []string, error) {
	if shard, err := hamt.NewHamtFromDag(dag, nd); err == nil {
		link, err := shard.Find(ctx, names[0])
		return link, names[1:], err
	}

	link, rest, err := nd.ResolveLink(names)
	if err != nil || link == nil {
		return nil, nil, os.ErrNotExist
	}
	return link, rest, nil
}

// BlockLinks yields the links in the block at a path, each named by its path inside the block. It
// does not read the blocks that they lead to.
func (c *Cluster) BlockLinks(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	path = c.dataPath(ctx, path)
	return func(yield func(pinset.Link, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		nd, err := unixfs.Resolve(ctx, c.fetcher.Reader(browse.Mark(ctx, browse.Files), rootOf(path)), path)
		if err != nil {
			yield(pinset.Link{}, err)
			return
		}

		dagblock.NamedLinks(nd.Cid(), nd.RawData())(yield)
	}
}

// OpenCAR returns the DAG at a path as a CAR file, which always has the same bytes. It reads as
// Open does. Of a direct pin, it contains only the block. It leaves out the blocks that are missing,
// and then ends with an error.
func (c *Cluster) OpenCAR(ctx context.Context, path string) (io.ReadCloser, error) {
	path = c.dataPath(ctx, path)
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
	return carfile.OpenPastHoles(ctx, dag, root.Cid(), mode), nil
}
