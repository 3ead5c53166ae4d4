package ipfsnode

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/exchange"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// lossyBitswap loses the first requests, and answers a later one after a delay.
type lossyBitswap struct {
	exchange.SessionExchange
	loses int
	delay time.Duration
	block blocks.Block
}

func (x *lossyBitswap) NewSession(context.Context) exchange.Fetcher { return x }

func (x *lossyBitswap) GetBlock(ctx context.Context, _ cid.Cid) (blocks.Block, error) {
	x.loses--
	if x.loses >= 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	select {
	case <-time.After(x.delay):
		return x.block, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestFetcherRepeatsLostRequests(t *testing.T) {
	nd := merkledag.NewRawNode([]byte("x"))
	for _, tc := range []struct {
		name  string
		loses int
		delay time.Duration
		took  time.Duration
	}{
		{"at once", 0, time.Millisecond, time.Millisecond},
		{"slow", 0, retryAfter * 3 / 2, retryAfter*5/2 + cancelTime},
		{"lost twice", 2, time.Second, 3*retryAfter + 2*cancelTime + time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFetcher(&lossyBitswap{loses: tc.loses, delay: tc.delay, block: nd}, newSearches(Config{}), 0)
			start := time.Now()
			if b, err := f.GetBlock(t.Context(), nd.Cid()); err != nil || !b.Cid().Equals(nd.Cid()) {
				t.Errorf("%s: GetBlock = %v, %v; want %s", tc.name, b, err, nd.Cid())
			}
			if took := time.Since(start); took != tc.took {
				t.Errorf("%s: took %v, want %v", tc.name, took, tc.took)
			}
		})
	}
}

// forgetfulBitswap has lost the request for a block. Like the real one, it sends a new request
// only after all who wanted the block have given up.
type forgetfulBitswap struct {
	exchange.SessionExchange
	block     blocks.Block
	waiting   atomic.Int32
	cancelled atomic.Bool
}

func (x *forgetfulBitswap) NewSession(context.Context) exchange.Fetcher { return x }

func (x *forgetfulBitswap) GetBlock(ctx context.Context, _ cid.Cid) (blocks.Block, error) {
	if x.cancelled.Load() {
		return x.block, nil
	}
	x.waiting.Add(1)
	<-ctx.Done()
	if x.waiting.Add(-1) == 0 {
		x.cancelled.Store(true)
	}
	return nil, ctx.Err()
}

func TestFetcherRepeatsLostRequestOfTwoCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nd := merkledag.NewRawNode([]byte("x"))
		f := newFetcher(&forgetfulBitswap{block: nd}, newSearches(Config{}), 0)
		ctx, cancel := context.WithTimeout(t.Context(), 2*retryAfter)
		defer cancel()

		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() {
				if _, err := f.GetBlock(ctx, nd.Cid()); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(retryAfter / 3)
		}

		wg.Wait()
		if len(f.wants) > 0 {
			t.Error("the fetcher still remembers the block")
		}
	})
}

func TestFetchAfterSessionHasEnded(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	session := testNode(t).swarm.fetcher.NewSession(ctx)
	cancel()
	if _, err := session.GetBlock(t.Context(), merkledag.NewRawNode([]byte("x")).Cid()); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
}

// Bitswap never sends an empty block.
func TestPinEmptyFile(t *testing.T) {
	a, b := testNode(t), testNode(t)
	connect(t, a, b)
	raw := true
	dir := files.NewMapDirectory(map[string]files.Node{"d": files.NewMapDirectory(map[string]files.Node{
		"empty": files.NewBytesFile(nil), "full": files.NewBytesFile([]byte("x")),
	})})
	root := add(t, a, dir, pinset.AddOptions{CIDVersion: 1, RawLeaves: &raw}, "p")
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()

	if err := b.Pin(ctx, root, pinset.PinOptions{}); err != nil {
		t.Fatal(err)
	}
	if got := read(t, b, root.String()+"/empty"); len(got) != 0 {
		t.Errorf("the empty file has %d bytes", len(got))
	}
}
