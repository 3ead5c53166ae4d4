package parts

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// Sizes in bytes at scale 1. Each further step of the scale halves them.
const (
	minWeight   = 32 << 10 // an entry weighs at least this, which limits the links of a part to 4,096
	minPart     = 32 << 20 // weight from which a part can end
	averagePart = 2 * minPart
	maxPart     = 4 * minPart
	maxSubtree  = 2 << 20 // a subtree up to this size is one entry
)

const (
	smallestSubtree = 1<<20 + 1<<10 // at every scale, the usual blocks of files need not be read
	partsPerMember  = 30
	maxDepth        = 10_000
	readAhead       = 16
)

// ScaleFor returns the scale at which a member who lends the given bytes holds about 30 parts
// or more. With a code, that refers to the shards.
func ScaleFor(lent uint64, raid pinset.Raid) uint8 {
	scale := uint8(1)
	for scale < pinset.MaxScale && averagePart>>(scale-1)/uint64(max(raid.Data(), 1)) > lent/partsPerMember {
		scale++
	}
	return scale
}

// Cutter receives the blocks of a DAG, children first, and cuts them into parts. It keeps
// the data of only a few parts in memory. It is not safe for concurrent use.
type Cutter struct {
	shift uint8
	raid  pinset.Raid
	emit  func([]Part) error
	prior *Prior // can be nil
	old   heritage

	seen        seenSet
	data, index run
	listed      []Listing
	emitted     map[cid.Cid]bool
	bytes       uint64
	root        cid.Cid
	search      *search // nil unless the DAG can have holes
}

// run contains the entries of the next part.
type run struct {
	entries []Entry
	weight  uint64
	isIndex bool
}

// take returns the run, and begins the next one.
func (r *run) take() run {
	taken := *r
	*r = run{isIndex: r.isIndex}
	return taken
}

// NewCutter returns a Cutter for a split pin, whose Scale must be set. It calls emit with each
// part, or with all shards of a stripe. An error of emit ends the cutting.
func NewCutter(parent pinset.Pin, emit func([]Part) error) *Cutter {
	return &Cutter{
		shift: max(parent.Scale, 1) - 1, raid: parent.Raid, emit: emit,
		index: run{isIndex: true}, emitted: map[cid.Cid]bool{},
	}
}

// Bytes returns the size of the DAG so far, with repeated blocks counted once.
func (c *Cutter) Bytes() uint64 { return c.bytes }

// Root returns the CID of the block that was added last.
func (c *Cutter) Root() cid.Cid { return c.root }

// Add adds a block whose children were added before. The Cutter keeps the block's data.
func (c *Cutter) Add(nd ipld.Node) error {
	c.root = nd.Cid()
	e := Entry{CID: nd.Cid(), Size: uint64(len(nd.RawData())), Data: append([]byte{}, nd.RawData()...)}
	return c.add(e, len(nd.Links()) > 0)
}

// AddLeaf is like Add for a block without links, of which e.Load reads the data if it is needed.
func (c *Cutter) AddLeaf(e Entry) error {
	c.root = e.CID
	return c.add(e, false)
}

// AddToIndex puts a block of the DAG into the index, although it may have no links. Call it before the block is added
// in another way.
func (c *Cutter) AddToIndex(ctx context.Context, nd ipld.Node) error {
	e := Entry{CID: nd.Cid(), Size: uint64(len(nd.RawData())), Data: slices.Clone(nd.RawData())}
	if c.seen.has(e.CID) {
		return nil
	}

	// A stripe that lost a block would have to be sent again. So the block is then in both.
	c.prior.readLeaves(ctx)
	if !c.prior.hasLeaf(&ipld.Link{Cid: e.CID, Size: e.Size}) {
		c.seen.add(e.CID)
		c.bytes += e.Size
	}
	return c.extend(&c.index, e)
}

func (c *Cutter) add(e Entry, isInner bool) error {
	if isInline(e.CID) || !c.seen.add(e.CID) {
		return nil
	}

	c.bytes += e.Size
	e.isOpaque = !isInner && e.CID.Type() != cid.DagProtobuf
	if isInner {
		return c.extend(&c.index, e)
	}
	return c.extend(&c.data, e)
}

// extend adds an entry to its old part, or else to a run.
func (c *Cutter) extend(r *run, e Entry) error {
	if stays, err := c.stay(e, r.isIndex); stays || err != nil {
		return err
	}
	if !e.isUnread() { // a declared size can lie, so only the block itself shows that nothing is below it
		e.CID = Raw(e.CID)
	}

	weight := c.weightOf(e.Size)
	r.entries = append(r.entries, e)
	r.weight += weight
	if !r.isIndex && len(r.entries) < c.raid.Data() {
		return nil // a stripe with empty shards would waste space
	}

	least := uint64(minPart >> c.shift)
	isBoundary := r.weight >= least && hashOf(e.CID, 1)%least < weight
	if !isBoundary && r.weight < maxPart>>c.shift {
		return nil
	}

	full := r.take()
	if c.old.postpone(full) {
		return nil
	}
	return c.cut(full)
}

func (c *Cutter) weightOf(size uint64) uint64 { return max(size, uint64(minWeight)>>c.shift) }

// cut makes a new part of a run. The blocks of data parts also go into the index, so that anybody can
// find out what a lost part contained.
func (c *Cutter) cut(r run) error {
	if len(r.entries) == 0 {
		return nil
	}

	p, err := newPart(r.entries, "")
	if err != nil {
		return err
	}
	if !r.isIndex && c.raid != 0 {
		return c.cutStripe(p)
	}

	p.Index = r.isIndex
	p.Unread = c.mayHaveGaps(r.entries)
	return c.pass([]Part{p})
}

// mayHaveGaps reports whether there can be blocks at or below some entries that nobody has.
func (c *Cutter) mayHaveGaps(entries []Entry) bool {
	return c.search != nil && slices.ContainsFunc(entries, Entry.isUnread)
}

// pass emits a part or the shards of a stripe, unless that was done before.
func (c *Cutter) pass(made []Part) error {
	if c.emitted[made[0].CID] {
		return nil
	}
	if err := c.emit(made); err != nil {
		return err
	}
	for _, p := range made {
		if err := c.list(p.Listing, Entry{CID: Raw(p.CID), Size: uint64(len(p.Block)), Data: p.Block}); err != nil {
			return err
		}
	}
	return nil
}

// list adds a part to the manifest, and its own block to the index.
func (c *Cutter) list(l Listing, block Entry) error {
	c.listed = append(c.listed, l)
	c.emitted[l.CID] = true
	if l.Index {
		return nil
	}
	return c.extend(&c.index, block)
}

// flush makes new parts of all runs.
func (c *Cutter) flush() error {
	for _, current := range []*run{&c.data, &c.index} {
		for _, r := range c.old.takeRuns(current) {
			if err := c.cut(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// Finish cuts the last parts, and the manifest. It returns all parts, the manifest last.
func (c *Cutter) Finish() ([]Listing, error) {
	if err := c.settle(&c.data); err != nil {
		return nil, err
	}
	if err := c.settle(&c.index); err != nil {
		return nil, err
	}

	// In the old order, the pages without a changed part stay.
	slices.SortStableFunc(c.listed, func(a, b Listing) int { return c.old.rank[a.CID] - c.old.rank[b.CID] })
	manifest, err := newManifest(c.listed)
	if err == nil {
		err = c.emit([]Part{manifest})
	}
	return append(c.listed, manifest.Listing), err
}

// Walk adds a whole DAG. Without a code, it reads only the blocks above the small subtrees, and
// believes the sizes that their links declare. With a code, it reads all but the leaves of a Prior.
func (c *Cutter) Walk(ctx context.Context, dag ipld.NodeGetter, root cid.Cid) error {
	nd, err := dag.Get(ctx, root)
	if err != nil {
		return err
	}
	c.prior.readLeaves(ctx)
	return c.walk(ctx, dag, nd, 0, 0)
}

func (c *Cutter) walk(ctx context.Context, dag ipld.NodeGetter, nd ipld.Node, depth int, above dagblock.Held) error {
	if depth > maxDepth {
		return pinset.Invalid("the DAG has more than %d levels", maxDepth)
	}
	for links := nd.Links(); len(links) > 0; {
		group := links[:min(len(links), max(1, readAhead-depth))] // deep DAGs must not fill the memory
		children, err := c.read(ctx, dag, group)
		held, tooLarge := above.AddNodes(children...)
		err = cmp.Or(err, tooLarge)
		for i, l := range group {
			switch {
			case err != nil:
				return err
			case c.seen.has(l.Cid):
			case c.prior.hasLeaf(l):
				err = c.add(lazyLeaf(ctx, dag, l), false)
			case children[i] == nil && !c.isEntry(l) && c.search != nil:
				err = c.search.postpone(l.Cid)
			case children[i] == nil && !c.isEntry(l): // the block was seen before, but the list has just been cleared
			case children[i] == nil:
				err = c.add(Entry{CID: l.Cid, Size: l.Size}, false)
			default:
				err = c.walk(ctx, dag, children[i], depth+1, held)
			}
		}

		links = links[len(group):]
		if err != nil {
			return err
		}
	}
	return c.Add(nd)
}

// read returns the blocks of those links that cannot be entries as they are. In a search, it leaves
// out those that do not come soon.
func (c *Cutter) read(ctx context.Context, dag ipld.NodeGetter, links []*ipld.Link) ([]ipld.Node, error) {
	if c.search != nil {
		dag = c.search.brief
	}

	out := make([]ipld.Node, len(links))
	g, ctx := errgroup.WithContext(ctx)
	for i, l := range links {
		if c.isEntry(l) || c.seen.has(l.Cid) || c.prior.hasLeaf(l) || c.search.isPostponed(l.Cid) {
			continue
		}
		g.Go(func() (err error) {
			out[i], err = c.get(ctx, dag, l.Cid)
			return err
		})
	}
	return out, g.Wait()
}

func (c *Cutter) isEntry(l *ipld.Link) bool {
	if c.raid != 0 || isInline(l.Cid) {
		return false
	}
	isSmall := l.Size > 0 && l.Size <= max(uint64(maxSubtree)>>c.shift, smallestSubtree)
	return isSmall && !c.old.hasOpened(l)
}
