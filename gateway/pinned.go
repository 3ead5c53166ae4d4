package gateway

import (
	"context"
	"hash/maphash"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	indexTimeout     = time.Second // how long after the start of an update requests still wait for it
	indexPauseFactor = 10          // after an update, the index pauses this many times as long as the update took
	indexReads       = 4           // number of blocks that an update reads at the same time
)

// PinnedConfig contains the parts of the program that PinnedBlocks uses.
type PinnedConfig struct {
	State interface {
		PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	}
	Node interface {
		Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error]
		LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
	}
	Log *slog.Logger
}

// PinnedBlocks tells which blocks on this peer's IPFS node belong to a pin of the cluster. Strangers
// get no others, because the node also has the trash and garbage. It is safe for concurrent use.
//
// It remembers one pin for each block, and looks that pin up for each request. So a removal takes
// effect at once. The index is empty until the first request, and only requests cause updates.
type PinnedBlocks struct {
	cfg  PinnedConfig
	seed maphash.Seed
	wake chan struct{}

	indexed map[cid.Cid]bool // pins whose blocks are in roots; only Run uses it

	mu      sync.Mutex
	roots   map[uint64]*cid.Cid // maps the hash of a block to a pin that contains it
	stale   bool                // whether a pin in roots is gone; another pin may contain its blocks
	updated chan struct{}       // closed when requests should stop waiting for the next update
}

// NewPinnedBlocks returns an empty index. The caller must call Run.
func NewPinnedBlocks(cfg PinnedConfig) *PinnedBlocks {
	return &PinnedBlocks{
		cfg: cfg, seed: maphash.MakeSeed(), wake: make(chan struct{}, 1),
		indexed: map[cid.Cid]bool{}, roots: map[uint64]*cid.Cid{}, updated: make(chan struct{}),
	}
}

// Has reports whether a block belongs to a pin of the cluster. If it does not know, it returns
// false. Call it only for blocks that the node has, because other blocks cause needless updates.
func (x *PinnedBlocks) Has(ctx context.Context, k cid.Cid) bool {
	if x.isKnown(ctx, k) || x.IsPinned(ctx, k) {
		return true
	}
	x.mu.Lock()
	updated := x.updated
	x.mu.Unlock()
	wait.Signal(x.wake)
	select {
	case <-updated:
	case <-ctx.Done():
	case <-time.After(indexTimeout): // Run may have ended
	}
	return x.isKnown(ctx, k)
}

// IsPinned reports whether the cluster has a pin of exactly this CID.
func (x *PinnedBlocks) IsPinned(ctx context.Context, c cid.Cid) bool {
	return len(x.pinsOf(ctx, c)) > 0
}

func (x *PinnedBlocks) isRecursive(ctx context.Context, c cid.Cid) bool {
	return slices.ContainsFunc(x.pinsOf(ctx, c), func(p pinset.Pin) bool { return p.Mode == pinset.Recursive })
}

// pinsOf returns the pins of a CID that have not expired.
func (x *PinnedBlocks) pinsOf(ctx context.Context, c cid.Cid) []pinset.Pin {
	pins, err := x.cfg.State.PinsOf(ctx, c)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(pins), func(p pinset.Pin) bool { return p.Expired(time.Now()) })
}

// hash ignores the codec, because the index of a split pin links to all blocks as raw ones.
func (x *PinnedBlocks) hash(k cid.Cid) uint64 { return maphash.Bytes(x.seed, k.Hash()) }

func (x *PinnedBlocks) isKnown(ctx context.Context, k cid.Cid) bool {
	x.mu.Lock()
	root := x.roots[x.hash(k)]
	x.mu.Unlock()
	if root == nil {
		return false
	}
	if x.isRecursive(ctx, *root) {
		return true
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	x.stale = true
	return false
}

// Run updates the index when a request needs it, until ctx ends.
func (x *PinnedBlocks) Run(ctx context.Context) error {
	for {
		select {
		case <-x.wake:
		case <-ctx.Done():
			return nil
		}

		start := time.Now()
		updated := x.updated // only Run changes it
		release := sync.OnceFunc(func() { close(updated) })
		slow := time.AfterFunc(indexTimeout, release)
		if err := x.update(ctx); err != nil && ctx.Err() == nil {
			x.cfg.Log.Debug("cannot list the pins of the IPFS node, so strangers may not get new files", "err", err)
		}

		slow.Stop()
		release()
		x.pause(ctx, indexPauseFactor*time.Since(start))
	}
}

// pause waits between two updates. Only near its end do requests wait for the next update.
func (x *PinnedBlocks) pause(ctx context.Context, d time.Duration) {
	end := min(d, indexTimeout/2)
	_ = wait.Sleep(ctx, d-end) // fails if ctx ends
	x.mu.Lock()
	x.updated = make(chan struct{})
	x.mu.Unlock()
	_ = wait.Sleep(ctx, end)
}

// update adds the pins that are new on the node. After a removal, it reads all pins again.
func (x *PinnedBlocks) update(ctx context.Context) error {
	x.mu.Lock()
	stale := x.stale
	x.stale = false
	x.mu.Unlock()
	if stale {
		x.forgetRemoved(ctx)
	}

	var fresh []cid.Cid
	for pin, err := range x.cfg.Node.Pins(ctx) {
		if err != nil {
			return err
		}
		if pin.Mode == pinset.Recursive && !x.indexed[pin.CID] && x.isRecursive(ctx, pin.CID) {
			fresh = append(fresh, pin.CID)
		}
	}

	walked := map[cid.Cid]bool{} // versions share most of their blocks
	for _, root := range fresh {
		if err := x.add(ctx, root, walked); err != nil {
			x.cfg.Log.Debug("cannot read a pin, so strangers get only a part of it", "cid", root, "err", err)
			clear(walked)
			continue
		}
		x.indexed[root] = true
	}
	return nil
}

// forgetRemoved drops the blocks of removed pins, and has all other pins read again.
func (x *PinnedBlocks) forgetRemoved(ctx context.Context) {
	maps.DeleteFunc(x.indexed, func(root cid.Cid, _ bool) bool { return !x.isRecursive(ctx, root) })
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.roots, func(_ uint64, root *cid.Cid) bool { return !x.indexed[*root] })
	clear(x.indexed)
}

// add makes root the pin of its blocks, except below those in walked. It does not read the
// leaves of files.
func (x *PinnedBlocks) add(ctx context.Context, root cid.Cid, walked map[cid.Cid]bool) error {
	note := func(k cid.Cid) {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.roots[x.hash(k)] = &root
	}

	isNew := func(k cid.Cid) bool {
		if walked[k] {
			return false
		}
		note(k)
		if k.Type() == cid.Raw {
			return false
		}
		walked[k] = true
		return true
	}

	return dagwalk.Walk(ctx, root, indexReads, isNew, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		data, err := x.cfg.Node.LocalBlock(ctx, l.CID)
		if err != nil {
			return nil, err
		}
		links, err := dagwalk.Links(l.CID, data)
		leaves := map[cid.Cid]bool{}
		for _, leaf := range dagwalk.Leaves(l.CID, data) {
			leaves[leaf] = true
			note(leaf)
		}
		return slices.DeleteFunc(links, func(l pinset.Link) bool { return leaves[l.CID] }), err
	})
}
