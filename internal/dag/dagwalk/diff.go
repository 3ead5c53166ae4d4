package dagwalk

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Tree is a file or directory, and the place from which its blocks can be read.
type Tree struct {
	DAG  ipld.NodeGetter
	Root cid.Cid
}

// File is an entry that is not a directory. Its name is its path in the tree.
type File struct {
	pinset.Link
	Content string // see unixfs.ContentOf
}

// Difference lists the files in which two trees differ, sorted by path. A file of which only the
// time or the mode has changed is in no list.
type Difference struct {
	Added, Changed []File // as they are afterwards
	Removed        []File // as they were before
	RemovedFolders int    // number of directories that are gone, also empty ones
}

// Diff counts the files in which two trees differ. It reads as Compare does.
func Diff(ctx context.Context, before, after Tree) (pinset.FileChanges, error) {
	d, err := Compare(ctx, before, after)
	if err != nil {
		return pinset.FileChanges{}, err
	}

	added := Contents{}
	changed := Contents{}
	added.Add(d.Added)
	changed.Add(d.Changed)
	c := pinset.FileChanges{Added: uint64(len(d.Added)), Changed: uint64(len(d.Changed))}
	for _, f := range d.Removed {
		switch {
		case added.Take(f):
			c.Added--
			c.Moved++
		case changed.Take(f):
			c.Moved++
		default:
			c.Removed++
		}
	}
	return c, nil
}

// Contents counts files by their content, to tell moved files from removed ones.
type Contents map[string]int

// Add counts files.
func (c Contents) Add(files []File) {
	for _, f := range files {
		c[f.Content]++
	}
}

// Take reports whether a file with the same content is left, and no longer counts that one.
func (c Contents) Take(f File) bool {
	if c[f.Content] == 0 {
		return false
	}
	c[f.Content]--
	return true
}

// Compare lists the files in which two trees differ. It reads nothing below entries with equal CIDs,
// and only the first block of a file. Everything that is not a directory counts as a file.
func Compare(ctx context.Context, before, after Tree) (Difference, error) {
	d := differ{before: before.DAG, after: after.DAG}
	if err := d.compare(ctx, []pair{{before: &ipld.Link{Cid: before.Root}, after: &ipld.Link{Cid: after.Root}}}, 0, 0); err != nil {
		return Difference{}, err
	}
	for _, files := range [][]File{d.Added, d.Changed, d.Removed} {
		slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	}
	return d.Difference, nil
}

// pair contains the entries at one path in both trees. An entry is nil if the path does not exist.
type pair struct {
	folder, name  string // folder is empty, or ends with a slash
	before, after *ipld.Link
}

func (p pair) isEqual() bool {
	return p.before != nil && p.after != nil && pinset.V1(p.before.Cid).Equals(pinset.V1(p.after.Cid))
}

type differ struct {
	Difference
	before, after ipld.NodeGetter
	memory        int // estimate in bytes
}

// Limits of Compare. A few blocks can describe a tree with any number of files.
const (
	maxDiffDepth  = 2048      // number of nested directories
	maxDiffMemory = 256 << 20 // bytes
	pairMemory    = 300       // bytes for one path, without its text
)

// readAhead is the number of paths that are read at the same time.
const readAhead = 64

// compare finds the differences at and below several paths.
func (d *differ) compare(ctx context.Context, pairs []pair, depth int, above dagblock.Held) error {
	if depth > maxDiffDepth {
		return pinset.Invalid("more than %d directories are nested", maxDiffDepth)
	}
	pairs = slices.DeleteFunc(pairs, pair.isEqual)
	for _, p := range pairs {
		d.memory += pairMemory + 2*(len(p.folder)+len(p.name))
	}

	if d.memory > maxDiffMemory {
		return pinset.Invalid("too many files differ")
	}
	for part := range slices.Chunk(pairs, readAhead) {
		sides, held, err := d.read(ctx, part, above)
		if err != nil {
			return err
		}
		for i, p := range part {
			before, after := sides[i][0], sides[i][1]
			d.note(before.file, after.file)
			if before.entries != nil && after.entries == nil {
				d.RemovedFolders++
			}
			if err := d.compare(ctx, pairsBelow(p.folder+p.name, before.entries, after.entries), depth+1, held); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func (d *differ) note(before, after *File) {
	switch {
	case before == nil && after == nil:
	case before == nil:
		d.Added = append(d.Added, *after)
	case after == nil:
		d.Removed = append(d.Removed, *before)
	case before.Content != after.Content:
		d.Changed = append(d.Changed, *after)
	}
}

func pairsBelow(path string, before, after map[string]*ipld.Link) (below []pair) {
	if path != "" {
		path += "/"
	}
	for name, l := range before {
		below = append(below, pair{path, name, l, after[name]})
	}
	for name, l := range after {
		if before[name] == nil {
			below = append(below, pair{folder: path, name: name, after: l})
		}
	}
	return below
}

// side is what one tree has at a path: a file, a directory, or nothing.
type side struct {
	file    *File
	entries map[string]*ipld.Link
	held    dagblock.Held // size of the entries
}

// read reads both sides of the pairs, all at the same time. It adds their entries to held.
func (d *differ) read(ctx context.Context, pairs []pair, held dagblock.Held) ([][2]side, dagblock.Held, error) {
	var mu sync.Mutex // guards held
	g, ctx := errgroup.WithContext(ctx)
	start := func(to *side, dag ipld.NodeGetter, path string, l *ipld.Link) {
		g.Go(func() error {
			s, err := readSide(ctx, dag, path, l)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			if held, err = held.Add(0, int(s.held)); err == nil {
				*to = s
			}
			return err
		})
	}

	sides := make([][2]side, len(pairs))
	for i, p := range pairs {
		path := p.folder + p.name
		start(&sides[i][0], d.before, path, p.before)
		start(&sides[i][1], d.after, path, p.after)
	}
	err := g.Wait()
	return sides, held, err
}

func readSide(ctx context.Context, dag ipld.NodeGetter, path string, l *ipld.Link) (side, error) {
	if l == nil {
		return side{}, nil
	}
	f := &File{pinset.Link{Name: path, CID: l.Cid, Size: l.Size}, string(l.Cid.Hash())}
	if l.Cid.Type() != cid.DagProtobuf {
		return side{file: f}, nil
	}

	nd, err := dag.Get(ctx, l.Cid)
	if err != nil {
		return side{}, err
	}

	unixfs.Describe(&f.Link, nd)
	if !f.Dir {
		f.Content = unixfs.ContentOf(nd)
		return side{file: f}, nil
	}

	links, err := unixfs.EntriesOf(ctx, dag, nd)
	entries := make(map[string]*ipld.Link, len(links))
	for _, l := range links {
		entries[l.Name] = l
	}
	held, _ := dagblock.Held(0).AddLinks(links) // EntriesOf has checked that
	return side{entries: entries, held: held}, err
}

// StatContent is like unixfs.Stat, and also returns the hash of the content.
func StatContent(ctx context.Context, dag ipld.DAGService, path string) (File, error) {
	nd, err := unixfs.Resolve(ctx, dag, path)
	if err != nil {
		return File{}, err
	}
	l, err := unixfs.StatNode(nd, path)
	return File{l, unixfs.ContentOf(nd)}, err
}
