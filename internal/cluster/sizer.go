package cluster

import (
	"context"
	"math"
	"sync"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// Sizer measures what some versions of an item add to others. It reads only where they differ, each block once,
// and takes the size of a leaf from its parent if it can. So it also works on a member without a copy.
type Sizer struct {
	mu     sync.Mutex
	blocks map[cid.Cid]sizedBlock
}

type sizedBlock struct {
	source ipld.NodeGetter // reads a version that has the block; nil once size and links are known
	size   uint64
	links  []pinset.Link
}

// NewSizer returns a Sizer for some versions, which works until ctx ends.
func NewSizer(ctx context.Context, fetcher *fetch.Fetcher, roots []cid.Cid) *Sizer {
	s := &Sizer{blocks: map[cid.Cid]sizedBlock{}}
	for _, root := range roots {
		s.blocks[root] = sizedBlock{source: fetcher.Reader(browse.Mark(ctx, browse.Items), root)}
	}
	return s
}

// allOthers stands for a folder that contains the versions with which one is compared.
var allOthers = cid.NewCidV1(cid.DagProtobuf, []byte("\x00\x06others"))

// Added returns the size of the blocks that a version has, and the others lack. It is an upper bound, as
// that of dagwalk.Added.
func (s *Sizer) Added(ctx context.Context, root cid.Cid, others []cid.Cid) (uint64, error) {
	var links []pinset.Link
	for _, k := range others {
		links = append(links, pinset.Link{CID: k, Size: math.MaxInt64}) // so that all roots are read first
	}
	return dagwalk.Added(ctx, root, allOthers, func(ctx context.Context, k cid.Cid) ([]pinset.Link, uint64, error) {
		if k == allOthers {
			return links, 0, nil
		}
		return s.read(ctx, k)
	})
}

func (s *Sizer) read(ctx context.Context, k cid.Cid) ([]pinset.Link, uint64, error) {
	s.mu.Lock()
	b := s.blocks[k]
	s.mu.Unlock()
	if b.source == nil {
		return b.links, b.size, nil
	}

	nd, err := b.source.Get(ctx, k)
	if err != nil {
		return nil, 0, err
	}
	links, err := dagwalk.Links(k, nd.RawData())
	if err != nil {
		return nil, 0, err
	}
	leaves := dagwalk.Set{}
	for _, leaf := range dagwalk.Leaves(k, nd.RawData()) {
		leaves.Visit(leaf)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range links {
		if l.Size > 0 && (l.CID.Type() == cid.Raw || leaves.Has(l.CID)) {
			s.blocks[l.CID] = sizedBlock{size: l.Size}
		} else if _, isKnown := s.blocks[l.CID]; !isKnown {
			s.blocks[l.CID] = sizedBlock{source: b.source}
		}
	}
	size := uint64(len(nd.RawData()))
	s.blocks[k] = sizedBlock{size: size, links: links}
	return links, size, nil
}
