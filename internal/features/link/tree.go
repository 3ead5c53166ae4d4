package link

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// treeTimeout is how long Tree waits for the clusters directly below. Each further level
// waits half as long.
const treeTimeout = 4 * time.Second

// Tree describes this cluster and the clusters that its members use as their IPFS nodes,
// directly or through another cluster. passed contains the IDs of the clusters that have
// forwarded the request.
func (lk *Linker) Tree(ctx context.Context, passed []string) ([]pinset.TreeCluster, error) {
	short, err := lk.cfg.Items.ShortItems(ctx)
	if err != nil {
		return nil, err
	}

	risk, err := lk.cfg.Items.Risk(ctx)
	if err != nil {
		return nil, err
	}

	count := lk.members.Count()
	out := []pinset.TreeCluster{{
		Cluster: string(lk.state.Authority().Founding().ID()), Name: lk.state.Authority().Founding().Name(), Members: count.Members, Online: count.Online,
		Usable: lk.cfg.Capacity().Fit(lk.members.Reports().View().Replication().Max).Bytes, Short: short, Risk: risk,
	}}
	for _, below := range lk.clustersBelow(ctx, passed) {
		for _, t := range below {
			t.Depth++
			out = append(out, t)
		}
	}
	return out, nil
}

func (lk *Linker) clustersBelow(ctx context.Context, passed []string) [][]pinset.TreeCluster {
	ctx, cancel := context.WithTimeout(ctx, treeTimeout>>len(passed))
	defer cancel()
	found := map[string][]pinset.TreeCluster{}
	add := func(below clusters) {
		if len(below) == 0 {
			return
		}
		id := below[0].Cluster
		if known := found[id]; known == nil || known[0].Error != "" { // several members can have the same cluster as their IPFS node
			found[id] = below
		}
	}

	add(lk.belowSelf(ctx, passed))
	for _, below := range lk.members.AskAnswering(ctx, belowRequest, belowArgs{passed}) {
		add(below)
	}
	return slices.SortedFunc(maps.Values(found), func(a, b []pinset.TreeCluster) int { return cmp.Compare(a[0].Name, b[0].Name) })
}

func (lk *Linker) belowSelf(ctx context.Context, passed []string) []pinset.TreeCluster {
	// Give up a little earlier than the members that wait for this answer.
	ctx, cancel := context.WithTimeout(ctx, (treeTimeout>>len(passed))*3/4)
	defer cancel()
	below := lk.cfg.Below(ctx, passed)
	clusters(below).Clean() // the list comes from another cluster
	return below
}
