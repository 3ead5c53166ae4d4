package uplink

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/work/cache"
)

const (
	maxArrived  = 16 << 20 // in bytes
	maxAwaiting = 2 * time.Minute
)

// Arrivals has the latest blocks that copies have received, because Kubo holds the latest blocks of an import
// back. They answer only requests that follow a name. They are on no disk, so an audit must not see them.
type Arrivals struct {
	blocks *cache.Bytes[string] // by multihash

	mu      sync.Mutex
	copies  int           // number of running copies
	heard   time.Time     // when one of them has last received bytes
	changed chan struct{} // closed and replaced when a block arrives, or a copy ends
}

func newArrivals() *Arrivals {
	return &Arrivals{blocks: cache.NewBytes[string](maxArrived), changed: make(chan struct{})}
}

func (a *Arrivals) update(copies int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.copies += copies
	close(a.changed)
	a.changed = make(chan struct{})
}

// Expect says that blocks can arrive until end is called.
func (a *Arrivals) Expect() (end func()) {
	a.update(1)
	return func() { a.update(-1) }
}

// Progress says that a block is on its way.
func (a *Arrivals) Progress() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heard = time.Now()
}

// Add takes a block whose hash was checked.
func (a *Arrivals) Add(k cid.Cid, data []byte) {
	a.blocks.Add(string(k.Hash()), data, CacheTime)
	a.update(0)
}

func (a *Arrivals) get(k cid.Cid) ([]byte, bool) { return a.blocks.Get(string(k.Hash())) }

// await waits for a block for as long as copies receive anything.
func (a *Arrivals) await(ctx context.Context, k cid.Cid) ([]byte, bool) {
	for began := time.Now(); ctx.Err() == nil; {
		a.mu.Lock()
		changed := a.changed
		left := swarm.SilentTime - min(time.Since(began), time.Since(a.heard))
		isExpected := a.copies > 0 && left > 0 && time.Since(began) < maxAwaiting
		a.mu.Unlock()
		if data, ok := a.get(k); ok || !isExpected {
			return data, ok
		}

		select {
		case <-changed:
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
	return nil, false
}
