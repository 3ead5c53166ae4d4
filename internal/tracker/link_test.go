package tracker

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// otherCluster is a fake cluster that a peer uses as its IPFS node. It continues to fetch
// the data of a pin after the client has cancelled the request.
type otherCluster struct {
	*ipfsclienttest.Fake
	incomplete sync.Map // names of the incomplete pins, by CID
}

func (o *otherCluster) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	opts.Reserve = nil
	opts.Announced = nil
	o.incomplete.Store(c, opts.Name)
	err := o.Fake.Pin(ctx, c, opts)
	if err == nil {
		o.incomplete.Delete(c)
	}
	return err
}

func (o *otherCluster) PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error) {
	if name, ok := o.incomplete.Load(c); ok {
		return pinset.NodePin{CID: c, Mode: pinset.Recursive, Name: name.(string), Incomplete: true}, nil
	}
	return o.Fake.PinOf(ctx, c)
}

func (o *otherCluster) Unpin(ctx context.Context, c cid.Cid, mode pinset.Mode) error {
	if _, ok := o.incomplete.LoadAndDelete(c); ok {
		return nil
	}
	return o.Fake.Unpin(ctx, c, mode)
}

func (o *otherCluster) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	stat, err := o.Fake.RepoStat(ctx)
	stat.Cluster = "north"
	return stat, err
}

// If a DAG turns out to be too large, the other cluster must not fetch the rest.
func TestOtherClusterStopsFetchingWhatIsTooLarge(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		large, small := testCID(1), testCID(2)
		r.world.SimulatedDAG = func(c cid.Cid) (pinset.Progress, bool) {
			if c.Equals(large) {
				return pinset.Progress{Blocks: 1000, Bytes: 200 * mb}, true
			}
			return pinset.Progress{Blocks: 1, Bytes: mb}, true
		}

		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: 10 * mb, Block: 262144, DeleteOnUnpin: true, HideSize: true})
		north := &otherCluster{Fake: r.node}
		r.cfg.Lent = func() uint64 { return 100 * mb }
		r.deps = func(d *Deps) { d.Node = north }
		r.start()
		defer func() { r.stop() }()

		r.sets.pin(pinAt(large, "large"))
		settle(time.Minute)
		r.wantStatus(large, pinset.StatusRefused)
		if _, ok := north.incomplete.Load(large); ok {
			t.Error("the other cluster still has the pin")
		}

		r.sets.pin(pinAt(small, "small"))
		settle(time.Minute)
		r.wantStatus(small, pinset.StatusPinned)
	})
}
