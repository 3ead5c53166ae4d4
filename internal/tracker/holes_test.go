package tracker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// holeyDAG is a node and a connector. Pin stands still after 100 kB, and a copy by the node gets 1 MB.
// Both end only if the DAG is whole.
type holeyDAG struct {
	halfDeadNode
	whole  atomic.Bool
	copied atomic.Bool
}

func (h *holeyDAG) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	if h.copied.Load() {
		return h.Fake.Pin(ctx, c, opts)
	}
	return h.halfDeadNode.Pin(ctx, c, opts)
}

func (*holeyDAG) Confine(ctx context.Context, _ cid.Cid, _ []pinset.Pin) context.Context {
	return ctx
}

func (*holeyDAG) ConnectHolders(context.Context, cid.Cid, []peer.ID) {}

func (*holeyDAG) CopySources(context.Context, cid.Cid, pinset.PinOptions, []peer.ID) ([]peer.ID, bool) {
	return nil, true
}

func (h *holeyDAG) Copy(ctx context.Context, _ cid.Cid, _ []peer.ID, opts pinset.CopyOptions) error {
	if !opts.Reserve(mb + 8*pinset.MaxSentBlock) {
		return pinset.Errorf(pinset.KindRefused, "no space")
	}
	opts.Progress(pinset.Progress{Blocks: 50, Bytes: mb})
	if h.whole.Load() {
		h.copied.Store(true)
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestFetchThatStandsStillGoesPastHoles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.node = r.world.Node()
		r.cfg.Lent = func() uint64 { return 100 * mb }
		dag := &holeyDAG{halfDeadNode: halfDeadNode{r.node, map[cid.Cid]uint64{c: 2 * mb}}}
		r.deps = func(d *Deps) { d.Node, d.Connector = dag, dag }
		r.start()
		defer r.stop()

		settle(time.Second) // if the first scan saw the pin too, a second attempt would follow at once
		r.sets.pin(pinAt(c, "x"))
		for r.status(c).Attempts == 0 {
			settle(time.Second)
		}
		r.wantStatus(c, pinset.StatusWaiting)
		if e, err := r.account.Get(t.Context(), c); err != nil || e.UsedBytes() != mb {
			t.Errorf("%d bytes count, want the %d that the copy has got: %v", e.UsedBytes(), mb, err)
		}

		dag.whole.Store(true)
		settle(time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
	})
}

// crashingNode goes offline during the first Pin of a DAG with holes. Later ones get no data.
type crashingNode struct {
	*ipfsclienttest.Fake
	torn    cid.Cid
	crashed atomic.Bool
}

func (n *crashingNode) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	switch {
	case c != n.torn:
		return n.Fake.Pin(ctx, c, opts)
	case !n.crashed.Swap(true):
		opts.Progress(pinset.Progress{Blocks: 5, Bytes: 100_000})
		return pinset.Errorf(pinset.KindUnavailable, "connection reset")
	}
	<-ctx.Done()
	return ctx.Err()
}

// DAGSize says that the root block has arrived.
func (n *crashingNode) DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error) {
	if c == n.torn && mode == pinset.Direct {
		return pinset.Progress{Blocks: 1, Bytes: 100}, nil
	}
	return n.Fake.DAGSize(ctx, c, mode)
}

// Just after Kubo has crashed, items are fetched again, and nothing protects what had arrived before.
func TestBlocksOfAnEarlierAttemptArePinnedBeforeACollection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, parent, kept := remnantRig(t)
		r.deps = func(d *Deps) { d.Node = &crashingNode{Fake: r.node, torn: parent} }
		defer r.start().stop()

		settle(time.Second)
		r.sets.pin(pinAt(parent, "x"))
		settle(10 * time.Second)
		if r.Stats().Fetching != 1 || r.pinned(kept) != "" {
			t.Fatal("the second attempt does not run, or the first one has made a remnant")
		}

		if err := r.KeepFetched(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.wantPinned(kept, "recursive pinfold:"+testMark+" x")
	})
}

func (*holeyDAG) Route(context.Context, cid.Cid, uint64, []peer.ID) ([]peer.ID, string) {
	return nil, ""
}
