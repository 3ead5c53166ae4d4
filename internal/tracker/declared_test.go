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
	if opts.Reserve != nil && !opts.Reserve(got.Bytes) {
		return pinset.Errorf(pinset.KindRefused, "no space")
	}
	if opts.Announced != nil && !opts.Announced(size) {
		return pinset.Errorf(pinset.KindRefused, "no space")
	}
	opts.Progress(got)
	<-ctx.Done()
	return ctx.Err()
}

func TestHalfDeadFoldersLeaveTheirSpaceToOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(9*gb, nil)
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

		measured := pinAt(testCID(100), "alive")
		unmeasured := pinAt(testCID(101), "alive")
		measured.Size = 9 * gb
		r.sets.pin(measured)
		settle(time.Second)
		r.wantStatus(measured.CID, pinset.StatusPinned)

		r.sets.pin(unmeasured) // it gets its turn once the folders stand still
		settle(20 * time.Second)
		r.wantStatus(unmeasured.CID, pinset.StatusPinned)
	})
}

func TestEndlessDAGGivesItsSpaceBack(t *testing.T) {
	for name, claimed := range map[string]uint64{"no size": 0, "false size": mb} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newKuboLikeRig(t)
				endless, honest := pinAt(testCID(1), "endless"), pinAt(testCID(2), "honest")
				endless.Size = claimed
				honest.Size = 60 * mb
				r.world.SimulatedDAG = func(c cid.Cid) (pinset.Progress, bool) {
					if c == endless.CID {
						return sized(1000*gb, nil)(c)
					}
					return sized(60*mb, nil)(c)
				}
				r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: 20 * mb, Block: 262144, HideSize: true})
				r.cfg.CollectGarbage = r.collectGarbage
				r.start()
				defer r.stop()

				r.sets.pin(endless)
				for range 180 {
					settle(time.Second)
					if used := r.onDisk(); used > 100*mb {
						t.Fatalf("%d bytes are on the disk", used)
					}
				}

				failed := r.Stats().Failed
				settle(time.Hour)
				r.wantStatus(endless.CID, pinset.StatusRefused)
				if s := r.Stats(); s.Used > 0 || r.onDisk() > 0 || s.Failed > failed {
					t.Errorf("%d bytes count, %d are on the disk, and %d more fetches have failed", s.Used, r.onDisk(), s.Failed-failed)
				}

				r.sets.pin(honest)
				settle(time.Minute)
				r.wantStatus(honest.CID, pinset.StatusPinned)
			})
		})
	}
}
