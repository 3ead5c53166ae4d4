package remnant

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// Figures is what the pin of a remnant says about it.
type Figures struct {
	Bytes uint64
	Kept  pinset.Kept
}

// Check reads a whole remnant only within these limits.
const (
	maxRecountBytes  = 32 << 20
	maxRecountBlocks = 4096
	maxRecountTime   = 10 * time.Second
)

// Check returns the figures for a remnant that another member has made of the DAG below root. It counts
// a small remnant again. For a large one, it holds the claim to the bounds that follow from the blocks
// that it has read. It refuses no claim, because the data would then get no further copy.
// The error is KindInvalid if the remnant links to anything that is not in this DAG.
func Check(ctx context.Context, get GetBlock, remnant, root cid.Cid, claim Figures) (Figures, error) {
	b, err := boundsOf(ctx, get, remnant, root)
	if err != nil {
		return Figures{}, err
	}

	limited, cancel := context.WithTimeout(ctx, maxRecountTime)
	defer cancel()
	if found, err := Find(limited, &remote{get: get, holes: b.holes}, root); err == nil {
		return Figures{found.Bytes, found.Kept}, nil
	}
	return b.apply(claim), ctx.Err()
}

// bounds is what the outline of a remnant says about it.
type bounds struct {
	holes       dagwalk.Set
	least, most uint64 // bytes; most is 0 if the DAG declares no size
	isFolder    bool
	mayHaveMore bool // whether a hole can have links
}

func boundsOf(ctx context.Context, get GetBlock, remnant, root cid.Cid) (bounds, error) {
	b := bounds{holes: dagwalk.Set{}}
	var wrapper uint64
	read := dagwalk.Set{}
	o := outline{
		get: func(ctx context.Context, k cid.Cid) ([]byte, error) {
			data, err := get(ctx, k)
			if read.Visit(parts.Raw(k)) {
				b.least += uint64(len(data))
				if _, isOwn := LinksOf(data); isOwn {
					wrapper += uint64(len(data))
				}
			}
			return data, err
		},
		onHole: func(k cid.Cid) error {
			b.holes.Visit(k)
			b.mayHaveMore = b.mayHaveMore || k.Type() == cid.DagProtobuf
			return nil
		},
	}
	if err := o.walk(ctx, remnant, root); err != nil {
		return b, err
	}
	if len(b.holes) == 0 || b.holes.Has(pinset.V1(root)) {
		return b, pinset.Invalid("%s has all of %s, or nothing", remnant, root)
	}

	links, data, err := readLinks(ctx, get, root)
	if declared := dagwalk.DeclaredSize(uint64(len(data)), links); declared > b.least-wrapper && declared < math.MaxInt64 {
		b.most = declared + wrapper
	}
	kind, _ := kindOf(root, data)
	b.isFolder = kind == folder
	return b, err
}

func (b bounds) apply(claim Figures) Figures {
	if b.most > 0 {
		claim.Bytes = min(claim.Bytes, b.most)
	}
	claim.Bytes = max(claim.Bytes, b.least)

	lacking := uint64(len(b.holes))
	if b.isFolder {
		lacking = 1 // all holes can be in one file
	}
	kept := &claim.Kept
	kept.Blocks = !b.isFolder
	kept.AtLeast = kept.AtLeast || kept.Blocks && b.mayHaveMore
	kept.Have = min(kept.Have, math.MaxInt64/2)
	kept.Total = min(max(kept.Total, kept.Have+lacking), math.MaxInt64)
	return claim
}

// remote is a Node with the blocks of a remnant that another member has.
type remote struct {
	get           GetBlock
	holes         dagwalk.Set
	bytes, blocks atomic.Int64
}

var errNotRecounted = errors.New("the remnant cannot be counted again")

func (r *remote) LocalBlock(ctx context.Context, k cid.Cid) ([]byte, error) {
	if r.holes.Has(pinset.V1(k)) {
		return nil, pinset.NotFound("block %s is a hole", k)
	}
	if r.blocks.Add(1) > maxRecountBlocks || r.bytes.Load() > maxRecountBytes {
		return nil, errNotRecounted
	}

	data, err := r.get(ctx, k)
	if err != nil { // a block that does not come is no hole
		return nil, errNotRecounted
	}
	r.bytes.Add(int64(len(data)))
	return data, nil
}

func (r *remote) LocalLinks(ctx context.Context, k cid.Cid) ([]pinset.Link, uint64, error) {
	links, data, err := readLinks(ctx, r.LocalBlock, k)
	return links, uint64(len(data)), err
}
