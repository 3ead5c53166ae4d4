package dagwalk

import (
	"container/heap"
	"context"
	"math"
	"sync/atomic"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// LinksFunc returns the links in a block on an IPFS node, and the size of the block in bytes.
type LinksFunc func(context.Context, cid.Cid) (links []pinset.Link, size uint64, err error)

// Base is a complete DAG, usually an earlier version. It lets one walk of another DAG leave out what
// the two have in common, and reads only as much of itself as that needs.
//
// A link of the walk waits while the base has a larger one that it has not opened, because that one
// may contain it. So declared sizes decide only the order. A link is left out only if the base has
// the same CID, and a false size can only make the walk visit more.
//
// A nil Base has no blocks. A Base is not safe for concurrent use.
type Base struct {
	links   LinksFunc
	known   map[key]*branch // all links of the base that were seen; the value is nil for a leaf
	closed  queue           // links of the base that were not opened
	waiting queue           // links of the walk that the base may still turn out to have
	wanted  map[key]bool    // the CIDs in waiting
	unsized map[key]uint64  // ranks of the links without a size that the walk is visiting
	memory  int             // estimate for known and closed, in bytes
}

// branch is a link of the base that can lead to further blocks.
type branch struct {
	shared bool // the walk has the same link, or one above it, so the rest need not be opened
	below  []*branch
}

// NewBase returns the base with the given root, or nil if the root is undefined.
func NewBase(root cid.Cid, links LinksFunc) *Base {
	if !root.Defined() {
		return nil
	}
	b := &Base{links: links, known: map[key]*branch{}, wanted: map[key]bool{}, unsized: map[key]uint64{}}
	b.learn(ranked{Ref{CID: root}, math.MaxUint64}, false)
	return b
}

// Filter takes the links in a block that the walk has visited, and returns those that it can visit
// now. Next returns the others later, unless the base has them.
func (b *Base) Filter(parent Ref, links []Ref) []Ref {
	if b == nil {
		return links
	}
	above := ranked{parent, parent.Size}
	if rank, ok := b.unsized[keyOf(parent.CID)]; ok {
		above.rank = rank
		delete(b.unsized, keyOf(parent.CID))
	} else if parent.Size == 0 { // the root
		above.rank = math.MaxUint64
	}

	for _, l := range links {
		if br, ok := b.known[keyOfV1(l.CID)]; ok {
			br.share()
			continue
		}
		b.wanted[keyOfV1(l.CID)] = true
		heap.Push(&b.waiting, above.child(l))
	}
	return b.release()
}

// Waiting returns about how many links Filter has held back.
func (b *Base) Waiting() int {
	if b == nil {
		return 0
	}
	return len(b.waiting)
}

// Next reads the base until it knows links that the walk must visit. Call it when the walk has
// nothing else to do. If it returns no links, the walk is complete. The only error is that of ctx.
func (b *Base) Next(ctx context.Context) ([]Ref, error) {
	for b.hasWaiting() && b.hasClosed() {
		if b.closed[0].rank < b.waiting[0].rank/2 { // going this far lets the walk take many links at once
			break
		}
		b.open(ctx, heap.Pop(&b.closed).(ranked))
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return b.release(), nil
}

func (b *Base) open(ctx context.Context, parent ranked) {
	key := keyOfV1(parent.CID)
	links, _, err := b.links(ctx, parent.CID)
	if err != nil {
		delete(b.known, key) // the walk must not rely on this block
		return
	}
	br := b.known[key]
	for _, l := range links {
		isChunk := l.Name == "" && l.Size > 0 && l.Size <= maxLeaf
		if below := b.learn(parent.child(Ref{CID: l.CID, Size: l.Size}), isChunk); below != nil {
			br.below = append(br.below, below)
		}
	}
}

// maxLeaf is the declared size in bytes of a full leaf of a file, with the default chunker.
const maxLeaf = 256<<10 + 64

// A base is not opened any further once it has maxBaseMemory. The walk then visits more. All are in bytes.
const (
	maxBaseMemory = 96 << 20
	leafMemory    = 30
	branchMemory  = 80
)

func keyOfV1(k cid.Cid) key { return keyOf(pinset.V1(k)) }

// learn records a link of the base. It returns nil if the link is known, or probably a leaf.
func (b *Base) learn(l ranked, isChunk bool) *branch {
	key := keyOfV1(l.CID)
	if _, ok := b.known[key]; ok {
		return nil
	}

	b.memory += leafMemory
	if isChunk || l.CID.Type() == cid.Raw {
		b.known[key] = nil
		return nil
	}

	b.memory += branchMemory + l.CID.ByteLen()
	br := &branch{shared: b.wanted[key]}
	b.known[key] = br
	heap.Push(&b.closed, l)
	return br
}

func (br *branch) share() {
	for todo := []*branch{br}; len(todo) > 0; {
		last := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if last != nil && !last.shared {
			last.shared = true
			todo = append(todo, last.below...)
		}
	}
}

// hasClosed reports whether the base has a link that is worth opening. That is then the first one.
func (b *Base) hasClosed() bool {
	for len(b.closed) > 0 && b.known[keyOfV1(b.closed[0].CID)].isDone() {
		heap.Pop(&b.closed)
	}
	return len(b.closed) > 0 && b.memory < maxBaseMemory
}

func (br *branch) isDone() bool { return br == nil || br.shared }

// hasWaiting reports whether a link waits that the base is not known to have. That is then the first one.
func (b *Base) hasWaiting() bool {
	for b.Waiting() > 0 {
		if _, ok := b.known[keyOfV1(b.waiting[0].CID)]; !ok {
			return true
		}
		b.takeWaiting()
	}
	return false
}

func (b *Base) takeWaiting() ranked {
	l := heap.Pop(&b.waiting).(ranked)
	delete(b.wanted, keyOfV1(l.CID))
	return l
}

// release returns the waiting links that are too large to be below a closed link of the base.
func (b *Base) release() (links []Ref) {
	for b.hasWaiting() {
		if b.hasClosed() && b.waiting[0].rank <= b.closed[0].rank {
			break
		}
		l := b.takeWaiting()
		if l.Size == 0 {
			b.unsized[keyOf(l.CID)] = l.rank
		}
		links = append(links, l.Ref)
	}
	return links
}

// ranked is a link with its place in the order. The rank is the declared size, if there is one.
type ranked struct {
	Ref
	rank uint64
}

func (parent ranked) child(l Ref) ranked {
	if l.Size == 0 { // DAGs without sizes are compared level by level
		return ranked{l, parent.rank / 4}
	}
	return ranked{l, l.Size}
}

// queue is a heap with the highest rank first.
type queue []ranked

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].rank > q[j].rank }
func (q queue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(l any)        { *q = append(*q, l.(ranked)) }

func (q *queue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

// addedReads is the number of blocks that Added reads at the same time.
const addedReads = 4

// Added returns how many bytes a DAG adds to a complete DAG, its base. The result counts real
// blocks, and is never too low. It is too high if the DAG repeats data from an unchanged part of
// the base. The error is that of links, for the first block that the base does not account for.
func Added(ctx context.Context, root, base cid.Cid, links LinksFunc) (uint64, error) {
	var added atomic.Uint64
	visit := func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		below, size, err := links(ctx, l.CID)
		added.Add(size)
		return below, err
	}
	err := WalkBeside(ctx, root, NewBase(base, links), addedReads, Set{}.Visit, visit)
	return added.Load(), err
}
