package unixfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	gopath "path"
	"slices"
	"strings"

	"github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/pinset"
)

var errStopped = errors.New("the caller has stopped the iteration")

// List yields the entries of the directory at a path. It yields nothing for a file.
// If the error for an entry's block wraps pinset.ErrMissing, List marks the entry as missing.
// If a block of the directory itself is missing, List yields the error after all other entries.
func List(ctx context.Context, dag ipld.DAGService, path string) iter.Seq2[pinset.Link, error] {
	return listWith(ctx, dag, path, readEntry)
}

// ListWithContent is like List, and also yields the content of small files.
func ListWithContent(ctx context.Context, dag ipld.DAGService, path string) iter.Seq2[pinset.Link, error] {
	return listWith(ctx, dag, path, readEntryWithContent)
}

type entryReader func(context.Context, ipld.NodeGetter, *ipld.Link) (pinset.Link, error)

func listWith(ctx context.Context, dag ipld.DAGService, path string, read entryReader) iter.Seq2[pinset.Link, error] {
	return func(yield func(pinset.Link, error) bool) {
		if err := list(ctx, dag, path, read, yield); err != nil && !errors.Is(err, errStopped) {
			yield(pinset.Link{}, err)
		}
	}
}

func list(ctx context.Context, dag ipld.DAGService, path string, read entryReader, yield func(pinset.Link, error) bool) error {
	nd, err := Resolve(ctx, dag, path)
	if err != nil {
		return err
	}

	_, err = uio.NewDirectoryFromNode(dag, nd)
	if errors.Is(err, uio.ErrNotADir) {
		return nil
	}
	if err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "list %s", path)
	}

	links, missing := EntriesOf(ctx, dag, nd)
	if missing != nil && !errors.Is(missing, pinset.ErrMissing) {
		return fmt.Errorf("list %s: %w", path, missing)
	}

	for part := range slices.Chunk(links, readAhead) {
		entries, err := readEntries(ctx, dag, part, read)
		if err != nil {
			return fmt.Errorf("list %s: %w", path, err)
		}
		for _, e := range entries {
			if !yield(e, nil) {
				return errStopped
			}
		}
	}

	if missing != nil {
		return fmt.Errorf("list %s: some names are unknown: %w", path, missing)
	}
	return ctx.Err()
}

// maxShardDepth is the maximum depth of a sharded directory, which uses hashes of 64 bits.
const maxShardDepth = 64

// EntriesOf returns the entries of a directory. If blocks of a sharded directory are missing, it
// returns the entries in the other blocks, and an error that wraps pinset.ErrMissing.
func EntriesOf(ctx context.Context, dag ipld.NodeGetter, dir ipld.Node) (links []*ipld.Link, missing error) {
	seen := cid.NewSet()
	for level, depth := []ipld.Node{dir}, 0; len(level) > 0; depth++ {
		var below []cid.Cid
		for _, nd := range level {
			fsn, err := unixfs.ExtractFSNode(nd)
			if err == nil && depth == 0 && fsn.Type() != unixfs.THAMTShard {
				return nd.Links(), nil
			}
			if err != nil || fsn.Type() != unixfs.THAMTShard || depth > maxShardDepth {
				return nil, pinset.Invalid("block %s is not a valid part of a directory", nd.Cid())
			}

			prefix := len(fmt.Sprintf("%X", fsn.Fanout()-1)) // each name begins with its position in the block
			for _, l := range nd.Links() {
				if len(l.Name) > prefix {
					links = append(links, &ipld.Link{Name: l.Name[prefix:], Size: l.Size, Cid: l.Cid})
				} else if seen.Visit(l.Cid) {
					below = append(below, l.Cid)
				}
			}
		}

		level = make([]ipld.Node, len(below))
		errs := make([]error, len(below))
		var g errgroup.Group
		g.SetLimit(readAhead)
		for i, k := range below {
			g.Go(func() error { level[i], errs[i] = dag.Get(ctx, k); return nil })
		}

		_ = g.Wait()
		for _, err := range errs {
			if err != nil && !errors.Is(err, pinset.ErrMissing) {
				return nil, err
			}
			missing = cmp.Or(missing, err)
		}
		level = slices.DeleteFunc(level, func(nd ipld.Node) bool { return nd == nil })
	}
	return links, missing
}

// Stat describes the file, directory or symbolic link at a path.
func Stat(ctx context.Context, dag ipld.DAGService, path string) (pinset.Link, error) {
	nd, err := Resolve(ctx, dag, path)
	if err != nil {
		return pinset.Link{}, err
	}
	return StatNode(nd, path)
}

// StatNode is like Stat, for the block at a path.
func StatNode(nd ipld.Node, path string) (pinset.Link, error) {
	out := pinset.Link{Name: gopath.Base(path), CID: nd.Cid(), Size: uint64(len(nd.RawData()))}
	if nd.Cid().Type() != cid.Raw && !Describe(&out, nd) {
		return out, pinset.Invalid("%s is neither a file nor a directory", path).WithHint("to save it as a CAR file: ipfs dag export %s", nd.Cid())
	}
	if size, err := nd.Size(); err == nil && out.Dir {
		out.Size = size
	}
	return out, nil
}

// Describe adds what the block of an entry says about it. It reports whether the block is a
// UnixFS node.
func Describe(l *pinset.Link, nd ipld.Node) bool {
	fsn, err := unixfs.ExtractFSNode(nd)
	if err != nil {
		return false
	}
	if l.Dir = fsn.IsDir(); !l.Dir {
		l.Size = fsn.FileSize()
	}
	if fsn.Type() == unixfs.TSymlink {
		l.Target = string(fsn.Data())
	}
	l.Mode, l.ModTime = fsn.Mode().Perm(), fsn.ModTime()
	return true
}

// readAhead is the number of directory entries that are fetched at the same time.
const readAhead = 64

// readEntry finds out whether an entry is a subdirectory, and what size it has.
func readEntry(ctx context.Context, dag ipld.NodeGetter, l *ipld.Link) (pinset.Link, error) {
	if l.Cid.Type() != cid.DagProtobuf {
		return pinset.Link{Name: l.Name, CID: l.Cid, Size: l.Size}, nil
	}
	out, _, err := readBlockOf(ctx, dag, l)
	return out, err
}

// readBlockOf describes an entry from its block. The node is nil if the block was not read.
func readBlockOf(ctx context.Context, dag ipld.NodeGetter, l *ipld.Link) (pinset.Link, ipld.Node, error) {
	out := pinset.Link{Name: l.Name, CID: l.Cid, Size: l.Size}
	nd, err := dag.Get(ctx, l.Cid)
	if out.Missing = errors.Is(err, pinset.ErrMissing); out.Missing {
		return out, nil, nil
	}
	if err != nil {
		return out, nil, fmt.Errorf("read entry %q: %w", l.Name, err)
	}
	Describe(&out, nd)
	return out, nd, nil
}

// maxListedContent is the size of the largest file whose content ListWithContent yields.
const maxListedContent = 32 << 10

func readEntryWithContent(ctx context.Context, dag ipld.NodeGetter, l *ipld.Link) (pinset.Link, error) {
	isSmallRaw := l.Cid.Type() == cid.Raw && l.Size <= maxListedContent
	if l.Cid.Type() != cid.DagProtobuf && !isSmallRaw {
		return readEntry(ctx, dag, l)
	}
	out, nd, err := readBlockOf(ctx, dag, l)
	if nd == nil {
		return out, err
	}
	if data, isWhole := wholeFile(nd); isWhole && len(data) <= maxListedContent {
		out.Content, out.Size = append([]byte{}, data...), uint64(len(data))
	}
	return out, nil
}

// wholeFile returns the content of a file that has only one block.
func wholeFile(nd ipld.Node) (data []byte, ok bool) {
	if nd.Cid().Type() == cid.Raw {
		return nd.RawData(), true
	}
	fsn, err := unixfs.ExtractFSNode(nd)
	if err != nil || len(nd.Links()) > 0 {
		return nil, false
	}
	return fsn.Data(), fsn.Type() == unixfs.TFile || fsn.Type() == unixfs.TRaw
}

// Resolve returns the file or directory at a path, which can begin with a CID.
func Resolve(ctx context.Context, dag ipld.DAGService, text string) (ipld.Node, error) {
	if !strings.HasPrefix(text, "/") {
		text = "/ipfs/" + text
	}
	p, err := path.NewPath(text)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "path %s", text)
	}

	ip, err := path.NewImmutablePath(p)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "path %s", text)
	}
	if err := verifcid.ValidateCid(verifcid.DefaultAllowlist, ip.RootCid()); err != nil {
		return nil, pinset.Invalid("path %s: %w", text, err)
	}

	nd, err := dag.Get(ctx, ip.RootCid())
	for names := ip.Segments()[2:]; err == nil && len(names) > 0; {
		nd, names, err = resolveNext(ctx, dag, nd, names)
	}

	if err != nil {
		return nil, fmt.Errorf("resolve %s: %w", text, err)
	}
	return nd, nil
}

// resolveNext follows a path to the next linked node. It returns this node and the rest
// of the path.
func resolveNext(ctx context.Context, dag ipld.DAGService, nd ipld.Node, names []string) (ipld.Node, []string, error) {
	dir, err := uio.NewDirectoryFromNode(dag, nd)
	if err == nil {
		next, err := dir.Find(ctx, names[0])
		if errors.Is(err, os.ErrNotExist) {
			err = pinset.NotFound("no link named %q under %s", names[0], nd.Cid())
		}
		return next, names[1:], err
	}

	link, rest, err := nd.ResolveLink(names)
	if err != nil || link == nil {
		return nil, nil, pinset.NotFound("no link named %q under %s", names[0], nd.Cid())
	}

	next, err := dag.Get(ctx, link.Cid)
	return next, rest, err
}
