package unixfs

import (
	"context"
	"math/big"
	"slices"
	"strings"
	"sync"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// Tree is a file or directory, and the place from which its blocks can be read.
type Tree struct {
	DAG  ipld.NodeGetter
	Root cid.Cid
	Size uint64 // in bytes, or 0; a Walk does not read a raw root, and reports this size for it
}

// Entry is what one or more trees have at a path. Its name is that path, which is "" for a root.
type Entry struct {
	pinset.Link
	Content string // see ContentOf
	Err     error  // why the entry, or some names in it, could not be read

	trees big.Int // has a bit for each tree
}

// In reports whether the tree with an index has the entry.
func (e *Entry) In(tree int) bool { return e.trees.Bit(tree) == 1 }

// Walk goes through several trees side by side, such as the versions of an item. It reads only the
// first block of a file, and only once for all trees that have the file at a path.
//
// Both functions get the different entries at one path. They are never called at the same time.
type Walk struct {
	Trees []Tree

	// Want reports whether the walk should read the entries, visit them, and enter those that are
	// directories. The entries have only their name, their CID and the size of their DAG so far.
	Want func(entries []*Entry) bool

	// Visit is called for a directory before its contents. Its error ends the walk.
	Visit func(entries []*Entry) error

	list    func(context.Context, ipld.NodeGetter, ipld.Node) ([]*ipld.Link, error) // replaces EntriesOf and the order by name; can be nil
	folders folderBlocks
}

// MaxDepth is the number of nested directories that a Walk enters.
const MaxDepth = 2048

// Run walks the trees. It goes on after an entry that it cannot read, unless Visit returns an error.
func (w *Walk) Run(ctx context.Context) error {
	var roots folderUnion
	for i, t := range w.Trees {
		e, _ := roots.entry("", &ipld.Link{Cid: t.Root, Size: t.Size})
		e.trees.SetBit(&e.trees, i, 1)
	}
	return w.walk(ctx, roots.paths, 0, 0)
}

// walk visits the paths in one directory, and what is below them.
func (w *Walk) walk(ctx context.Context, paths [][]*Entry, depth int, held dagblock.Held) error {
	paths = slices.DeleteFunc(paths, func(entries []*Entry) bool { return !w.Want(entries) })
	if w.list == nil {
		slices.SortFunc(paths, func(a, b []*Entry) int { return strings.Compare(a[0].Name, b[0].Name) })
	}
	for part := range slices.Chunk(paths, readAhead) {
		w.read(ctx, slices.Concat(part...))
		for _, entries := range part {
			below := folderUnion{held: held}
			for _, e := range entries {
				if e.Dir {
					e.Err = w.open(ctx, e, depth, &below)
				}
			}

			if err := ctx.Err(); err != nil {
				return err
			}
			if err := w.Visit(entries); err != nil {
				return err
			}
			if err := w.walk(ctx, below.paths, depth+1, below.held); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// dagOf returns the place from which an entry is read: the last tree that has it.
func (w *Walk) dagOf(e *Entry) ipld.NodeGetter {
	return folderGetter{w.Trees[e.trees.BitLen()-1].DAG, &w.folders}
}

// read describes entries from their first blocks, several at the same time.
func (w *Walk) read(ctx context.Context, entries []*Entry) {
	var g errgroup.Group
	g.SetLimit(2 * readAhead) // so that two trees take no longer than one
	for _, e := range entries {
		if e.CID.Type() != cid.DagProtobuf {
			e.Content = string(e.CID.Hash())
			continue
		}
		g.Go(func() error {
			nd, err := w.dagOf(e).Get(ctx, e.CID)
			if err != nil {
				e.Err = err
				e.Missing = true
				return nil
			}
			Describe(&e.Link, nd)
			e.Content = ContentOf(nd)
			if e.Dir && e.Name == "" { // no link has the size of a root
				e.Size, _ = nd.Size() // the block was decoded, so this cannot fail
			}
			return nil
		})
	}
	_ = g.Wait() // no call returns an error
}

// open adds the entries of a directory to a union. After an error, it can have added some.
func (w *Walk) open(ctx context.Context, dir *Entry, depth int, to *folderUnion) error {
	if depth >= MaxDepth {
		return pinset.Invalid("more than %d directories are nested", MaxDepth)
	}
	dag := w.dagOf(dir)
	nd, err := dag.Get(ctx, dir.CID)
	if err != nil {
		return err
	}

	prefix := ""
	if depth > 0 {
		prefix = dir.Name + "/"
	}
	list := w.list
	if list == nil {
		list = EntriesOf
	}
	links, missing := list(ctx, dag, nd)
	for _, l := range links {
		e, isNew := to.entry(prefix, l)
		e.trees.Or(&e.trees, &dir.trees)
		if !isNew {
			continue
		}
		if to.held, err = to.held.Add(1, len(e.Name)+e.CID.ByteLen()); err != nil {
			return err
		}
	}
	return missing
}

// folderUnion collects the entries of the directories that several trees have at one path.
type folderUnion struct {
	paths [][]*Entry     // the different entries of each name
	index map[string]int // of each name in paths
	known map[namedCID]*Entry
	held  dagblock.Held
}

type namedCID struct {
	name string
	cid  cid.Cid
}

// entry returns the entry for a link, and adds it if it is new.
func (u *folderUnion) entry(prefix string, l *ipld.Link) (e *Entry, isNew bool) {
	if e := u.known[namedCID{l.Name, l.Cid}]; e != nil {
		return e, false
	}
	if u.known == nil {
		u.known = map[namedCID]*Entry{}
		u.index = map[string]int{}
	}

	e = &Entry{Link: pinset.Link{Name: prefix + l.Name, CID: l.Cid, Size: l.Size}}
	u.known[namedCID{l.Name, l.Cid}] = e
	if i, ok := u.index[l.Name]; ok {
		u.paths[i] = append(u.paths[i], e)
	} else {
		u.index[l.Name] = len(u.paths)
		u.paths = append(u.paths, []*Entry{e})
	}
	return e, true
}

// folderBlocks remembers the blocks of directories during a walk. The versions of a large directory
// share most of their blocks, and a directory that was moved has the same blocks at two paths.
type folderBlocks struct {
	mu    sync.Mutex
	nodes map[cid.Cid]ipld.Node
	size  int // estimate in bytes
}

// maxFolderBlocks is the size in bytes at which folderBlocks forgets everything.
const maxFolderBlocks = 48 << 20

// folderGetter reads through a folderBlocks.
type folderGetter struct {
	ipld.NodeGetter
	kept *folderBlocks
}

func (g folderGetter) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	g.kept.mu.Lock()
	nd := g.kept.nodes[k]
	g.kept.mu.Unlock()
	if nd != nil {
		return nd, nil
	}

	nd, err := g.NodeGetter.Get(ctx, k)
	if err != nil || !isDir(nd) {
		return nd, err
	}
	size := 2*len(nd.RawData()) + 128*(len(nd.Links())+2)

	g.kept.mu.Lock()
	defer g.kept.mu.Unlock()
	if g.kept.nodes == nil || g.kept.size+size > maxFolderBlocks {
		g.kept.nodes = map[cid.Cid]ipld.Node{}
		g.kept.size = 0
	}
	g.kept.nodes[k] = nd
	g.kept.size += size
	return nd, nil
}
