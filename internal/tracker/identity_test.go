package tracker

import (
	"context"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// If the disk of the IPFS node is not mounted, another node can run in its place. The
// tracker fetches nothing onto it, reports the copies as missing, and continues when the
// right node is back, or when the owner confirms the new one. Until then, the ledger keeps
// what it knows about the right node.
func TestNothingIsFetchedOntoAnotherNode(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	t.Parallel()
	for _, confirm := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.cfg.ResyncInterval = time.Minute
			r.start()
			defer func() { r.stop() }()

			old := pinAt(testCID(1), "x")
			next := pinAt(testCID(2), "x")
			removed := pinAt(testCID(3), "x")
			r.sets.pin(old, removed)
			settle(time.Minute)
			r.wantStatus(old.CID, pinset.StatusPinned)
			r.stop()
			right := r.node
			other := r.world.Node()
			r.node = other
			r.start()
			r.sets.pin(next)
			r.sets.unpin(removed.CID, "")
			settle(time.Hour)
			if used := r.Stats().Used; used != 2048 {
				t.Errorf("%d bytes are used, want those of the two copies on the right node", used)
			}
			if l := r.wantStatus(old.CID, pinset.StatusUnexpected); l.Error == "" {
				t.Errorf("status %+v does not say that another node is running", l)
			}
			if n := other.Calls("pin"); n != 0 || len(r.exceptions()) != 2 {
				t.Errorf("%d fetches onto another node, %d items reported as missing", n, len(r.exceptions()))
			}
			alarm := healthtest.Raised(t, "wrong-ipfs-node", r.Health())
			if h := r.Health(); len(h) == 0 || h[0].Code != "wrong-ipfs-node" {
				t.Errorf("health %+v", h)
			}

			r.stop()
			if confirm {
				r.cfg.NodeID = other.ID().String()
			} else {
				r.node = right
			}

			r.start()
			settle(2 * time.Hour)
			alarm.Ended(r.Health())
			r.wantStatus(old.CID, pinset.StatusPinned)
			r.wantStatus(next.CID, pinset.StatusPinned)
			r.wantPinned(removed.CID, "")
			if n := right.Calls("pin"); !confirm && n != 3 {
				t.Errorf("%d fetches, want one for each pin", n)
			}
		})
	}
}

// replaceableNode is an IPFS node that another one can replace while the tracker runs.
type replaceableNode struct {
	ipfsclient.Grouper // nil, because the test forms no groups
	atomic.Pointer[ipfsclienttest.Fake]
}

func (n *replaceableNode) PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error) {
	return n.Load().PinOf(ctx, c)
}

func (n *replaceableNode) Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return n.Load().Pins(ctx)
}

func (n *replaceableNode) DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error) {
	return n.Load().DAGSize(ctx, c, mode)
}

func (n *replaceableNode) LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error) {
	return n.Load().LocalBlock(ctx, c)
}

func (n *replaceableNode) LocalLinks(ctx context.Context, c cid.Cid) (links []pinset.Link, size uint64, err error) {
	return n.Load().LocalLinks(ctx, c)
}

func (n *replaceableNode) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	return n.Load().Pin(ctx, c, opts)
}

func (n *replaceableNode) Unpin(ctx context.Context, c cid.Cid, mode pinset.Mode) error {
	return n.Load().Unpin(ctx, c, mode)
}

func (n *replaceableNode) HasOwner() bool { return n.Load().HasOwner() }

func (n *replaceableNode) ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error {
	return n.Load().ImportBlocks(ctx, source, opts)
}

func (n *replaceableNode) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	return n.Load().RepoStat(ctx)
}

func (n *replaceableNode) Identity(ctx context.Context) (pinset.NodeID, error) {
	return n.Load().Identity(ctx)
}

func (n *replaceableNode) Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error] {
	return n.Load().Add(ctx, dir, opts, pinName)
}

// Another node takes the place of the right one, and a pin is removed before the next
// resync. The tracker must not forget the pin on the right node.
func TestUnpinAfterNodeWasReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		node := new(replaceableNode)
		r.node = r.world.Node()
		node.Store(r.node)
		r.deps = func(d *Deps) { d.Node = node }
		r.start()
		defer func() { r.stop() }()

		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)
		node.Store(r.world.Node())
		r.sets.unpin(p.CID, "")
		settle(time.Minute)
		node.Store(r.node)
		settle(2 * time.Hour)
		r.wantPinned(p.CID, "")
	})
}
