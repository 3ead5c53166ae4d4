// Package unsynced keeps new copies from counting while a power cut of the IPFS node's computer could destroy them.
//
// Operating systems write their cache within about half a minute. So a copy counts a minute after its last block, if
// the node's computer has run all that time. An unbroken connection shows that. Without one, the blocks are read first.
package unsynced

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	// Wait is the time from the last block of a copy until it counts.
	Wait = time.Minute

	// BeatInterval is the time between two signs of life from the node.
	BeatInterval = 2 * time.Second

	// resumeTime covers a fetch that a restart has interrupted. The next one takes its torn blocks for whole ones.
	resumeTime = 5 * time.Minute

	retryTime = 10 * time.Second
	prefix    = "/tracker/unsynced"
)

// Node is a Kubo.
type Node interface {
	// IsKnownToSync reports whether the data of a pin is on the disk when the pin returns. It is usually quick.
	IsKnownToSync(ctx context.Context) bool
	// Beat calls beat at intervals, for as long as one connection lasts.
	Beat(ctx context.Context, interval time.Duration, beat func()) error
}

// Config is what Copies needs.
type Config struct {
	Node  Node         // nil if the node always syncs
	Store ds.Datastore // that of the ledger, so that no entry reaches the disk before its key here

	// IsHeld reports whether the ledger has a copy, and IsIntact reads all its blocks.
	IsHeld, IsIntact func(context.Context, cid.Cid) bool
	// OnEnd is called when a copy no longer waits.
	OnEnd func(cid.Cid)
}

type term struct {
	unbrokenFrom time.Time // the connection must be at least this old; zero after a restart of the peer
	due          time.Time
}

// Copies are the copies that wait. It is safe for concurrent use.
type Copies struct {
	cfg Config

	writeMu sync.Mutex // keeps the keys in step with waits
	mu      sync.Mutex
	waits   map[cid.Cid]term

	firstBeat, lastBeat time.Time // of the present connection
}

// Open returns the copies that were waiting when the peer stopped.
func Open(ctx context.Context, cfg Config) (*Copies, error) {
	c := &Copies{cfg: cfg, waits: map[cid.Cid]term{}}
	for e, err := range ds.QueryIter(ctx, cfg.Store, query.Query{Prefix: prefix, KeysOnly: true}) {
		if err != nil {
			return nil, err
		}
		if k, err := cid.Decode(ds.RawKey(e.Key).BaseNamespace()); err == nil {
			c.waits[k] = term{due: time.Now().Add(Wait)}
		}
	}
	return c, nil
}

func keyOf(k cid.Cid) ds.Key { return ds.RawKey(prefix + "/" + k.String()) }

// MustWait reports whether a new copy would wait.
func (c *Copies) MustWait(ctx context.Context) bool {
	return c.cfg.Node != nil && !c.cfg.Node.IsKnownToSync(ctx)
}

// Begin is called before the ledger records a new copy, whose first block has come after the given time.
func (c *Copies) Begin(ctx context.Context, k cid.Cid, began time.Time) error {
	if !c.MustWait(ctx) {
		return nil
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()

	c.mu.Lock()
	c.waits[k] = term{began.Add(-resumeTime), time.Now().Add(Wait)}
	c.mu.Unlock()
	return c.cfg.Store.Put(ctx, keyOf(k), []byte{1})
}

// Has reports whether the copy of a CIDv1 waits.
func (c *Copies) Has(k cid.Cid) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.waits[k]
	return found
}

// All returns the CIDs for which Has is true.
func (c *Copies) All() []cid.Cid {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.waits))
}

// Run ends the waits until ctx ends.
func (c *Copies) Run(ctx context.Context) error {
	var listening sync.WaitGroup
	defer listening.Wait()
	if c.cfg.Node != nil {
		listening.Go(func() { c.listen(ctx) })
	}

	for wait.Sleep(ctx, BeatInterval) == nil {
		c.mu.Lock()
		waits := maps.Clone(c.waits)
		c.mu.Unlock()
		for k, w := range waits {
			c.endIfDue(ctx, k, w)
		}
		if c.cfg.Node == nil && len(waits) == 0 { // the waits of an earlier node are over
			return nil
		}
	}
	return ctx.Err()
}

func (c *Copies) listen(ctx context.Context) {
	for ctx.Err() == nil {
		first := time.Time{}
		if c.MustWait(ctx) {
			_ = c.cfg.Node.Beat(ctx, BeatInterval, func() { // without beats, all copies are read
				c.mu.Lock()
				defer c.mu.Unlock()
				first = cmp.Or(first, time.Now())
				c.firstBeat, c.lastBeat = first, time.Now()
			})
		}
		_ = wait.Sleep(ctx, Wait) // fails if ctx ends
	}
}

func (c *Copies) endIfDue(ctx context.Context, k cid.Cid, w term) {
	if time.Now().Before(w.due) {
		return
	}
	c.mu.Lock()
	isUnbroken := c.firstBeat.Before(w.unbrokenFrom) && time.Since(c.lastBeat) < 3*BeatInterval
	isProven := isUnbroken && c.lastBeat.After(w.due)
	c.mu.Unlock()
	if isUnbroken && !isProven { // the next beat decides
		return
	}
	isOver := isProven || !c.cfg.IsHeld(ctx, k) || c.cfg.IsIntact(ctx, k)

	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.mu.Lock()
	isOver = isOver && c.waits[k] == w
	if isOver {
		delete(c.waits, k)
	} else if c.waits[k] == w {
		c.waits[k] = term{due: time.Now().Add(retryTime)}
	}
	c.mu.Unlock()

	if isOver {
		_ = c.cfg.Store.Delete(ctx, keyOf(k)) // after an error, the copy waits again at the next start
		c.cfg.OnEnd(k)
	}
}
