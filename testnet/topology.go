package testnet

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/pinset"
)

// Topologies lists the ways in which StartLinked can connect clusters.
var Topologies = slices.Sorted(maps.Keys(topologies))

// linkedCluster is a cluster with two peers, which can use other clusters as their IPFS
// nodes.
type linkedCluster struct {
	name string
	uses []string // name of the other cluster that stores the data of each peer; nil if the peers have IPFS nodes
}

// topologies contains the clusters of each topology. A cluster comes after those that its
// peers use.
var topologies = map[string][]linkedCluster{
	"multi-ring":         {{name: "north"}, {name: "south"}, {"top", []string{"north", "south"}}},
	"cylinder":           {{name: "base"}, {"top", []string{"base", "base"}}},
	"inverse-multi-ring": {{name: "base"}, {"north", []string{"base", "base"}}, {"south", []string{"base", "base"}}},
}

// StartLinked starts the clusters of a topology, or a single one if the topology is "".
// The caller must close them, even after an error.
func StartLinked(ctx context.Context, topology string, opts Options) (out []*Network, err error) {
	if topology == "" {
		n, err := Start(ctx, opts)
		if err != nil {
			return nil, err
		}
		return []*Network{n}, nil
	}

	clusters := topologies[topology]
	if clusters == nil {
		return nil, pinset.Invalid("unknown topology %q: want %s", topology, strings.Join(Topologies, ", "))
	}

	started := map[string]*Network{}
	for _, c := range clusters {
		opts.Peers = 2
		opts.Cluster = c.name
		opts.Dir = DefaultDir() + "-" + c.name
		opts.Links = nil
		for i, below := range c.uses {
			invite, err := started[below].Peers[0].Client.Call(ctx, link.Invite, api.BodyOf(link.LinkRequest{Name: fmt.Sprintf("%s-p%d", c.name, i+1), Scope: string(pinset.ScopePin)}))
			if err != nil {
				return out, fmt.Errorf("create a link to %s: %w", below, err)
			}
			opts.Links = append(opts.Links, invite.Text)
		}

		n, err := Start(ctx, opts)
		if err != nil {
			return out, fmt.Errorf("start cluster %s: %w", c.name, err)
		}

		out = append(out, n)
		started[c.name] = n
		if len(c.uses) > 0 && c.uses[0] == c.uses[1] { // both peers use the same cluster as their IPFS node, so their copies count as one
			n.copies = 1
			if _, err := n.Peers[0].Client.Call(ctx, rights.SetPolicy, api.BodyOf(map[string]string{"replication": "1"})); err != nil {
				return out, fmt.Errorf("set the policy of cluster %s: %w", c.name, err)
			}
		}
	}
	return out, nil
}
