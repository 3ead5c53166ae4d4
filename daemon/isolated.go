package daemon

import (
	"github.com/pinfold/pinfold/daemon/config"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/disk"
)

// isIsolated reports whether this peer's cluster is isolated, or will be when it is created.
func (o Options) isIsolated() (bool, error) {
	have, err := o.Dir.CurrentClusters()
	if err != nil || len(have) == 0 {
		return o.Isolated, err
	}
	return datadir.AnyIsolated(have)
}

// isolate chooses the embedded node for a peer of an isolated cluster, in all given
// configurations. All other nodes would tell strangers the CIDs.
func (o Options) isolate(configs ...*config.Config) error {
	if isolated, err := o.isIsolated(); err != nil || !isolated {
		return err
	}
	inherited := o.Dir != o.Dir.Home() && !disk.Exists(o.Dir.KeyFile()) && o.Flags["ipfs.node"] == "" // the user did not choose the node for this new peer
	if node := configs[0].IPFS.Node; config.NodeKinds[node].IgnoresPolicy && !inherited {
		o.Logger().Warn("this cluster is isolated, so it uses the embedded IPFS node, and ignores the setting ipfs.node", "ipfs.node", node)
	}
	for _, cfg := range configs {
		cfg.IPFS.Node, cfg.IPFS.API, cfg.IPFS.Auth = "embedded", "", ""
	}
	return nil
}

const anonymousKey = "proxy.anonymous"

// createClusterDir stores a cluster that this peer has founded or joined. An isolated cluster
// does not take over a proxy.anonymous or api.anonymous that the user has chosen for another cluster.
func (o Options) createClusterDir(f *identity.Founding, rendezvousKeys *identity.RendezvousKeys, files map[string][]byte) (datadir.Cluster, error) {
	c, err := o.Dir.CreateCluster(f, rendezvousKeys, files)
	if err != nil || !f.Isolated() {
		return c, err
	}
	cfg, err := o.Dir.SavedConfig(map[string]string{anonymousKey: o.Flags[anonymousKey], "api.anonymous": o.Flags["api.anonymous"]})
	if err != nil {
		return c, err
	}
	return c, o.Dir.SaveConfig(cfg)
}

// keepIsolatedData sets ipfs.public to false before another cluster replaces an isolated one. The
// node can still have the data of removed pins.
func (o Options) keepIsolatedData() error {
	if isolated, err := o.isIsolated(); err != nil || !isolated {
		return err
	}
	cfg, err := o.Dir.SavedConfig()
	if err != nil {
		return err
	}
	cfg.IPFS.Public = false
	return o.Dir.SaveConfig(cfg)
}
