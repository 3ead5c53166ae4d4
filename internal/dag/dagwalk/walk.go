// Package dagwalk walks DAGs and compares them. The caller says where the blocks come from.
package dagwalk

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// Links is dagblock.Links.
func Links(c cid.Cid, data []byte) ([]pinset.Link, error) { return dagblock.Links(c, data) }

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

// Ref is a link that waits for a walk. It is a quarter of the size of a pinset.Link, and has no name.
type Ref struct {
	CID  cid.Cid
	Size uint64 // declared size of the DAG in bytes, or 0

	Offset uint64 // declared bytes that come before it, depth first, if the walk needs that
}

// Refs converts links.
func Refs(links []pinset.Link) []Ref {
	refs := make([]Ref, len(links))
	for i, l := range links {
		refs[i] = Ref{CID: l.CID, Size: l.Size}
	}
	return refs
}

// Only a DAG that was built to do harm passes these limits.
const (
	maxWaiting = 3 << 19  // number of links that wait in a walk
	maxOdd     = 64 << 20 // size of all odd CIDs in a DAG, in bytes
	leastOdd   = 64       // what such a CID counts at least, in bytes
)

// Limit bounds the memory of one walk.
type Limit struct{ odd int }

// Check takes the links that a walk has just found, and the number of all that wait.
// The error is KindInvalid, because more disk space would not help.
func (l *Limit) Check(found []Ref, waiting int) error {
	for _, r := range found {
		if isOdd(r.CID) {
			l.odd += max(r.CID.ByteLen(), leastOdd)
		}
	}

	switch {
	case waiting > maxWaiting:
		return pinset.Invalid("the DAG has too many links: more than %d blocks wait to be read", maxWaiting)
	case l.odd > maxOdd:
		return pinset.Invalid("the DAG has too many links with inline data or unusual hashes")
	}
	return nil
}

// isOdd reports whether a CID has no hash of 160 to 512 bits. Such a link takes a walk's memory,
// but no block on a disk, so no quota limits their number.
func isOdd(k cid.Cid) bool {
	p := k.Prefix()
	return p.MhType == multihash.IDENTITY || p.MhLength < 20 || p.MhLength > 64
}

// Walk visits the blocks of a DAG, several at the same time. It begins them depth first. The
// function visit returns the links in a block. Walk follows a link only if isNew returns
// true. It never calls isNew concurrently. The links that visit gets have no names.
func Walk(ctx context.Context, root cid.Cid, parallel int, isNew func(cid.Cid) bool, visit func(context.Context, pinset.Link) ([]pinset.Link, error)) error {
	return WalkBeside(ctx, root, nil, parallel, isNew, visit)
}

// WalkBeside is like Walk, but leaves out blocks that a base has. It always visits the root.
func WalkBeside(ctx context.Context, root cid.Cid, base *Base, parallel int, isNew func(cid.Cid) bool, visit func(context.Context, pinset.Link) ([]pinset.Link, error)) error {
	type visited struct {
		parent Ref
		links  []Ref
		place  *siblings
	}
	isNew(root)
	g, visitCtx := errgroup.WithContext(ctx)
	found := make(chan visited, parallel) // results of visit; with this buffer, no call of visit has to wait
	running := 0
	var limit Limit
	var todo frontier
	for todo.push([]Ref{{CID: root}}); todo.waiting > 0 || running > 0; {
		if todo.waiting > 0 && running < parallel {
			l, place := todo.pop()
			running++
			g.Go(func() error {
				links, err := visit(visitCtx, pinset.Link{CID: l.CID, Size: l.Size})
				if err == nil && visitCtx.Err() == nil {
					found <- visited{l, Refs(links), place}
				}
				return err
			})
			continue
		}

		var v visited
		select {
		case v = <-found:
			running--
		case <-visitCtx.Done():
			return cmp.Or(g.Wait(), ctx.Err())
		}

		links := NewLinks(v.links, isNew)
		if err := limit.Check(links, todo.waiting+base.Waiting()+len(links)); err != nil {
			g.Go(func() error { return err }) // ends the other visits
			return g.Wait()
		}
		todo.fill(v.place, base.Filter(v.parent, links))
		if todo.waiting == 0 && running == 0 {
			next, _ := base.Next(visitCtx) // the result below contains the error of the context
			todo.push(next)
		}
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// frontier keeps the links that wait in a walk in the order of the files, in which the disks have their blocks.
type frontier struct {
	stack   []*siblings // the first link is in the last element
	waiting int
}

// siblings are the links of one block that still wait.
type siblings struct {
	links     []Ref
	isUnknown bool // whether the block is being visited
}

func (f *frontier) push(links []Ref) {
	f.stack = append(f.stack, &siblings{links: links})
	f.waiting += len(links)
}

// pop returns the first link, and the place for the links below it.
func (f *frontier) pop() (Ref, *siblings) {
	i := len(f.stack) - 1
	for ; len(f.stack[i].links) == 0; i-- {
		if !f.stack[i].isUnknown {
			f.stack = slices.Delete(f.stack, i, i+1)
		}
	}

	first, place := f.stack[i].links[0], &siblings{isUnknown: true}
	f.stack[i].links = f.stack[i].links[1:]
	f.stack = slices.Insert(f.stack, i+1, place)
	if len(f.stack[i].links) == 0 { // so that a long chain needs no memory
		f.stack = slices.Delete(f.stack, i, i+1)
	}
	f.waiting--
	return first, place
}

func (f *frontier) fill(place *siblings, links []Ref) {
	*place = siblings{links: links}
	f.waiting += len(links)
}

// NewLinks returns the links for which isNew returns true. It overwrites its argument.
func NewLinks(links []Ref, isNew func(cid.Cid) bool) []Ref {
	return slices.DeleteFunc(links, func(l Ref) bool { return !isNew(l.CID) })
}

// InOrder visits the blocks of a DAG, depth first, except those that are not new. The
// function visit returns the links in a block.
func InOrder(ctx context.Context, isNew func(cid.Cid) bool, root cid.Cid, visit func(cid.Cid) ([]pinset.Link, error)) error {
	var limit Limit
	odd := Set{}
	isNewOdd := func(k cid.Cid) bool { return isOdd(k) && (odd.Visit(k) || k.ByteLen() > leastOdd) } // a long one takes room each time
	for todo := []Ref{{CID: root}}; len(todo) > 0; {
		if err := ctx.Err(); err != nil {
			return err
		}
		next := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if !isNew(next.CID) {
			continue
		}

		links, err := visit(next.CID)
		if err != nil {
			return err
		}

		// A file of zeros has one link many times, and only the first of them can be new.
		below := NewLinks(Refs(links), Set{}.Visit)
		if err := limit.Check(NewLinks(slices.Clone(below), isNewOdd), len(todo)+len(below)); err != nil {
			return err
		}
		slices.Reverse(below)
		todo = append(todo, below...)
	}
	return nil
}
