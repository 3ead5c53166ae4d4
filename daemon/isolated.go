package daemon

// isIsolated reports whether this peer's cluster is isolated, or will be when it is created.
func (o Options) isIsolated() (bool, error) {
	have, err := o.Dir.clusters()
	if err != nil || len(have) == 0 {
		return o.Isolated, err
	}
	for _, c := range have {
		f, _, err := c.load()
		if err != nil || f.Isolated() {
			return err == nil, err
		}
	}
	return false, nil
}

// isolate chooses the embedded node for a peer of an isolated cluster, in all given
// configurations. All other nodes would tell strangers the CIDs.
func (o Options) isolate(configs ...*Config) error {
	if isolated, err := o.isIsolated(); err != nil || !isolated {
		return err
	}
	inherited := o.Dir != o.Dir.Home() && !exists(o.Dir.key()) && o.Flags["ipfs.node"] == "" // the user did not choose the node for this new peer
	if node := configs[0].IPFS.Node; node != "auto" && node != "embedded" && !inherited {
		o.log().Warn("this cluster is isolated, so it uses the embedded IPFS node, and ignores the setting ipfs.node", "ipfs.node", node)
	}
	for _, cfg := range configs {
		cfg.IPFS.Node, cfg.IPFS.API, cfg.IPFS.Auth = "embedded", "", ""
	}
	return nil
}

// keepIsolatedData sets ipfs.public to false before another cluster replaces an isolated one. The
// node can still have the data of removed pins.
func (o Options) keepIsolatedData() error {
	if isolated, err := o.isIsolated(); err != nil || !isolated {
		return err
	}
	cfg, err := load(o.Dir.Config())
	if err != nil {
		return err
	}
	cfg.IPFS.Public = false
	return Save(o.Dir.Config(), cfg)
}
