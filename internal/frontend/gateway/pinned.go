package gateway

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	indexTimeout   = time.Second // how long after the start of an update requests still wait for it
	indexRetry     = time.Minute // time until a failed update is repeated
	publicInterval = time.Minute // time between two checks whether this peer serves strangers, unless one asks
)

// PinnedConfig contains the components that PinnedBlocks uses.
type PinnedConfig struct {
	State interface {
		PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	}
	Node interface {
		LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
		// IsLeaf reports whether a block is known to have no links, without reading it.
		IsLeaf(c cid.Cid) bool
	}
	Store  ds.Batching
	Public func(context.Context) bool // reports whether this peer serves strangers
	Log    *slog.Logger
}

// Copies tells which DAGs this peer keeps for the cluster; see tracker.Tracker.
type Copies interface {
	WholeCopies(ctx context.Context) iter.Seq2[cid.Cid, error]
	HasCopy(ctx context.Context, c cid.Cid) (exists, whole bool, err error)
	WatchCopies(changed func(cid.Cid))
}

// PinnedBlocks tells which blocks on this peer's IPFS node belong to a pin of the cluster. Strangers
// get no others, because the node also has the trash, garbage and its owner's files. It is safe for
// concurrent use.
//
// It adds each copy to an index on disk once the copy is complete. A request finds the copies with
// its block there, and looks their pins up. So a removal takes effect at once. The index is
// updated only while this peer serves strangers.
type PinnedBlocks struct {
	cfg   PinnedConfig
	index linkIndex
	wake  chan struct{}

	mu      sync.Mutex
	changed map[cid.Cid]bool // copies that wait for the next update; nil if that must look at all
	began   time.Time        // start of the running update, or zero
	updated chan struct{}    // closed and replaced after each update
}

// NewPinnedBlocks opens the index. The caller must call Run.
func NewPinnedBlocks(cfg PinnedConfig) *PinnedBlocks {
	x := &PinnedBlocks{cfg: cfg, wake: make(chan struct{}, 1), updated: make(chan struct{})}
	recent, _ := lru.New[blockID, cid.Cid](recentParents) // fails only if the size is not positive
	x.index = linkIndex{store: cfg.Store, read: x.children, recent: recent}
	return x
}

// copyChanged tells that the result of Copies.HasCopy has changed. It does not block.
func (x *PinnedBlocks) copyChanged(root cid.Cid) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.changed != nil {
		x.changed[root] = true
		wait.Signal(x.wake)
	}
}

// Has reports whether a block belongs to a pin of the cluster. If it does not know, it returns false.
func (x *PinnedBlocks) Has(ctx context.Context, k cid.Cid) bool {
	isPinned := func(root cid.Cid) bool { return x.isRecursive(ctx, root) }
	for timeout := time.After(indexTimeout); ; {
		updated := x.nextUpdate() // first, because an update can end during the search
		if x.index.contains(ctx, k, isPinned) || x.IsPinned(ctx, k) {
			return true
		}
		if updated == nil {
			return false
		}

		select {
		case <-updated:
		case <-timeout:
			return x.index.contains(ctx, k, isPinned)
		case <-ctx.Done():
			return false
		}
	}
}

// nextUpdate returns a channel that is closed after an update, or nil if none is worth waiting for.
func (x *PinnedBlocks) nextUpdate() <-chan struct{} {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch running := !x.began.IsZero(); {
	case running && time.Since(x.began) > indexTimeout:
		return nil
	case running, len(x.changed) > 0:
		return x.updated
	case x.changed == nil: // the cluster has just become public
		wait.Signal(x.wake)
		return x.updated
	}
	return nil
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

// Run keeps the index in step with the copies until ctx ends.
func (x *PinnedBlocks) Run(ctx context.Context, copies Copies) error {
	copies.WatchCopies(x.copyChanged)

	note := logs.Retrying(x.cfg.Log, "list the blocks of all copies for strangers")
	var retry time.Time // when to look at all copies again; zero unless an update has failed
	_ = wait.Loop{Wake: x.wake}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if !x.cfg.Public(ctx) {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.changed = nil
			return publicInterval, nil
		}

		changed := x.beginUpdate()
		defer x.endUpdate()
		if !retry.IsZero() && time.Now().After(retry) {
			changed = nil
			retry = time.Time{}
		}

		began := time.Now()
		err := x.update(ctx, copies, changed)
		if retry.IsZero() { // until the retry, an update says nothing about the copy that has failed
			note(ctx, err)
		}
		if err != nil && retry.IsZero() {
			retry = time.Now().Add(max(indexRetry, 10*time.Since(began)))
		}
		return publicInterval, nil
	})
	return nil
}

func (x *PinnedBlocks) beginUpdate() (changed map[cid.Cid]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	changed = x.changed
	x.changed = map[cid.Cid]bool{}
	x.began = time.Now()
	return changed
}

func (x *PinnedBlocks) endUpdate() {
	x.mu.Lock()
	defer x.mu.Unlock()
	close(x.updated)
	x.updated = make(chan struct{})
	x.began = time.Time{}
}

// update looks at the changed copies, or at all if changed is nil. It goes on after an error. It adds
// before it removes, so that it need not read again what a new version shares with an old one.
func (x *PinnedBlocks) update(ctx context.Context, copies Copies, changed map[cid.Cid]bool) (failed error) {
	added := copies.WholeCopies(ctx)
	removed := x.index.roots(ctx, "")
	if changed != nil {
		added = func(yield func(cid.Cid, error) bool) {
			maps.Keys(changed)(func(root cid.Cid) bool { return yield(root, nil) })
		}
		removed = added
	}

	for root, err := range added {
		whole := false
		if err == nil {
			_, whole, err = copies.HasCopy(ctx, root)
		}
		if err == nil && whole {
			err = x.index.add(ctx, root)
		}
		failed = cmp.Or(failed, err)
	}

	for root, err := range removed {
		exists := false // a damaged copy exists, and keeps its entries
		if err == nil {
			exists, _, err = copies.HasCopy(ctx, root)
		}
		if err == nil && !exists {
			err = x.index.remove(ctx, root)
		}
		failed = cmp.Or(failed, err)
	}
	return failed
}

// children implements linkIndex.read.
func (x *PinnedBlocks) children(ctx context.Context, k cid.Cid) (inner, leaves []dagwalk.Ref, err error) {
	if x.cfg.Node.IsLeaf(k) {
		return nil, nil, nil
	}
	data, err := x.cfg.Node.LocalBlock(ctx, k)
	if err != nil {
		return nil, nil, err
	}
	links, _ := dagwalk.Links(k, data) // another attempt would not know the format either

	chunks := dagwalk.Set{}
	for _, chunk := range dagwalk.Leaves(k, data) {
		chunks.Visit(chunk)
	}
	for _, l := range dagwalk.NewLinks(dagwalk.Refs(links), dagwalk.Set{}.Visit) {
		if chunks.Has(l.CID) || x.cfg.Node.IsLeaf(l.CID) {
			leaves = append(leaves, l)
		} else {
			inner = append(inner, l)
		}
	}
	return inner, leaves, nil
}
