package paths

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/singleflight"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

const (
	parallelWalks = 16
	maxCached     = 8 << 20          // size of the blocks that a resolver keeps decoded, in bytes
	blockTimeout  = 20 * time.Second // for a member that hangs
	maxReason     = 300              // length of Resolution.Wrong, in bytes
)

// awaited is a folder block that a path needs next.
type awaited struct{ root, linked cid.Cid }

// hasCopy reports whether a connected member reports the block, or a pin that contains it.
func (ct *Controller) hasCopy(ctx context.Context, a awaited) bool {
	isThere := func(h pinset.Holding) bool {
		return h.HasData() && (h.Peer == ct.cfg.Self || ct.members.Connected()[h.Peer])
	}
	for _, c := range slices.Compact([]cid.Cid{pinset.BlockCID(a.linked), a.linked, a.root}) {
		if s, err := ct.cfg.Status.ReportedCopies(ctx, c); err == nil && slices.ContainsFunc(s.Holdings, isThere) {
			return true
		}
	}
	return false
}

// resolver follows many paths, and reads a block that they share only once.
type resolver struct {
	read    func(context.Context, awaited) ([]byte, error)
	reading singleflight.Group

	mu      sync.Mutex // held by each walk, except while it waits: nodes are not safe for concurrent use
	nodes   map[cid.Cid]ipld.Node
	cached  int                // size of nodes, in bytes
	sizes   map[cid.Cid]uint64 // of all blocks that were read, by their raw CIDs
	missing map[awaited]bool
}

var errAwaited = errors.New("no member has sent the block")

func resolverOf(read func(context.Context, awaited) ([]byte, error)) *resolver {
	return &resolver{read: read, nodes: map[cid.Cid]ipld.Node{}, sizes: map[cid.Cid]uint64{}, missing: map[awaited]bool{}}
}

func readNothing(context.Context, awaited) ([]byte, error) { return nil, errAwaited }

// readAny asks this peer's node and the members for a block.
func (ct *Controller) readAny(ctx context.Context, a awaited) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, blockTimeout)
	defer cancel()
	return ct.cfg.Block(ctx, cid.Undef, a.linked)
}

// readReported is like readAny, but costs no request for a block that nobody has reported.
func (ct *Controller) readReported(ctx context.Context, a awaited) ([]byte, error) {
	if !ct.hasCopy(ctx, a) {
		return nil, errAwaited
	}
	return ct.readAny(ctx, a)
}

// resolve follows a path as far as the members have its blocks. If the result does not exist, it has
// the folders up to the first missing one.
func (r *resolver) resolve(ctx context.Context, at pinset.Address) pinset.Resolution {
	r.mu.Lock()
	defer r.mu.Unlock()

	at = at.V1()
	at.IsURL = true // a stored path is always tried as that of a URL, too; see pinset.Address.Meanings
	w := &walk{resolver: r, root: at.Root}
	target, reading, err := cluster.Follow(ctx, w, at)
	found := pinset.Resolution{Folders: w.folders}
	switch {
	case w.isStuck, ctx.Err() != nil:
	case err != nil:
		if wrong, ok := errors.AsType[cluster.WrongPath](err); ok {
			err = wrong
		}
		text := pinset.Message(err)
		found.Wrong = strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
	default:
		found.Target = target.String()
		found.Reading = uint8(reading)
	}
	return found
}

// node returns a block, or errAwaited. r.mu must be held, and is released meanwhile.
func (r *resolver) node(ctx context.Context, a awaited) (ipld.Node, error) {
	if nd := r.nodes[a.linked]; nd != nil {
		return nd, nil
	}
	if r.missing[a] {
		return nil, errAwaited
	}

	r.mu.Unlock()
	result, err, _ := r.reading.Do(a.linked.KeyString(), func() (any, error) { return r.read(ctx, a) })
	r.mu.Lock()
	if err != nil {
		r.missing[a] = true
		return nil, errAwaited
	}
	if nd := r.nodes[a.linked]; nd != nil {
		return nd, nil
	}

	data := result.([]byte)
	r.sizes[pinset.BlockCID(a.linked)] = uint64(len(data))
	nd, err := dagblock.Decode(a.linked, data)
	if err != nil {
		return nil, fmt.Errorf("%s is not a folder that pinfold can read", a.linked)
	}

	r.cached += len(data)
	if r.cached > maxCached {
		clear(r.nodes)
		r.cached = len(data)
	}
	r.nodes[a.linked] = nd
	return nd, nil
}

// walk notes the blocks that one path needs.
type walk struct {
	ipld.DAGService // nil, because following a path only calls Get

	resolver *resolver
	root     cid.Cid
	folders  []string
	isStuck  bool // whether the last folder is missing
}

func (w *walk) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	if err := cluster.CheckData(k); err != nil {
		return nil, err
	}
	if text := k.String(); !slices.Contains(w.folders, text) {
		if len(w.folders) == pinset.MaxFolders {
			return nil, fmt.Errorf("it leads through more than %d blocks", pinset.MaxFolders)
		}
		w.folders = append(w.folders, text)
	}

	nd, err := w.resolver.node(ctx, awaited{w.root, k})
	w.isStuck = errors.Is(err, errAwaited)
	return nd, err
}
