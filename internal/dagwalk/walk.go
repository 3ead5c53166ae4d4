// Package dagwalk walks DAGs and compares them. The caller says where the blocks come from.
package dagwalk

import (
	"cmp"
	"context"
	"math"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Links returns the links in a block, in the order in which the block contains them.
func Links(c cid.Cid, data []byte) ([]pinset.Link, error) {
	if c.Type() == cid.Raw {
		return nil, nil
	}
	nd, err := unixfs.DecodeNode(c, data)
	if err != nil {
		return nil, pinset.Invalid("block %s: cannot read its links: %w", c, err)
	}
	var out []pinset.Link
	for _, l := range nd.Links() {
		out = append(out, pinset.Link{Name: l.Name, CID: l.Cid, Size: l.Size})
	}
	return out, nil
}

// DeclaredSize returns the size of a DAG according to its root block, or 0 if the links in
// this block do not contain sizes. Blocks that occur twice in the DAG count twice.
func DeclaredSize(root uint64, links []pinset.Link) uint64 {
	sum := root
	for _, l := range links {
		if l.Size == 0 || sum > math.MaxUint64-l.Size {
			return 0 // the root is not a UnixFS node, or the sizes that it contains are wrong
		}
		sum += l.Size
	}
	return sum
}

// maxTodo is the maximum number of links that wait in Walk. Only a DAG that was built to do
// harm needs more.
const maxTodo = 4 << 20

// Walk visits the blocks of a DAG, several at the same time, in no particular order. The
// function visit returns the links in a block. Walk follows a link only if isNew returns
// true. It never calls isNew concurrently.
func Walk(ctx context.Context, root cid.Cid, parallel int, isNew func(cid.Cid) bool, visit func(context.Context, pinset.Link) ([]pinset.Link, error)) error {
	return WalkBeside(ctx, root, nil, parallel, isNew, visit)
}

// WalkBeside is like Walk, but leaves out blocks that a base has. It always visits the root.
func WalkBeside(ctx context.Context, root cid.Cid, base *Base, parallel int, isNew func(cid.Cid) bool, visit func(context.Context, pinset.Link) ([]pinset.Link, error)) error {
	type visited struct {
		parent pinset.Link
		links  []pinset.Link
	}
	isNew(root)
	g, visitCtx := errgroup.WithContext(ctx)
	found := make(chan visited, parallel) // results of visit; with this buffer, no call of visit has to wait
	running := 0
	for todo := []pinset.Link{{CID: root}}; len(todo) > 0 || running > 0; {
		if last := len(todo) - 1; last >= 0 && running < parallel {
			l := todo[last] // visit the latest links first, which keeps the list short
			todo = todo[:last]
			running++
			g.Go(func() error {
				links, err := visit(visitCtx, l)
				if err == nil {
					found <- visited{l, links}
				}
				return err
			})
			continue
		}

		select {
		case v := <-found:
			running--
			todo = append(todo, base.Filter(v.parent, NewLinks(v.links, isNew))...)
		case <-visitCtx.Done():
			return cmp.Or(g.Wait(), ctx.Err())
		}

		if len(todo)+base.Waiting() > maxTodo {
			g.Go(func() error {
				return pinset.Errorf(pinset.KindRefused, "the DAG has too many links: more than %d blocks wait to be read", maxTodo)
			})
		}
		if len(todo) == 0 && running == 0 {
			todo, _ = base.Next(visitCtx) // the result below contains the error of the context
		}
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// NewLinks returns the links for which isNew returns true.
func NewLinks(links []pinset.Link, isNew func(cid.Cid) bool) (found []pinset.Link) {
	for _, l := range links {
		if isNew(l.CID) {
			found = append(found, l)
		}
	}
	return found
}

// InOrder visits the blocks of a DAG, depth first, except those that are not new. The
// function visit returns the links in a block.
func InOrder(ctx context.Context, isNew func(cid.Cid) bool, root cid.Cid, visit func(cid.Cid) ([]pinset.Link, error)) error {
	levels := [][]pinset.Link{{{CID: root}}} // for each level of the DAG, the blocks that were not visited yet
	for len(levels) > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		last := len(levels) - 1
		if len(levels[last]) == 0 {
			levels = levels[:last]
			continue
		}

		c := levels[last][0].CID
		levels[last] = levels[last][1:]
		if !isNew(c) {
			continue
		}

		links, err := visit(c)
		if err != nil {
			return err
		}
		levels = append(levels, links)
	}
	return nil
}
