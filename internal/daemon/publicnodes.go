package daemon

import (
	"context"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
)

// publicNodes opens the list of nodes through which this peer enters the public IPFS network. It
// returns nil if the peer stays out of this network.
func (o Options) publicNodes(cfg config.Config) *publicnodes.List {
	return publicnodes.Open(o.Dir.PublicNodesFile(), config.PeersIn(cfg.Network.Bootstrap), o.Logger())
}

// publicNodesWith is like publicNodes, but adds the nodes that an invite names.
func (o Options) publicNodesWith(cfg config.Config, invite identity.Invite) *publicnodes.List {
	nodes := o.publicNodes(cfg)
	nodes.Hint(publicnodes.FromInvite, invite.Nodes)
	return nodes
}

// askKuboForNodes takes Kubo's connections as hints while no known public node answers.
func (l *nodeLayer) askKuboForNodes(ctx context.Context) error {
	kubo, ok := l.node.Node.(*ipfsclient.Client)
	if !ok || l.node.link != nil || l.publicNodes == nil {
		return nil
	}

	wait.Every(ctx, 10*time.Second, func() {
		if l.publicNodes.NeedsHints() {
			addrs, _ := kubo.DialedPeers(ctx) // health reports a Kubo that does not answer
			l.publicNodes.Hint(publicnodes.FromKubo, addrs)
		}
	})
	return nil
}
