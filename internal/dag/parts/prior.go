package parts

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// Prior knows the stripes of an earlier version with the same code. With it, a Cutter reads and
// encodes only the stripes that have changed. The parts are the same as without it.
type Prior struct {
	raid    pinset.Raid
	block   func(cid.Cid) ([]byte, error)
	keep    func(stripe []Listing) bool
	stripes map[cid.Cid][]Listing // by the CID of the first shard, whose block names the stripe
	leaves  []uint64              // sorted results of leafHash
	isRead  bool                  // whether readLeaves has run
}

// NewPrior returns the Prior for the parts in a manifest. block reads the own block of a shard. keep
// is called for each stripe that occurs again. If it returns true, the Cutter lists the stripe
// without emitting it.
func NewPrior(raid pinset.Raid, listed []Listing, block func(cid.Cid) ([]byte, error), keep func(stripe []Listing) bool) *Prior {
	p := &Prior{raid: raid, block: block, keep: keep, stripes: map[cid.Cid][]Listing{}}
	shards := slices.DeleteFunc(slices.Clone(listed), func(l Listing) bool { return l.Shard == 0 })
	for stripe := range slices.Chunk(shards, raid.Shards()) {
		p.stripes[stripe[0].CID] = stripe
	}
	return p
}

// Continue lets the Cutter use an earlier version. It must be called before the first block is added.
func (c *Cutter) Continue(p *Prior) { c.prior = p }

// cutStripe divides a data part into shards.
func (c *Cutter) cutStripe(p Part) error {
	if c.prior != nil {
		outline, err := outlineStripe(p, c.raid)
		if err != nil || c.emitted[outline[0].CID] {
			return err
		}
		if stripe := c.prior.stripes[outline[0].CID]; c.fits(stripe, outline) && c.prior.keep(stripe) {
			return c.listAgain(stripe, outline)
		}
	}

	shards, err := encodeStripe(p, c.raid)
	if err != nil {
		return err
	}
	return c.pass(shards)
}

// fits reports whether a stripe of the earlier version can be reused, because encoding the new data
// would give the same shards. outline is the result of outlineStripe for the new data. Its parity
// was not computed, so the CIDs of parity shards are not compared.
func (c *Cutter) fits(stripe []Listing, outline []Part) bool {
	return slices.EqualFunc(stripe, outline, func(l Listing, p Part) bool {
		if int(p.Shard) > c.raid.Data() {
			l.CID = p.CID
		}
		return l == p.Listing
	})
}

func (c *Cutter) listAgain(stripe []Listing, outline []Part) error {
	for i, l := range stripe {
		block := Entry{CID: Raw(l.CID), Size: uint64(len(outline[i].Block))}
		if i < c.raid.Data() {
			block.Data = outline[i].Block
		} else {
			block.Load = func() ([]byte, error) { return c.prior.block(l.CID) }
		}
		if err := c.list(l, block); err != nil {
			return err
		}
	}
	return nil
}

var leafSeed = maphash.MakeSeed()

func leafHash(k cid.Cid, size uint64) uint64 {
	return maphash.String(leafSeed, pinset.V1(k).KeyString()) + size
}

// readLeaves finds out which blocks the data shards contain. It skips shards that it cannot read. p can be nil.
func (p *Prior) readLeaves(ctx context.Context) {
	if p == nil || p.isRead {
		return
	}
	p.isRead = true

	for _, stripe := range p.stripes {
		for _, l := range stripe[:min(len(stripe), p.raid.Data())] {
			if ctx.Err() != nil {
				break
			}
			block, _ := p.block(l.CID) // after an error, it has no links
			links, _ := LinksOf(block)
			for _, leaf := range links {
				p.leaves = append(p.leaves, leafHash(leaf.Cid, leaf.Size))
				if !l.Opaque {
					p.leaves = append(p.leaves, leafHash(cid.NewCidV1(cid.DagProtobuf, leaf.Cid.Hash()), leaf.Size))
				}
			}
		}
	}
	slices.Sort(p.leaves)
}

// hasLeaf reports whether a link leads to a block in a data shard, and declares its true size.
func (p *Prior) hasLeaf(l *ipld.Link) bool {
	if p == nil {
		return false
	}
	_, found := slices.BinarySearch(p.leaves, leafHash(l.Cid, l.Size))
	return found
}

// lazyLeaf returns the entry for a link for which hasLeaf is true.
func lazyLeaf(ctx context.Context, dag ipld.NodeGetter, l *ipld.Link) Entry {
	k := l.Cid
	size := l.Size
	return Entry{CID: k, Size: size, Load: func() ([]byte, error) {
		nd, err := dag.Get(ctx, k)
		if err != nil {
			return nil, err
		}
		if len(nd.Links()) > 0 || uint64(len(nd.RawData())) != size {
			return nil, pinset.Invalid("a shard of the last version describes block %s wrongly", k)
		}
		return nd.RawData(), nil
	}}
}
