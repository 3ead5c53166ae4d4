package gateway

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	dssync "github.com/ipfs/go-datastore/sync"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// holder is the pinset, the node, the copies and the datastore of a PinnedBlocks.
type holder struct {
	ds.Batching
	blocks  *PinnedBlocks
	changed func(cid.Cid)

	mu             sync.Mutex
	nodes          map[cid.Cid]ipld.Node
	pinned, copies map[cid.Cid]bool
	private        bool
	reads, writes  int
	failAt         int // number of the write that fails
}

func newHolder() *holder {
	h := &holder{Batching: dssync.MutexWrap(ds.NewMapDatastore()), nodes: map[cid.Cid]ipld.Node{}, pinned: map[cid.Cid]bool{}, copies: map[cid.Cid]bool{}}
	h.open()
	return h
}

func (h *holder) open() {
	h.changed = func(cid.Cid) {}
	h.blocks = NewPinnedBlocks(PinnedConfig{State: h, Node: h, Store: h, Log: slog.New(slog.DiscardHandler), Public: func(context.Context) bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return !h.private
	}})
}

func (h *holder) start(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	h.open()
	go h.blocks.Run(ctx, h)
	synctest.Wait()
	return cancel
}

func (h *holder) block(data string, children ...cid.Cid) cid.Cid {
	nd := merkledag.NodeWithData([]byte(data))
	for _, c := range children {
		_ = nd.AddRawLink("", &ipld.Link{Cid: c})
	}
	h.nodes[nd.Cid()] = nd
	return nd.Cid()
}

func (h *holder) set(root cid.Cid, held bool) {
	h.pinned[root] = held
	h.copies[root] = held
	h.changed(root)
	synctest.Wait()
}

func (h *holder) WatchCopies(changed func(cid.Cid)) { h.changed = changed }

func (h *holder) PinsOf(_ context.Context, c cid.Cid) ([]pinset.Pin, error) {
	if !h.pinned[c] {
		return nil, nil
	}
	return []pinset.Pin{{CID: c}}, nil
}

func (h *holder) IsLeaf(c cid.Cid) bool { return c.Type() == cid.Raw || len(h.nodes[c].Links()) == 0 }

func (h *holder) LocalBlock(_ context.Context, c cid.Cid) ([]byte, error) {
	h.reads++
	return h.nodes[c].RawData(), nil
}

func (h *holder) HasCopy(_ context.Context, c cid.Cid) (exists, whole bool, err error) {
	return h.copies[c], h.copies[c], nil
}

func (h *holder) WholeCopies(context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		for c, held := range h.copies {
			if held && !yield(c, nil) {
				return
			}
		}
	}
}

func (h *holder) write(do func() error) error {
	h.writes++
	if h.writes == h.failAt {
		return errors.New("the disk is full")
	}
	return do()
}

func (h *holder) Put(ctx context.Context, k ds.Key, v []byte) error {
	return h.write(func() error { return h.Batching.Put(ctx, k, v) })
}

func (h *holder) Delete(ctx context.Context, k ds.Key) error {
	return h.write(func() error { return h.Batching.Delete(ctx, k) })
}

func (h *holder) expect(t *testing.T, want map[cid.Cid]bool) {
	t.Helper()
	for k, want := range want {
		if got := h.blocks.Has(t.Context(), k); got != want {
			t.Fatalf("block %s is served: %t", k, got)
		}
	}
}

func TestRemovedFileIsRefusedAndItsNeighbourServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder()
		neighbour := h.block("neighbour")
		removed := h.block("removed")
		added := h.block("added")
		owners := h.block("owner's")
		unchanged := neighbour
		for range 100 {
			unchanged = h.block("folder", unchanged)
		}
		first, second := h.block("", unchanged, removed), h.block("", unchanged, added)
		stop := h.start(t)
		h.set(first, true)
		h.expect(t, map[cid.Cid]bool{neighbour: true, removed: true, added: false})

		h.reads = 0
		h.writes = 0
		h.set(second, true)
		h.pinned[first] = false // the copy is in the trash
		want := map[cid.Cid]bool{neighbour: true, added: true, removed: false, first: false, owners: false}
		h.expect(t, want)

		stop()
		h.start(t)
		h.expect(t, want)
		h.set(first, false)
		h.expect(t, want)
		if h.reads != 1 || h.writes > 12 {
			t.Errorf("a change, a restart and a removal took %d reads and %d writes", h.reads, h.writes)
		}
	})
}

func TestIndexBeginsWhenPublicAndRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder()
		h.private = true
		early, late := h.block("early"), h.block("late")
		h.start(t)
		h.set(h.block("", early), true)
		if h.reads+h.writes > 0 {
			t.Error("a private cluster has an index")
		}

		h.mu.Lock()
		h.private = false
		h.mu.Unlock()
		h.expect(t, map[cid.Cid]bool{early: true})
		synctest.Wait()

		h.failAt = h.writes + 1
		h.set(h.block("", late), true)
		time.Sleep(3 * indexRetry)
		h.expect(t, map[cid.Cid]bool{late: true})
	})
}

func TestIndexEqualsAWalkAfterInterruptedChanges(t *testing.T) {
	for seed := range uint64(10) {
		h := newHolder()
		ctx := t.Context()
		dice := rand.New(rand.NewPCG(seed, 0))
		all := []cid.Cid{h.block("a"), h.block("b"), h.block("c")}
		pick := func() cid.Cid { return all[dice.IntN(len(all))] }
		for i := range 15 {
			all = append(all, h.block(fmt.Sprint(i), pick(), pick(), pinset.BlockCID(pick())))
		}

		for range 20 {
			for range 3 {
				h.copies[pick()] = dice.IntN(3) == 0
				h.failAt = h.writes + dice.IntN(30)
				_ = h.blocks.update(ctx, h, nil)
			}
			h.failAt = 0
			_ = h.blocks.update(ctx, h, nil)

			root := pick()
			inside := map[string]bool{}
			for todo := []cid.Cid{root}; len(todo) > 0 && h.copies[root]; todo = todo[1:] {
				inside[shortHash(todo[0])] = true
				if nd := h.nodes[todo[0]]; nd != nil {
					for _, l := range nd.Links() {
						todo = append(todo, l.Cid)
					}
				}
			}
			for _, k := range all {
				if got := h.blocks.index.contains(ctx, k, func(c cid.Cid) bool { return c == root && h.copies[c] }); got != inside[shortHash(k)] {
					t.Fatalf("seed %d: %s contains %s: %t", seed, root, k, got)
				}
			}
		}

		clear(h.copies)
		_ = h.blocks.update(ctx, h, nil)
		for e := range ds.QueryIter(ctx, h, query.Query{}) {
			t.Errorf("seed %d: %s is left", seed, e.Key)
		}
	}
}
