package tracker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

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
		r, c := newRig(t), testCID(1)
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
