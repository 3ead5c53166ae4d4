package unixfs

import (
	"context"

	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/pinset"
)

// Tree is a file or directory, and the place from which its blocks can be read.
type Tree struct {
	DAG  ipld.NodeGetter
	Root cid.Cid
}

// Diff counts the files in which two trees differ. It reads nothing below entries with equal CIDs,
// and only the first block of a file. Everything that is not a directory counts as a file.
func Diff(ctx context.Context, before, after Tree) (pinset.FileChanges, error) {
	d := differ{before.DAG, after.DAG, map[pair]pinset.FileChanges{}}
	return d.sum(ctx, []pair{{before.Root, after.Root}}, 0)
}

// pair contains the CIDs at one path in both trees. A CID is undefined if the path does not exist.
type pair struct{ before, after cid.Cid }

func (p pair) isEqual() bool {
	return p.before.Defined() && p.after.Defined() && pinset.V1(p.before).Equals(pinset.V1(p.after))
}

type differ struct {
	before, after ipld.NodeGetter
	known         map[pair]pinset.FileChanges // results for directories, which can occur many times
}

// maxDiffDepth is the maximum number of nested directories that Diff follows.
const maxDiffDepth = 2048

// sum adds up the changes at and below several paths.
func (d *differ) sum(ctx context.Context, pairs []pair, depth int) (total pinset.FileChanges, err error) {
	if depth > maxDiffDepth {
		return total, pinset.Invalid("more than %d directories are nested", maxDiffDepth)
	}
	for len(pairs) > 0 {
		part := pairs[:min(len(pairs), readAhead)]
		pairs = pairs[len(part):]
		dirs, err := d.read(ctx, part)
		if err != nil {
			return total, err
		}
		for i, p := range part {
			c, known := d.known[p]
			if !known && !p.isEqual() {
				if c, err = d.compare(ctx, p, dirs[i][0], dirs[i][1], depth); err != nil {
					return total, err
				}
			}
			total.Added, total.Changed, total.Removed = total.Added+c.Added, total.Changed+c.Changed, total.Removed+c.Removed
		}
	}
	return total, ctx.Err()
}

// directory maps the names of entries to their CIDs. It is nil for a file.
type directory map[string]cid.Cid

// read reads both sides of the pairs that differ, all at the same time.
func (d *differ) read(ctx context.Context, pairs []pair) ([][2]directory, error) {
	dirs := make([][2]directory, len(pairs))
	g, ctx := errgroup.WithContext(ctx)
	for i, p := range pairs {
		if _, known := d.known[p]; known || p.isEqual() {
			continue
		}
		for side, t := range []Tree{{d.before, p.before}, {d.after, p.after}} {
			g.Go(func() (err error) {
				dirs[i][side], err = readDirectory(ctx, t)
				return err
			})
		}
	}
	return dirs, g.Wait()
}

func (d *differ) compare(ctx context.Context, p pair, before, after directory, depth int) (c pinset.FileChanges, err error) {
	wasFile, isFile := p.before.Defined() && before == nil, p.after.Defined() && after == nil
	var below []pair
	for name, k := range before {
		below = append(below, pair{k, after[name]})
	}
	for name, k := range after {
		if !before[name].Defined() {
			below = append(below, pair{after: k})
		}
	}
	c, err = d.sum(ctx, below, depth+1)
	switch {
	case wasFile && isFile:
		c.Changed++
	case wasFile:
		c.Removed++
	case isFile:
		c.Added++
	}
	if len(below) > 0 {
		d.known[p] = c
	}
	return c, err
}

func readDirectory(ctx context.Context, t Tree) (directory, error) {
	if !t.Root.Defined() || t.Root.Type() != cid.DagProtobuf {
		return nil, nil
	}
	nd, err := t.DAG.Get(ctx, t.Root)
	if err != nil {
		return nil, err
	}
	if fsn, err := unixfs.ExtractFSNode(nd); err != nil || !fsn.IsDir() {
		return nil, nil
	}
	links, err := linksOf(ctx, t.DAG, nd)
	dir := make(directory, len(links))
	for _, l := range links {
		dir[l.Name] = l.Cid
	}
	return dir, err
}
