package fetch

import (
	"context"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// ConnectForReading connects this peer's IPFS node to the members that hold a CID, so that
// the node can read it. In the background, it keeps trying until ctx ends, because all
// holders can be offline when a user starts to read.
func (ft *Fetcher) ConnectForReading(ctx context.Context, k cid.Cid) {
	ft.tasks.Go(ctx, func(ctx context.Context) {
		var holders []peer.ID
		if a, err := ft.reports.AssignmentOf(ctx, k); err == nil {
			holders = a.Holders
		}
		// Stop the copy after a while, because it takes the whole DAG, and the user may need
		// only a part.
		limited, cancel := context.WithTimeout(ctx, members.TaskTimeout)
		defer cancel()
		var copying sync.WaitGroup
		defer copying.Wait()
		copying.Go(func() { ft.copyForReading(limited, k, holders) })
		ft.ConnectHolders(ctx, k, holders)
	})
}

// copyForReading copies a DAG that a user reads, if this peer or a member that has the DAG uses
// another cluster as its IPFS node. IPFS nodes cannot connect to a cluster.
func (ft *Fetcher) copyForReading(ctx context.Context, k cid.Cid, holders []peer.ID) {
	own, err := ft.NodeOf(ctx, ft.self)
	viaLink := func(id peer.ID) bool { return nodes.IsLink(own) || nodes.IsLink(ft.KnownNode(id)) }
	for err == nil {
		if slices.ContainsFunc(ft.Sources(ctx, k, holders), viaLink) && ft.isPinned(ctx, k) {
			from, needed := ft.CopySources(ctx, k, pinset.PinOptions{}, holders)
			from = slices.DeleteFunc(from, func(id peer.ID) bool { return !viaLink(id) })
			if !needed || len(from) > 0 && ft.Copy(ctx, k, from, pinset.CopyOptions{}) == nil {
				return
			}
		}
		err = wait.Sleep(ctx, nodes.RetryInterval/3)
	}
}
