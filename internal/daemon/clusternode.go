package daemon

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/ipfsnode"
	"github.com/pinfold/pinfold/ipfsclient"
)

// openClusterNode returns the component that offers the cluster as one IPFS node.
func (l *coreLayer) openClusterNode() (component, error) {
	key, err := l.rendezvousKeys.First().NodeKey()
	if err != nil {
		return component{}, err
	}
	n, err := gateway.NewNode(l.members, gateway.NodeConfig{
		Key: key.Private(), Listen: config.AddrsIn(l.cfg.Node.Listen), Announce: config.AddrsIn(l.cfg.Node.Announce), Agent: "pinfold/" + l.opts.Version, Blocks: l.fetcher.Blocks(),
	})
	if err != nil {
		return component{}, err
	}
	return component{name: "cluster's IPFS node", run: n.Run, routes: gateway.NodeRoutes(n.Info), health: n.Health}, nil
}

// servesStrangers reports whether strangers may have blocks of this peer's IPFS node. They
// get no more through the cluster than the node would give them itself.
func (l *stateLayer) servesStrangers(ctx context.Context) bool {
	// Another cluster would search the public network for a missing block, and has data of its own.
	if !l.cfg.IPFS.Public || !l.state.Authority().Policy().Public || l.node.Remote {
		return false
	}
	kubo, isKubo := l.node.kubo()
	return !isKubo || l.cfg.Node.PrivateKubo || l.node.exposure.isPublic(ctx, kubo)
}

// openAnnouncer returns cluster.Config.Announce, and the component that does its work. The embedded node
// announces its pins by itself.
func (l *nodeLayer) openAnnouncer() (func(cid.Cid), component) {
	c := component{name: "provider records"}
	kubo, isKubo := l.node.kubo()
	if !isKubo {
		return func(cid.Cid) {}, c
	}

	announcer := ipfsclient.NewAnnouncer(kubo, pinPrefix(l.key.FirstID()), l.log)
	c.run = announcer.Run
	return announcer.Announce, c
}

// checkAnnouncements warns if strangers cannot find the files of a public cluster on this peer's Kubo.
func (l *stateLayer) checkAnnouncements() []health.Finding {
	kubo, isKubo := l.node.kubo()
	if !isKubo || !l.cfg.IPFS.Public || !l.state.Authority().Policy().Public {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second) // the other findings must not wait for a Kubo that hangs
	defer cancel()
	exposure, err := kubo.Exposure(ctx)
	if err != nil || exposure.SilencedBy == "" { // another finding reports a Kubo that does not answer
		return nil
	}
	return []health.Finding{kindIPFSSilent.Found(health.Args{"key": exposure.SilencedBy})}
}

// kuboExposure remembers for a moment whether Kubo is in the public network.
type kuboExposure struct {
	mu      sync.Mutex
	public  bool
	checked time.Time
}

func (e *kuboExposure) isPublic(ctx context.Context, kubo *ipfsclient.Client) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.checked) > 5*time.Second {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), members.NodeTimeout) // other requests use the result, too
		defer cancel()
		exposure, _ := kubo.Exposure(ctx) // not public after an error
		e.public = exposure.Public
		e.checked = time.Now()
	}
	return e.public
}

// sendLimits returns the upload limits of the embedded node, or nil for other IPFS nodes.
func (n *ipfsNode) sendLimits() (all, strangers *rate.Limiter) {
	if e, ok := n.Node.(*ipfsnode.Node); ok {
		return e.SendLimits()
	}
	return nil, nil
}
