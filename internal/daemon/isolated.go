package daemon

import (
	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// isIsolated reports whether this peer's cluster is isolated, or will be when it is created.
func (o Options) isIsolated() (bool, error) {
	have, err := o.Dir.CurrentClusters()
	if err != nil || len(have) == 0 {
		return o.Isolated, err
	}
	return datadir.AnyIsolated(have)
}

// isolatedData is what the settings of an isolated cluster protect, as the user is told.
const isolatedData = "the files of an isolated cluster"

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
		cfg.IPFS.Node = "embedded"
		cfg.IPFS.API = ""
		cfg.IPFS.Auth = ""
	}
	return nil
}

// createClusterDir stores a cluster that this peer has founded or joined. An isolated cluster
// does not take over a proxy.anonymous or api.anonymous that the user has chosen for another cluster.
func (o Options) createClusterDir(f *identity.Founding, rendezvousKeys *identity.RendezvousKeys, files map[string][]byte) (datadir.Cluster, error) {
	c, err := o.Dir.CreateCluster(f, rendezvousKeys, files)
	if err != nil || !f.Isolated() {
		return c, err
	}

	asked := map[string]string{}
	closed := map[string]string{}
	for _, key := range []string{"proxy.anonymous", "api.anonymous"} {
		if value, ok := o.Flags[key]; ok {
			asked[key] = value // saved again, because the default has just changed
		} else {
			closed[key] = ""
		}
	}

	saved, err := o.Dir.SavedConfig()
	if err != nil {
		return c, err
	}
	safe := saved
	if err := safe.Apply(closed); err != nil {
		return c, err
	}
	if err := o.Dir.Protect(isolatedData, config.Diff(saved, safe)); err != nil {
		return c, err
	}
	return c, o.Dir.SaveOptions(api.ConfigChange{Set: asked})
}

// keepIsolatedData sets ipfs.public to false before another cluster replaces an isolated one. The
// node can still have the data of removed pins.
func (o Options) keepIsolatedData() error {
	if isolated, err := o.isIsolated(); err != nil || !isolated {
		return err
	}
	return o.Dir.KeepPrivate()
}

// warnOfOverruled names the settings in config.toml that do not apply.
func (b *base) warnOfOverruled() {
	for key, data := range b.opts.Dir.Overruled(b.cfg) {
		b.log.Warn("pinfold ignores "+key+" in config.toml, to protect "+data,
			"do", "remove it there, or confirm it: "+b.opts.Dir.Do(pinset.DoConfigSet, key, "VALUE").String())
	}
}
