package pinner

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// The owner of this peer's IPFS node can have pinned a CID by hand. That pin counts as a copy, but the owner can
// remove it at any time. A fallback is pinfold's own pin of a tiny block that links to the data, so the data stays
// then. Here and in wait.go, "the owner's pin" always means that pin on the node.

// headStart is how long a wait lets the first try for a fallback run before it counts the copies.
const headStart = 2 * time.Second

// startFallback tries to make a fallback before a wait. If this peer is no holder, the pin of the node's owner
// counts as a copy only with a fallback. A node that fails or hangs does not matter yet, because other members can
// make the copies. await waits for the end of the try, and stop cancels it.
func (pn *Pinner) startFallback(ctx context.Context, k cid.Cid) (await, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = pn.cfg.Tracker.AddFallback(ctx, k) // requireFallbacks reports an error that matters
	}()

	select {
	case <-done:
	case <-time.After(headStart):
	}
	await = func() { <-done }
	return await, func() {
		cancel()
		await()
	}
}

// requireFallbacks ends a wait that has succeeded. The owner's pin can have appeared during the wait, or
// can be that of an alias's target.
func (pn *Pinner) requireFallbacks(ctx context.Context, s pinset.Summary) error {
	if s.Path == nil {
		return pn.cfg.Tracker.RequireFallback(ctx, s.CID)
	}
	for _, needed := range s.Path.Pins {
		if err := pn.cfg.Tracker.RequireFallback(ctx, needed.CID); err != nil {
			return err
		}
	}
	return nil
}

// fallbackQueue makes fallbacks in the background, so that a request is answered while the IPFS node hangs.
// A restart empties the queue, and Check then fills it again.
type fallbackQueue struct {
	tracker Tracker
	log     *slog.Logger
	wake    chan struct{}

	mu   sync.Mutex
	due  map[cid.Cid]time.Time // when to try next; a CID stays here until it has its fallback, or needs none
	made map[cid.Cid]bool      // the CIDs whose fallbacks the node has confirmed since the start
}

// retryPause is the time until the next try for a fallback that has failed.
const retryPause = 30 * time.Second

func newFallbackQueue(tracker Tracker, log *slog.Logger) *fallbackQueue {
	return &fallbackQueue{tracker: tracker, log: log, wake: make(chan struct{}, 1), due: map[cid.Cid]time.Time{}, made: map[cid.Cid]bool{}}
}

func (q *fallbackQueue) add(k cid.Cid) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due[k] = time.Now()
	wait.Signal(q.wake)
}

func (q *fallbackQueue) state(k cid.Cid) (isQueued, isMade bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	_, isQueued = q.due[k]
	return isQueued, q.made[k]
}

func (q *fallbackQueue) run(ctx context.Context) error {
	return wait.Loop{Wake: q.wake}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		q.mu.Lock()
		round := maps.Clone(q.due)
		q.mu.Unlock()

		for k, due := range round {
			if !due.After(time.Now()) && ctx.Err() == nil {
				q.try(ctx, k)
			}
		}
		if len(round) == 0 {
			return wait.UntilWoken, nil
		}
		return retryPause, nil
	})
}

func (q *fallbackQueue) try(ctx context.Context, k cid.Cid) {
	retry := time.Now().Add(retryPause)
	q.mu.Lock()
	q.due[k] = retry
	q.mu.Unlock()

	if err := q.tracker.AddFallback(ctx, k); err != nil {
		q.log.Debug("cannot pin a fallback, will retry", "cid", k, "err", err)
		return
	}
	_, isOrdered, _ := q.tracker.OwnersPin(ctx, k) // after an error, Check adds the CID again

	q.mu.Lock()
	defer q.mu.Unlock()
	if isOrdered {
		q.made[k] = true
	}
	if q.due[k].Equal(retry) { // otherwise a further request has come, which may need more of the data
		delete(q.due, k)
	}
}
