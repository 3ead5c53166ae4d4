package private

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Reader returns a DAG service that shows the plain files if one of the roots is a private folder, and ctx comes from
// Keyring.Decrypting with a key for it. Otherwise it shows what dag has.
func Reader(ctx context.Context, dag ipld.DAGService, roots ...cid.Cid) ipld.DAGService {
	return newView(ctx, dag, roots, showEncrypted)
}

// FilesReader is like Reader, but fails for a private folder that stays closed. It is for searching and comparing.
func FilesReader(ctx context.Context, dag ipld.DAGService, root cid.Cid) ipld.DAGService {
	return newView(ctx, dag, []cid.Cid{root}, refuseEncrypted)
}

// PrivateReader is like FilesReader, but also fails for a plain root, which has no signature.
func PrivateReader(ctx context.Context, dag ipld.DAGService, root cid.Cid) ipld.DAGService {
	return newView(ctx, dag, []cid.Cid{root}, onlyDecrypted)
}

type strictness int

const (
	showEncrypted strictness = iota
	refuseEncrypted
	onlyDecrypted
)

// view shows a private folder as UnixFS nodes with made-up CIDs.
type view struct {
	ipld.DAGService // the real blocks
	*session        // nil unless the context decrypts
	roots           map[cid.Cid]bool
	strictness      strictness

	// The CID of a piece depends only on its content, so that equal files are found after a new encryption. It can
	// stand for other objects in other versions, so views do not share these.
	slices sync.Map // maps made-up CIDs to slice
	blocks blockCache
}

func newView(ctx context.Context, dag ipld.DAGService, roots []cid.Cid, s strictness) *view {
	v := &view{DAGService: dag, session: sessionOf(ctx), roots: map[cid.Cid]bool{}, strictness: s}
	for _, root := range roots {
		v.roots[root] = true
	}
	return v
}

// shown is an entry that has a made-up CID.
type shown struct {
	entry
	dir atomic.Pointer[merkledag.ProtoNode]
}

// slice is some bytes of a piece.
type slice struct {
	*Piece
	offset, size int
}

// leafSize is the most that one block of a view has. Each one also decrypts the end of its object.
const leafSize = 2 << 20

const parallelReads = 16

// ErrNotShown means that a made-up CID is from an earlier view. The path of its entry still works.
var ErrNotShown = pinset.NotFound("a file in a private item has no CID of its own").WithHint("name it as NAME/PATH")

func (v *view) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	if IsMadeUp(k) {
		return v.getMadeUp(ctx, k)
	}
	nd, err := v.DAGService.Get(ctx, k)
	if err != nil || !v.roots[k] || !IsFolder(nd) && v.strictness != onlyDecrypted {
		return nd, err
	}

	signed, err := v.open(ctx, nd)
	if errors.Is(err, pinset.ErrPrivate) && v.strictness == showEncrypted {
		return nd, nil
	}
	if err != nil {
		return nil, err
	}
	return v.getMadeUp(ctx, v.show(signed.top))
}

func (v *view) GetMany(ctx context.Context, ks []cid.Cid) <-chan *ipld.NodeOption {
	if !slices.ContainsFunc(ks, func(k cid.Cid) bool { return IsMadeUp(k) || v.roots[k] }) {
		return v.DAGService.GetMany(ctx, ks)
	}
	return unixfs.GetMany(ctx, v, parallelReads, ks)
}

// Open returns what the maker of a private version has signed. If it stays closed, the error wraps pinset.ErrPrivate.
func Open(ctx context.Context, dag ipld.DAGService, root cid.Cid) (Signed, error) {
	nd, err := dag.Get(ctx, root)
	if err != nil {
		return Signed{}, err
	}
	return newView(ctx, dag, nil, onlyDecrypted).open(ctx, nd)
}

// ErrPlain means that a DAG is not a private folder.
var ErrPlain = pinset.Invalid("this version is not encrypted, so anybody may have made it")

func (v *view) open(ctx context.Context, root ipld.Node) (s Signed, err error) {
	switch {
	case !IsFolder(root):
		return s, ErrPlain
	case v.session == nil:
		return s, pinset.Forbidden("it is private").WithCause(pinset.ErrPrivate)
	}

	if known, ok := v.shared().indexes.Load(root.Cid()); ok {
		s = known.(Signed)
	} else {
		if s, err = v.readIndex(ctx, root); err != nil {
			return s, err
		}
		v.shared().indexes.Store(root.Cid(), s)
	}
	if v.trust != nil {
		err = v.trust(ctx, root.Cid(), s)
	}
	return s, err
}

func (v *view) readIndex(ctx context.Context, root ipld.Node) (Signed, error) {
	k := linkNamed(root, indexName)
	if !k.Defined() {
		return Signed{}, errForged
	}
	nd, err := v.DAGService.Get(ctx, k)
	if err != nil {
		return Signed{}, err
	}
	file, err := unixfs.NewFile(ctx, v.DAGService, nd)
	if err != nil {
		return Signed{}, err
	}
	defer func() { _ = file.Close() }() // never fails

	data, err := io.ReadAll(io.LimitReader(file, maxIndex))
	if err != nil {
		return Signed{}, err
	}
	return openIndex(v.keys, data)
}

// show returns the made-up CID of an entry. It depends on all but the name, as in UnixFS.
func (v *view) show(e entry) cid.Cid {
	var facts []byte
	for _, l := range e {
		l.name = ""
		facts = l.appendTo(facts)
	}
	k := v.madeUp(cid.DagProtobuf, facts)
	if _, isKnown := v.shared().entries.LoadOrStore(k, &shown{entry: e}); !isKnown {
		v.shared().count.Add(1)
	}
	return k
}

// Shows reports whether the views of a context still know a made-up CID.
func Shows(ctx context.Context, k cid.Cid) bool {
	s := sessionOf(ctx)
	if s == nil {
		return false
	}
	_, ok := s.shared().entries.Load(k)
	return ok
}

type contentKey struct{}

// WithContent lets a view put the content of a small file into its first block; see unixfs.ListWithContent.
func WithContent(ctx context.Context) context.Context {
	return context.WithValue(ctx, contentKey{}, true)
}

func (v *view) getMadeUp(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	if v.session == nil || v.DAGService == nil {
		return nil, ErrNotShown
	}
	if s, ok := v.slices.Load(k); ok {
		return v.sliceNode(ctx, k, s.(slice))
	}
	found, ok := v.shared().entries.Load(k)
	if !ok {
		return nil, ErrNotShown
	}

	e := found.(*shown)
	first := e.entry[0]
	node := ft.NewFSNode(ft.TFile)
	var all []slice
	switch isSmall := len(e.entry) == 1 && first.Size <= unixfs.MaxListedContent; {
	case first.kind == kindDir:
		return v.dirNode(ctx, k, e)
	case first.kind == kindLink, isSmall && ctx.Value(contentKey{}) != nil:
		if first.kind == kindLink {
			node = ft.NewFSNode(ft.TSymlink)
		}
		data, err := v.read(ctx, slice{&first.Piece, 0, first.Size})
		if err != nil {
			return nil, err
		}
		node.SetData(data)
	default:
		for i := range e.entry {
			all = append(all, slice{&e.entry[i].Piece, 0, e.entry[i].Size})
		}
	}
	return v.fileNode(k, withAttributes(node, first), all)
}

func withAttributes(node *ft.FSNode, l line) *ft.FSNode {
	if l.mode != 0 {
		node.SetMode(l.mode)
	}
	node.SetModTime(l.modTime)
	return node
}

func (v *view) fileNode(k cid.Cid, node *ft.FSNode, below []slice) (ipld.Node, error) {
	var links []*ipld.Link
	for _, s := range below {
		if s.size == 0 {
			continue
		}
		codec := uint64(cid.Raw)
		if s.size > leafSize {
			codec = cid.DagProtobuf
		}
		child := v.madeUp(codec, fmt.Appendf(s.Sum[:len(s.Sum):len(s.Sum)], " %d %d", s.offset, s.size))
		v.slices.Store(child, s)
		node.AddBlockSize(uint64(s.size))
		links = append(links, &ipld.Link{Cid: child, Size: uint64(s.size)})
	}
	return newNode(k, node, links)
}

func (v *view) sliceNode(ctx context.Context, k cid.Cid, s slice) (ipld.Node, error) {
	if s.size > leafSize {
		var leaves []slice
		for offset := 0; offset < s.size; offset += leafSize {
			leaves = append(leaves, slice{s.Piece, offset, min(leafSize, s.size-offset)})
		}
		return v.fileNode(k, ft.NewFSNode(ft.TFile), leaves)
	}

	data, err := v.read(ctx, s)
	if err != nil {
		return nil, err
	}
	block, err := blocks.NewBlockWithCid(data, k)
	return &merkledag.RawNode{Block: block}, err
}

func (v *view) dirNode(ctx context.Context, k cid.Cid, dir *shown) (ipld.Node, error) {
	if known := dir.dir.Load(); known != nil {
		return known, nil
	}
	entries, err := v.list(ctx, dir.entry)
	if err == nil {
		err = v.budget.keep(entries)
	}
	if err != nil {
		return nil, err
	}

	links := make([]*ipld.Link, len(entries))
	for i, e := range entries {
		links[i] = &ipld.Link{Name: e[0].name, Cid: v.show(e), Size: e.total()}
	}
	nd, err := newNode(k, withAttributes(ft.NewFSNode(ft.TDirectory), dir.entry[0]), links)
	if err != nil {
		return nil, err
	}
	dir.dir.Store(nd)
	return nd, nil
}

// list returns the entries of a directory.
func (v *view) list(ctx context.Context, dir entry) ([]entry, error) {
	size := 0
	for _, l := range dir {
		size += l.Size + minPadded
		if size > maxListing {
			return nil, errListing
		}
	}

	done, err := v.budget.parse(ctx, int64(size))
	if err != nil {
		return nil, err
	}
	defer done()

	texts := make([]string, len(dir))
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(parallelReads)
	for i := range dir {
		reading.Go(func() error {
			data, err := v.read(ctx, slice{&dir[i].Piece, 0, dir[i].Size})
			texts[i] = string(data)
			return err
		})
	}
	if err := reading.Wait(); err != nil {
		return nil, err
	}
	return parseListing(strings.Join(texts, ""), false)
}

// newNode returns a node with a given CID, which several goroutines can read.
func newNode(k cid.Cid, data *ft.FSNode, links []*ipld.Link) (*merkledag.ProtoNode, error) {
	encoded, err := data.GetBytes()
	if err != nil {
		return nil, err
	}
	nd := merkledag.NodeWithData(encoded)
	if err := errors.Join(nd.SetLinks(links), nd.SetCidBuilder(fixedCID(k))); err != nil {
		return nil, err
	}
	_, err = nd.EncodeProtobuf(false) // the node would otherwise do that later, without a lock
	return nd, err
}

// fixedCID is a cid.Builder that hashes nothing.
type fixedCID cid.Cid

func (k fixedCID) Sum([]byte) (cid.Cid, error)  { return cid.Cid(k), nil }
func (k fixedCID) GetCodec() uint64             { return cid.DagProtobuf }
func (k fixedCID) WithCodec(uint64) cid.Builder { return k }
