package tracker

import (
	"context"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// halfDeadNode gets only the first 100 kB of each DAG in declared.
type halfDeadNode struct {
	*ipfsclienttest.Fake
	declared map[cid.Cid]uint64
}

func (n halfDeadNode) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	size, ok := n.declared[c]
	if !ok {
		return n.Fake.Pin(ctx, c, opts)
	}

	got := pinset.Progress{Blocks: 5, Bytes: 100_000}
	if opts.Reserve != nil && !opts.Reserve(got.Bytes) || opts.Announced != nil && !opts.Announced(size) {
		return pinset.Errorf(pinset.KindRefused, "no space")
	}
	opts.Progress(got)
	<-ctx.Done()
	return ctx.Err()
}

func TestHalfDeadFoldersLeaveTheirSpaceToOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(10*gb, nil)
		r.cfg.Lent = func() uint64 { return 20 * gb }
		declared := map[cid.Cid]uint64{}
		for i := range uint64(10) {
			declared[testCID(i)] = 1990 * mb
			r.sets.pin(pinAt(testCID(i), "half dead"))
		}
		r.deps = func(d *Deps) { d.Node = halfDeadNode{r.node, declared} }
		r.start()
		defer r.stop()

		settle(5 * time.Second)
		if s := r.Stats(); s.Fetching != 10 || s.Used+s.Reserved > 110*mb {
			t.Errorf("%d fetches use %d bytes and reserve %d, want 10 with about 10 MB each", s.Fetching, s.Used, s.Reserved)
		}

		r.sets.pin(pinAt(testCID(100), "alive"))
		settle(time.Second)
		r.wantStatus(testCID(100), pinset.StatusPinned)
	})
}
