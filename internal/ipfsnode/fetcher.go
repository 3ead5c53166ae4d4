package ipfsnode

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/boxo/exchange"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/pinset"
)

const (
	// retryAfter is the time before the first repetition of a request. It doubles each
	// time.
	retryAfter = 10 * time.Second
	// cancelTime is the maximum time that bitswap gets to cancel a request.
	cancelTime = 100 * time.Millisecond
	// maxParallelFetches is the number of blocks of a DAG that are fetched at the same time.
	// With blocks of 256 KiB and a latency of 100 ms, 32 blocks allow 80 MB/s.
	maxParallelFetches = 32
)

// fetcher fetches blocks over bitswap. It repeats requests that have no response, because
// the bitswap of boxo v0.43.0 can lose a request for a block when another request for the same block is
// cancelled (github.com/ipfs/boxo/issues/1064).
type fetcher struct {
	exchange.SessionExchange
	searches   *searches
	limiter    *rate.Limiter
	retryAfter time.Duration

	mu    sync.Mutex
	wants map[cid.Cid]*want
}

// newFetcher returns a fetcher that receives at most bytesPerSecond, where 0 means no limit.
func newFetcher(bitswap exchange.SessionExchange, searches *searches, bytesPerSecond uint64) *fetcher {
	return &fetcher{SessionExchange: bitswap, searches: searches, limiter: newLimiter(bytesPerSecond), retryAfter: retryAfter, wants: map[cid.Cid]*want{}}
}

// want is shared by all callers that wait for one block. They must give up and ask again at the
// same moment, because bitswap repeats a request only after nobody has wanted the block.
type want struct {
	callers  int
	timeout  time.Duration // of the current attempt
	deadline time.Time     // of the current attempt
}

// join adds a caller to those who wait for a block, until it calls leave.
func (f *fetcher) join(c cid.Cid) (w *want, leave func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w = f.wants[c]
	if w == nil {
		w = &want{timeout: f.retryAfter, deadline: time.Now().Add(f.retryAfter)}
		f.wants[c] = w
	}

	w.callers++
	return w, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		w.callers--
		if w.callers == 0 {
			delete(f.wants, c)
		}
	}
}

// attempt returns when the current attempt starts and ends. If the last one is over, the next
// one starts after bitswap has had time to cancel it.
func (f *fetcher) attempt(w *want) (start, deadline time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); !now.Before(w.deadline) {
		w.timeout *= 2
		w.deadline = now.Add(cancelTime + w.timeout)
	}
	return w.deadline.Add(-w.timeout), w.deadline
}

// GetBlock implements exchange.Fetcher.
func (f *fetcher) GetBlock(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return f.NewSession(ctx).GetBlock(ctx, c)
}

// GetBlocks implements exchange.Fetcher.
func (f *fetcher) GetBlocks(ctx context.Context, cids []cid.Cid) (<-chan blocks.Block, error) {
	return f.NewSession(ctx).GetBlocks(ctx, cids)
}

// NewSession implements exchange.SessionExchange. The session ends when ctx ends.
func (f *fetcher) NewSession(ctx context.Context) exchange.Fetcher {
	return f.newSession(ctx, undecided)
}

func (f *fetcher) newSession(ctx context.Context, first audience) fetchSession {
	asked := make(chan audience, 1)
	asked <- first
	return fetchSession{f, ctx, f.SessionExchange.NewSession(ctx), asked}
}

// fetchSession fetches blocks that belong together, such as those of one DAG. Bitswap
// first asks the peers that have already sent some of these blocks.
type fetchSession struct {
	f       *fetcher
	ctx     context.Context
	bitswap exchange.Fetcher
	asked   chan audience // see searches.decide
}

// GetBlock implements exchange.Fetcher.
func (s fetchSession) GetBlock(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	if ctx.Value(offlineKey{}) != nil {
		return nil, pinset.Wrap(pinset.KindNotFound, ipld.ErrNotFound{Cid: c}, "fetch %s", c)
	}
	w, leave := s.f.join(c)
	defer leave()

	for isAgain := false; ; isAgain = true {
		start, deadline := s.f.attempt(w)
		time.Sleep(time.Until(start))
		s.f.searches.decide(ctx, c, s.asked, isAgain)
		limited, cancel := context.WithDeadline(ctx, deadline)
		b, err := s.bitswap.GetBlock(limited, c)
		expired := limited.Err() != nil
		cancel()
		switch {
		case err == nil:
			_ = waitBytes(ctx, s.f.limiter, len(b.RawData())) // ignore the error, because the block has arrived even if ctx has ended
			return b, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case s.ctx.Err() != nil: // the session can end a moment before ctx, because a parent context ends before its children
			return nil, s.ctx.Err()
		case !expired:
			return nil, pinset.Errorf(pinset.KindUnavailable, "fetch block %s: %w", c, err)
		}
	}
}

// GetBlocks implements exchange.Fetcher.
func (s fetchSession) GetBlocks(ctx context.Context, cids []cid.Cid) (<-chan blocks.Block, error) {
	out := make(chan blocks.Block)
	go func() {
		defer close(out)
		var g errgroup.Group
		g.SetLimit(maxParallelFetches)
		for _, c := range cids {
			g.Go(func() error {
				b, err := s.GetBlock(ctx, c)
				if err != nil {
					return err
				}
				select {
				case out <- b:
				case <-ctx.Done():
				}
				return nil
			})
		}
		_ = g.Wait() // ignore the error, because the caller notices which blocks it has not received
	}()
	return out, nil
}

type offlineKey struct{}

// Offline returns a context with which the node does not fetch any blocks from other
// nodes.
func (n *Node) Offline(ctx context.Context) context.Context {
	return context.WithValue(ctx, offlineKey{}, true)
}
