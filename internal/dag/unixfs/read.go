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
	"strconv"
	"strings"
	"sync"

	"github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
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

	for size := readAhead; len(links) > 0; size = min(2*size, 8*readAhead) { // the first entries come soon
		part := links[:min(size, len(links))]
		links = links[len(part):]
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

// maxShardLinks is the largest fanout of a sharded directory that IPFS allows.
const maxShardLinks = 1024

// EntriesOf returns the entries of a directory. If blocks of a sharded directory are missing, it
// returns the entries in the other blocks, and an error that wraps pinset.ErrMissing. It refuses a
// directory with more than about a million entries.
func EntriesOf(ctx context.Context, dag ipld.NodeGetter, dir ipld.Node) (links []*ipld.Link, missing error) {
	if fsn, err := unixfs.ExtractFSNode(dir); err == nil && fsn.Type() != unixfs.THAMTShard {
		return dir.Links(), nil
	}
	s := &shards{seen: cid.NewSet()}
	if err := s.add(dir); err != nil {
		return nil, err
	}

	for depth := 1; len(s.below) > 0; depth++ {
		if depth > maxShardDepth {
			return nil, errNoShard(s.below[0])
		}
		level := s.below
		s.below = nil
		for part := range slices.Chunk(level, readAhead) {
			if err := s.read(ctx, dag, part); err != nil {
				return nil, err
			}
		}
	}
	return s.entries, s.missing
}

// shards collects the entries in the blocks of a sharded directory.
type shards struct {
	entries []*ipld.Link
	below   []cid.Cid // the blocks of the next level
	seen    *cid.Set
	held    dagblock.Held
	missing error
}

// read adds some blocks. It reads them at the same time.
func (s *shards) read(ctx context.Context, dag ipld.NodeGetter, ks []cid.Cid) error {
	nodes := make([]ipld.Node, len(ks))
	errs := make([]error, len(ks))
	var reads sync.WaitGroup
	for i, k := range ks {
		reads.Go(func() {
			nodes[i], errs[i] = dag.Get(ctx, k)
			if errs[i] == nil && len(nodes[i].Links()) > maxShardLinks {
				nodes[i] = nil
				errs[i] = errNoShard(k)
			}
		})
	}
	reads.Wait()

	for i, err := range errs {
		if err == nil {
			err = s.add(nodes[i])
		}
		if err != nil && !errors.Is(err, pinset.ErrMissing) {
			return err
		}
		s.missing = cmp.Or(s.missing, err)
	}
	return nil
}

func (s *shards) add(nd ipld.Node) error {
	fsn, err := unixfs.ExtractFSNode(nd)
	if err != nil || fsn.Type() != unixfs.THAMTShard {
		return errNoShard(nd.Cid())
	}
	links := nd.Links()
	if s.held, err = s.held.AddLinks(links); err != nil {
		return err
	}

	prefix := shardPrefix(fsn)
	for _, l := range links {
		if len(l.Name) > prefix {
			s.entries = append(s.entries, &ipld.Link{Name: l.Name[prefix:], Size: l.Size, Cid: l.Cid})
		} else if s.seen.Visit(l.Cid) {
			s.below = append(s.below, l.Cid)
		}
	}
	return nil
}

// ForEachEntry calls f for the entries of a directory, in their stored order, until the first error.
// Unlike boxo v0.43.0, it forgets the blocks that it has left, so the directory can have any size.
func ForEachEntry(ctx context.Context, dag ipld.NodeGetter, dir ipld.Node, f func(*ipld.Link) error) error {
	return forEachEntry(ctx, dag, dir, 0, f)
}

func forEachEntry(ctx context.Context, dag ipld.NodeGetter, nd ipld.Node, depth int, f func(*ipld.Link) error) error {
	fsn, err := unixfs.ExtractFSNode(nd)
	links := nd.Links()
	isShard := err == nil && fsn.Type() == unixfs.THAMTShard
	if depth > 0 && (!isShard || len(links) > maxShardLinks) || depth > maxShardDepth {
		return errNoShard(nd.Cid())
	}

	for _, l := range links {
		switch {
		case !isShard:
			err = f(l)
		case len(l.Name) > shardPrefix(fsn):
			err = f(&ipld.Link{Name: l.Name[shardPrefix(fsn):], Size: l.Size, Cid: l.Cid})
		default:
			var below ipld.Node
			if below, err = dag.Get(ctx, l.Cid); err == nil {
				err = forEachEntry(ctx, dag, below, depth+1, f)
			}
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// shardPrefix returns the length of the position with which each name in a shard begins.
func shardPrefix(shard *unixfs.FSNode) int { return len(strconv.FormatUint(shard.Fanout()-1, 16)) }

func errNoShard(k cid.Cid) error {
	return pinset.Invalid("block %s is not a valid part of a directory", k)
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
		return out, pinset.Invalid("%s is neither a file nor a directory", path).WithCause(pinset.ErrOtherData).
			WithHint("to save it as a CAR file: ipfs dag export %s", nd.Cid())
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
	l.Mode = fsn.Mode().Perm()
	l.ModTime = fsn.ModTime()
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

// MaxListedContent is the size of the largest file whose content ListWithContent yields.
const MaxListedContent = 32 << 10

func readEntryWithContent(ctx context.Context, dag ipld.NodeGetter, l *ipld.Link) (pinset.Link, error) {
	isSmallRaw := l.Cid.Type() == cid.Raw && l.Size <= MaxListedContent
	if l.Cid.Type() != cid.DagProtobuf && !isSmallRaw {
		return readEntry(ctx, dag, l)
	}
	out, nd, err := readBlockOf(ctx, dag, l)
	if nd == nil {
		return out, err
	}
	if data, isWhole := wholeFile(nd); isWhole && len(data) <= MaxListedContent {
		out.Content = append([]byte{}, data...)
		out.Size = uint64(len(data))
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
			err = pinset.NotFound("no link named %q under %s", names[0], nd.Cid()).WithCause(pinset.ErrNoSuchPath)
		}
		return next, names[1:], err
	}

	link, rest, err := nd.ResolveLink(names)
	if err != nil || link == nil {
		return nil, nil, pinset.NotFound("no link named %q under %s", names[0], nd.Cid()).WithCause(pinset.ErrNoSuchPath)
	}

	next, err := dag.Get(ctx, link.Cid)
	return next, rest, err
}
