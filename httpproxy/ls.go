package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

// This file contains the commands ls and refs, unless Kubo answers them.

func (c *call) ls() error {
	stream := c.flag("stream", false)
	out := c.newStream()
	complete := kuborpc.List{}
	for _, arg := range c.args {
		object := kuborpc.Directory{Hash: arg, Links: []kuborpc.Entry{}}
		for e, err := range c.entries(arg) {
			if err == nil && stream {
				err = out.send(kuborpc.List{Objects: []kuborpc.Directory{{Hash: arg, Links: []kuborpc.Entry{e}}}})
			} else if err == nil {
				object.Links = append(object.Links, e)
			}
			if err != nil {
				return out.end(plain(err))
			}
		}

		slices.SortStableFunc(object.Links, func(a, b kuborpc.Entry) int { return strings.Compare(a.Name, b.Name) })
		complete.Objects = append(complete.Objects, object)
	}

	if stream {
		return out.end(c.ctx.Err())
	}
	return c.writeJSON(complete)
}

// readAhead is the number of directory entries that ls fetches at the same time.
const readAhead = 64

// entries yields the entries of a directory, or the links in any other block.
func (c *call) entries(arg string) iter.Seq2[kuborpc.Entry, error] {
	return func(yield func(kuborpc.Entry, error) bool) {
		nd, dag, err := c.node(arg)
		var links []*ipld.Link
		if err == nil {
			links, err = linksOf(c.ctx, dag, nd)
		}
		if err != nil {
			yield(kuborpc.Entry{}, err)
			return
		}

		for part := range slices.Chunk(links, readAhead) {
			entries := make([]kuborpc.Entry, len(part))
			g, ctx := errgroup.WithContext(c.ctx)
			for i, l := range part {
				g.Go(func() (err error) {
					entries[i], err = c.entry(ctx, dag, l)
					return err
				})
			}

			err := g.Wait()
			for _, e := range entries {
				if !yield(e, err) || err != nil {
					return
				}
			}
		}
	}
}

func linksOf(ctx context.Context, dag ipld.DAGService, nd ipld.Node) ([]*ipld.Link, error) {
	dir, err := uio.NewDirectoryFromNode(dag, nd)
	if errors.Is(err, uio.ErrNotADir) {
		return nd.Links(), nil
	}
	if err != nil {
		return nil, err
	}

	var links []*ipld.Link
	var held dagblock.Held
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// A few blocks of a sharded directory can stand for any number of entries, so held limits their memory.
	for found := range dir.EnumLinksAsync(ctx) {
		if found.Err != nil {
			return nil, found.Err
		}
		if held, err = held.AddLinks([]*ipld.Link{found.Link}); err != nil {
			return nil, err
		}
		links = append(links, found.Link)
	}
	return links, ctx.Err()
}

// entry describes a link. It fetches the linked block only if the client wants to know the
// type or the size.
func (c *call) entry(ctx context.Context, dag ipld.NodeGetter, l *ipld.Link) (kuborpc.Entry, error) {
	e := kuborpc.Entry{Name: l.Name, Hash: c.enc.encode(l.Cid), ModTime: time.Time{}.Format(time.RFC3339)}
	if l.Cid.Type() == cid.Raw {
		e.Type = kuborpc.TypeFile
		e.Size = l.Size
	}
	if l.Cid.Type() != cid.DagProtobuf || !c.flag("resolve-type", true) && !c.flag("size", true) {
		return e, nil
	}

	nd, err := dag.Get(ctx, l.Cid)
	if err != nil {
		return e, err
	}

	u, err := unixfs.ExtractFSNode(nd)
	if err != nil {
		return e, nil // the entry is not a UnixFS file or directory
	}

	e.Type = kuborpc.TypeFile
	e.Size = u.FileSize()
	e.Mode = uint32(u.Mode())
	e.ModTime = u.ModTime().Format(time.RFC3339Nano)
	if u.IsDir() {
		e.Type = kuborpc.TypeDirectory
	} else if u.Type() == unixfs.TSymlink {
		e.Type = kuborpc.TypeSymlink
		e.Target = string(u.Data())
	}
	return e, nil
}

type refMessage struct{ Ref, Err string }

// refWalk sends the links of DAGs to the client.
type refWalk struct {
	c        *call
	out      *stream
	format   string
	maxDepth int             // negative for no limit
	depths   map[cid.Cid]int // lowest depth at which each block was seen; nil without --unique
}

func (c *call) refs() error {
	w := refWalk{c: c, out: c.newStream(), format: cmp.Or(c.options["format"], "<dst>"), maxDepth: 1}
	if c.flag("edges", false) {
		if w.format != "<dst>" {
			return errorf("using format argument with edges is not allowed")
		}
		w.format = "<src> -> <dst>"
	}
	if c.flag("recursive", false) {
		w.maxDepth = int(c.number("max-depth", -1))
	}
	if c.flag("unique", false) {
		w.depths = map[cid.Cid]int{}
	}

	var roots []cid.Cid
	for _, arg := range c.args {
		root, err := c.resolve(arg)
		if err != nil {
			return err
		}
		roots = append(roots, root)
	}

	for _, root := range roots {
		if err := w.walk(root); err != nil {
			return w.out.end(cmp.Or(c.ctx.Err(), w.out.send(refMessage{Err: plain(err).Error()})))
		}
	}
	return w.out.end(nil)
}

// walk sends the links below a root, depth first. It is not recursive, because a DAG can be
// deeper than the stack. As in Kubo, each linked block is fetched before its link is sent.
func (w *refWalk) walk(root cid.Cid) error {
	type level struct {
		parent cid.Cid
		links  []pinset.Link // links that were not sent yet
		held   dagblock.Held
	}
	links, err := w.c.links(root)
	if err != nil || w.maxDepth == 0 {
		return err
	}

	for path := []level{{root, links, 0}}; len(path) > 0; {
		at := &path[len(path)-1]
		if len(at.links) == 0 {
			path = path[:len(path)-1]
			continue
		}

		l := at.links[0]
		at.links = at.links[1:]
		send, descend := w.visit(l.CID, len(path))
		if !send && !descend {
			continue
		}
		if links, err = w.c.links(l.CID); err == nil && send {
			err = w.out.send(refMessage{Ref: strings.NewReplacer("<src>", w.c.enc.encode(at.parent), "<dst>", w.c.enc.encode(l.CID), "<linkname>", l.Name).Replace(w.format)})
		}
		if err != nil {
			return err
		}
		if !descend {
			continue
		}

		held, err := at.held.AddList(links)
		if err != nil {
			return err
		}
		path = append(path, level{l.CID, links, held})
	}
	return nil
}

// visit reports whether to send a link to a block at the given depth, and whether to follow
// the links in this block.
func (w *refWalk) visit(k cid.Cid, depth int) (send, descend bool) {
	before, seen := w.depths[k]
	if seen && (w.maxDepth < 0 || before <= depth) {
		return false, false
	}
	if w.depths != nil {
		w.depths[k] = depth
	}
	return !seen, depth != w.maxDepth
}

// links returns the links in a block.
func (c *call) links(k cid.Cid) ([]pinset.Link, error) {
	if c.s.deps.Embedded != nil && c.remote == nil {
		if links, _, err := c.s.deps.Node.LocalLinks(c.ctx, k); err == nil { // this does not read a leaf
			return links, nil
		}
	}

	data, err := c.source().Block(c.ctx, k)
	if err != nil {
		return nil, err
	}
	return dagwalk.Links(k, data)
}

func (c *call) refsLocal() error {
	out := c.newStream()
	for k, err := range c.s.deps.Embedded.LocalBlocks(c.ctx) {
		if err == nil {
			err = out.send(refMessage{Ref: c.enc.encode(k)})
		}
		if err != nil {
			return out.end(err)
		}
	}
	return out.end(c.ctx.Err())
}
