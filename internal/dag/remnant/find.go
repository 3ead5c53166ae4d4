package remnant

import (
	"context"
	"math"
	"slices"
	"sync"

	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/parts"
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
	s := &search{
		node: node, blocks: pinset.Kept{Blocks: true}, judged: map[cid.Cid]verdict{},
		inner: dagwalk.Set{}, folders: dagwalk.Set{}, missing: dagwalk.Set{}, linked: dagwalk.Set{},
	}
	if err := walk(ctx, root, s.read); err != nil {
		return Found{}, err
	}
	if len(s.missing) == 0 || s.missing.Has(root) {
		return Found{}, pinset.NotFound("the IPFS node has all of %s, or nothing", root)
	}

	top, err := s.judge(ctx, root, 0, 0)
	if err != nil {
		return Found{}, err
	}

	w, err := Wrap(s.subtrees, s.single)
	found := Found{Wrapper: w, Bytes: w.Size() + s.bytes, Kept: top.files}
	if !s.folders.Has(root) {
		found.Kept = s.blocks
	}
	return found, err
}

// walk visits each block once, whatever the versions of its CIDs.
func walk(ctx context.Context, root cid.Cid, visit func(context.Context, pinset.Link) ([]pinset.Link, error)) error {
	seen := dagwalk.Set{}
	return dagwalk.Walk(ctx, root, parallelReads, func(k cid.Cid) bool { return seen.Visit(pinset.V1(k)) }, visit)
}

// kind says what a block stands for when files are counted.
type kind uint8

const (
	file   kind = iota // also data that is not UnixFS
	folder             // its links are files and folders, or the further blocks of a large folder
)

func kindOf(k cid.Cid, data []byte) (_ kind, prefix int) {
	if k.Type() != cid.DagProtobuf {
		return file, 0
	}
	nd, err := dagblock.Protobuf(data)
	if err != nil {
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

// search reads a DAG twice. First it finds out which blocks exist, several at a time. Then it reads
// those with links again, depth first. So it never has all links in memory.
type search struct {
	node Node

	mu                      sync.Mutex // guards the following fields during the first reading
	inner, folders, missing dagwalk.Set
	blocks                  pinset.Kept
	bytes                   uint64

	judged           map[cid.Cid]verdict // the inner blocks
	linked           dagwalk.Set         // the CIDs in subtrees
	subtrees, single []cid.Cid
}

// verdict is what a search knows about a subtree.
type verdict struct {
	files      pinset.Kept
	isComplete bool
}

func (s *search) read(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
	k := l.CID
	links, size, err := s.node.LocalLinks(ctx, k)
	isMissing := err != nil && pinset.KindOf(err) == pinset.KindNotFound
	if err != nil && !isMissing {
		return nil, err
	}

	kind := file
	hasNames := slices.ContainsFunc(links, func(l pinset.Link) bool { return l.Name != "" })
	if !isMissing && k.Type() == cid.DagProtobuf && (hasNames || size <= maxEmptyBlock) {
		data, err := s.node.LocalBlock(ctx, k)
		if err != nil {
			return nil, err
		}
		kind, _ = kindOf(k, data)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	k = pinset.V1(k)
	s.blocks.Total++
	if isMissing {
		s.missing.Visit(k)
		s.blocks.AtLeast = s.blocks.AtLeast || k.Type() != cid.Raw
		return nil, nil
	}

	s.blocks.Have++
	s.bytes += size
	if len(links) > 0 {
		s.inner.Visit(k)
	}
	if kind == folder {
		s.folders.Visit(k)
	}
	return links, nil
}

// judge finds out whether a subtree is complete, counts its files, and collects the remnant's links.
func (s *search) judge(ctx context.Context, k cid.Cid, depth int, held dagblock.Held) (v verdict, err error) {
	if v, ok := s.judged[k]; ok {
		return v, nil
	}
	isMissing, isInner := s.missing.Has(k), s.inner.Has(k)
	v.isComplete = !isMissing
	if isInner {
		if v, err = s.judgeLinks(ctx, k, depth, held); err != nil {
			return v, err
		}
	}

	if !s.folders.Has(k) {
		v.files = pinset.Kept{Total: 1, AtLeast: isMissing && k.Type() == cid.DagProtobuf} // a missing block can be a folder
		if v.isComplete {
			v.files.Have = 1
		}
	}
	if isInner {
		s.judged[k] = v
	}
	return v, nil
}

func (s *search) judgeLinks(ctx context.Context, k cid.Cid, depth int, held dagblock.Held) (verdict, error) {
	if depth > maxDepth {
		return verdict{}, pinset.Invalid("the DAG is more than %d blocks deep", maxDepth)
	}
	links, size, err := s.node.LocalLinks(ctx, k)
	if err != nil { // not KindNotFound, which means that there is no remnant
		return verdict{}, pinset.Errorf(pinset.KindUnavailable, "read block %s again: %v", k, err)
	}
	if held, err = held.Add(0, 2*int(size)+len(links)*refSize); err != nil {
		return verdict{}, err
	}

	v := verdict{isComplete: true}
	var complete []cid.Cid
	for _, l := range dagwalk.Refs(links) {
		child := pinset.V1(l.CID)
		below, err := s.judge(ctx, child, depth+1, held)
		if err != nil {
			return verdict{}, err
		}
		v = verdict{sum(v.files, below.files), v.isComplete && below.isComplete}
		if below.isComplete {
			complete = append(complete, child)
		}
	}

	if !v.isComplete {
		s.single = append(s.single, k)
		s.subtrees = append(s.subtrees, slices.DeleteFunc(complete, func(l cid.Cid) bool { return !s.linked.Visit(l) })...)
	}
	return v, nil
}

// refSize is the memory for a link in judgeLinks without its CID, in bytes.
const refSize = 40

// sum adds two counts. It cannot overflow, although a small DAG can repeat a folder very often.
func sum(a, b pinset.Kept) pinset.Kept {
	const most = math.MaxInt64 / 2
	return pinset.Kept{Have: min(a.Have+b.Have, most), Total: min(a.Total+b.Total, most), AtLeast: a.AtLeast || b.AtLeast}
}

// Shared returns the size of the blocks that two complete DAGs on a node have in common. Unlike
// dagwalk.Added, it does not need them to have a similar shape.
func Shared(ctx context.Context, node Node, a, b cid.Cid) (bytes uint64, err error) {
	first, err := BlocksOf(ctx, node, a)
	if err != nil {
		return 0, err
	}
	return first.SizeIn(ctx, node, b)
}

// Blocks is the set of a DAG's blocks.
type Blocks struct{ raw dagwalk.Set }

// BlocksOf lists the blocks of a complete DAG on a node.
func BlocksOf(ctx context.Context, node Node, root cid.Cid) (Blocks, error) {
	all := Blocks{dagwalk.Set{}}
	return all, eachBlock(ctx, node, root, func(raw cid.Cid, _ uint64) { all.raw.Visit(raw) })
}

// SizeIn returns the size of those blocks that are also in another complete DAG.
func (b Blocks) SizeIn(ctx context.Context, node Node, root cid.Cid) (bytes uint64, err error) {
	counted := dagwalk.Set{}
	err = eachBlock(ctx, node, root, func(raw cid.Cid, size uint64) {
		if b.raw.Has(raw) && counted.Visit(raw) {
			bytes += size
		}
	})
	return bytes, err
}

// eachBlock passes the blocks of a DAG to note, one at a time.
func eachBlock(ctx context.Context, node Node, root cid.Cid, note func(raw cid.Cid, size uint64)) error {
	var mu sync.Mutex
	return walk(ctx, root, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		links, size, err := node.LocalLinks(ctx, l.CID)
		mu.Lock()
		defer mu.Unlock()
		note(parts.Raw(l.CID), size)
		return links, err
	})
}
