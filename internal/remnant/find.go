package remnant

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const (
	parallelReads = 8
	maxDepth      = 1 << 17 // a deeper DAG would need too large a stack
	maxEmptyBlock = 64      // size in bytes up to which a block without links can be an empty folder
)

// Node reads the blocks that an IPFS node has. Its errors are KindNotFound for all others.
type Node interface {
	LocalLinks(ctx context.Context, c cid.Cid) (links []pinset.Link, size uint64, err error)
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
}

// Found is the remnant of what a node has of a DAG.
type Found struct {
	Wrapper
	Bytes uint64 // size of the remnant's DAG, with its own blocks
	Kept  pinset.Kept
}

// Find returns the remnant of the blocks that a node has below root. It links to each complete subtree,
// and to each block that lacks something below it. The error is KindNotFound if there is no remnant,
// because the node has all of the DAG, or not even its root.
func Find(ctx context.Context, node Node, root cid.Cid) (Found, error) {
	root = pinset.V1(root)
	s := &search{blocks: map[cid.Cid]*block{}}
	read := func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) { return s.read(ctx, node, l.CID) }
	if err := walk(ctx, root, read); err != nil {
		return Found{}, err
	}

	top, err := s.judge(root, 0)
	if err != nil {
		return Found{}, err
	}
	if top.isMissing || top.isComplete {
		return Found{}, pinset.NotFound("the IPFS node has all of %s, or nothing", root)
	}

	w, err := Wrap(s.subtrees, s.single)
	found := Found{Wrapper: w, Bytes: w.Size(), Kept: top.files}
	for _, b := range s.blocks {
		found.Bytes += b.size
	}
	if top.kind == file {
		found.Kept = s.countBlocks()
	}
	return found, err
}

// walk visits each block once, whatever the versions of its CIDs.
func walk(ctx context.Context, root cid.Cid, visit func(context.Context, pinset.Link) ([]pinset.Link, error)) error {
	seen := cid.NewSet()
	return dagwalk.Walk(ctx, root, parallelReads, func(k cid.Cid) bool { return seen.Visit(pinset.V1(k)) }, visit)
}

// kind says what a block stands for when files are counted.
type kind uint8

const (
	file   kind = iota // also data that is not UnixFS
	folder             // its links are files and folders, or the further blocks of a large folder
)

func kindOf(k cid.Cid, data []byte) (_ kind, prefix int) {
	nd, err := merkledag.DecodeProtobuf(data)
	if k.Type() != cid.DagProtobuf || err != nil {
		return file, 0
	}
	fs, err := ft.FSNodeFromBytes(nd.Data())
	switch {
	case err != nil || !fs.IsDir():
		return file, 0
	case fs.Type() == ft.THAMTShard: // the name of each link begins with its position, in hexadecimal
		for n := fs.Fanout() - 1; n > 0; n >>= 4 {
			prefix++
		}
	}
	return folder, prefix
}

// block is what a search knows about a block.
type block struct {
	links []cid.Cid
	size  uint64
	kind  kind
	files pinset.Kept // the files at and below the block

	isMissing, isJudged, isComplete bool
}

type search struct {
	mu     sync.Mutex // guards blocks during the walk
	blocks map[cid.Cid]*block

	subtrees, single []cid.Cid
}

func (s *search) read(ctx context.Context, node Node, k cid.Cid) ([]pinset.Link, error) {
	links, size, err := node.LocalLinks(ctx, k)
	b := &block{size: size}
	if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
		b = &block{isMissing: true}
	} else if err != nil {
		return nil, err
	}
	for _, l := range links {
		b.links = append(b.links, pinset.V1(l.CID))
	}

	hasNames := slices.ContainsFunc(links, func(l pinset.Link) bool { return l.Name != "" })
	if !b.isMissing && k.Type() == cid.DagProtobuf && (hasNames || size <= maxEmptyBlock) {
		data, err := node.LocalBlock(ctx, k)
		if err != nil {
			return nil, err
		}
		b.kind, _ = kindOf(k, data)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocks[pinset.V1(k)] = b
	return links, nil
}

// judge finds out whether a subtree is complete, counts its files, and collects the remnant's links.
func (s *search) judge(k cid.Cid, depth int) (*block, error) {
	b := s.blocks[k]
	if b.isJudged {
		return b, nil
	}
	if depth > maxDepth {
		return nil, pinset.Invalid("the DAG is more than %d blocks deep", maxDepth)
	}

	b.isJudged, b.isComplete = true, !b.isMissing
	for _, l := range b.links {
		below, err := s.judge(l, depth+1)
		if err != nil {
			return nil, err
		}
		b.isComplete = b.isComplete && below.isComplete
		b.files = sum(b.files, below.files)
	}

	if b.kind == file {
		b.files = pinset.Kept{Total: 1, AtLeast: b.isMissing && k.Type() == cid.DagProtobuf} // a missing block can be a folder
		if b.isComplete {
			b.files.Have = 1
		}
	}

	if !b.isComplete && !b.isMissing {
		s.single = append(s.single, k)
		s.subtrees = append(s.subtrees, slices.DeleteFunc(b.links, func(l cid.Cid) bool { return !s.blocks[l].isComplete })...)
	}
	return b, nil
}

// sum adds two counts. It cannot overflow, although a small DAG can repeat a folder very often.
func sum(a, b pinset.Kept) pinset.Kept {
	const most = math.MaxInt64 / 2
	return pinset.Kept{Have: min(a.Have+b.Have, most), Total: min(a.Total+b.Total, most), AtLeast: a.AtLeast || b.AtLeast}
}

func (s *search) countBlocks() pinset.Kept {
	kept := pinset.Kept{Total: uint64(len(s.blocks)), Blocks: true}
	for k, b := range s.blocks {
		if b.isMissing {
			kept.AtLeast = kept.AtLeast || k.Type() != cid.Raw
		} else {
			kept.Have++
		}
	}
	return kept
}

// Shared returns the size of the blocks that two complete DAGs on a node have in common. Unlike
// dagwalk.Added, it does not need them to have a similar shape.
func Shared(ctx context.Context, node Node, a, b cid.Cid) (bytes uint64, err error) {
	var mu sync.Mutex
	sizes := map[string]uint64{} // by multihash
	note := func(k cid.Cid, size uint64) { sizes[string(k.Hash())] = size }
	visit := func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		links, size, err := node.LocalLinks(ctx, l.CID)
		mu.Lock()
		defer mu.Unlock()
		note(l.CID, size)
		return links, err
	}
	if err := walk(ctx, a, visit); err != nil {
		return 0, err
	}

	note = func(k cid.Cid, _ uint64) {
		bytes += sizes[string(k.Hash())]
		delete(sizes, string(k.Hash()))
	}
	if err := walk(ctx, b, visit); err != nil {
		return 0, err
	}
	return bytes, nil
}
