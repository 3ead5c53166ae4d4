package daemon

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// KuboQuestion is for a user who has a Kubo, and has not chosen an IPFS node.
const KuboQuestion = "Kubo, the IPFS node on this computer, would give the files of all members to anybody who knows their CIDs. " +
	"Use Kubo instead of pinfold's own node?"

// chooseNode sets the IPFS node in cfg, and reports whether the user has just said yes to Kubo.
//
// Kubo serves strangers, so a peer takes it for a cluster only if a setting names it, if the user
// says yes, or if strangers can read that cluster already. A peer keeps its node within its cluster.
func (o Options) chooseNode(ctx context.Context, cfg *config.Config) (saidYes bool) {
	isOpen := cfg.IPFS.Node == "auto"
	switch {
	case o.Node != nil:
		return false
	case isOpen && cfg.IPFS.Path != "": // only the embedded node uses that setting
		cfg.IPFS.Node = "embedded"
		return false
	case isOpen && cfg.IPFS.API != "":
		cfg.IPFS.Node = "kubo"
		return false
	case o.Flags["ipfs.node"] == "kubo" && cfg.IPFS.API == "":
		o.findKubo(ctx, cfg) // only for its address
		return false
	case !isOpen && !o.bringsUnaskedKubo(*cfg):
		return false
	}

	isRunning, isInstalled := true, true
	if o.noKubo {
		isRunning, isInstalled = false, false
	} else if isOpen {
		isRunning, isInstalled = o.findKubo(ctx, cfg)
	}

	switch {
	case isRunning && o.strangersRead:
		cfg.IPFS.Node = "kubo"
		return false
	case isInstalled && o.Ask != nil && o.Ask(KuboQuestion):
		cfg.IPFS.Node = "kubo"
		return true
	case isInstalled && o.Ask == nil:
		o.Logger().Warn("found Kubo, which gives files to strangers, so pinfold uses its own IPFS node. To use Kubo, add --kubo when you create or join a cluster")
	}

	cfg.IPFS.Node = "embedded"
	cfg.IPFS.API = ""
	if !isOpen { // these belong to the Kubo that the peer gives up
		cfg.IPFS.Auth = ""
		cfg.IPFS.ID = ""
	}
	return false
}

// findKubo looks for a Kubo on this computer that pinfold can use. If only the variable IPFS_PATH leads
// to it, findKubo puts its address into cfg, because a later start may lack that variable.
func (o Options) findKubo(ctx context.Context, cfg *config.Config) (isRunning, isInstalled bool) {
	if o.IsLibrary { // it uses only a Kubo that its settings name
		return false, false
	}

	found, err := ipfsclient.Detect(ctx, cfg.IPFS.Auth)
	switch {
	case err == nil:
		if os.Getenv("IPFS_PATH") != "" && found.API != ipfsclient.DefaultAPI {
			cfg.IPFS.API = found.API
		}
		return true, true
	case errors.Is(err, ipfsclient.ErrNotRunning):
		return false, ipfsclient.IsInstalled()
	case cfg.IPFS.Node == "auto" && found.API != "" && !errors.Is(err, ipfsclient.ErrNotIPFS):
		o.Logger().Warn("Kubo is running, but pinfold cannot use it, and uses its embedded IPFS node instead. To use Kubo, first solve this problem, then add --kubo", "err", err, "do", pinset.HintOf(err))
	}
	return false, false
}

// hasKubo implements web.Config.HasKubo.
func (b *base) hasKubo(ctx context.Context) bool {
	if b.opts.Node != nil || b.opts.IsLibrary {
		return false
	}
	if b.cfg.IPFS.Node == "kubo" {
		return true
	}
	_, err := ipfsclient.Detect(ctx, b.cfg.IPFS.Auth)
	return err == nil
}

// awaitKubo gives a Kubo that starts together with a new peer the time to open its API. That matters
// only if the peer would take it unasked.
func (o Options) awaitKubo(ctx context.Context, cfg config.Config) {
	isOpen := cfg.IPFS.Node == "auto" && o.Node == nil && cfg.IPFS.Path == "" && cfg.IPFS.API == ""
	if !isOpen || !o.strangersRead || o.IsLibrary || !ipfsclient.IsInstalled() {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = time.Second / 4 {
		if _, err := ipfsclient.Detect(ctx, cfg.IPFS.Auth); !errors.Is(err, ipfsclient.ErrNotRunning) {
			return
		}
		if pause == 0 {
			o.Logger().Info("Kubo is installed; waiting a few seconds in case it is starting", logs.Event("waiting"))
		}
	}
}

// HasUnaskedKubo reports whether a peer uses a Kubo that nobody has chosen for it. The peer then has
// it from an earlier cluster, or from the first peer of the computer.
func HasUnaskedKubo(settings []api.Setting) bool {
	isKubo := func(s api.Setting) bool { return s.Key == "ipfs.node" && s.Value == "kubo" }
	namesNode := func(s api.Setting) bool {
		return (s.Key == "ipfs.node" || s.Key == "ipfs.api") && (s.Source == "file" || s.Source == "environment")
	}
	return slices.ContainsFunc(settings, isKubo) && !slices.ContainsFunc(settings, namesNode)
}

// bringsUnaskedKubo reports whether the peer is about to get a cluster, and has a Kubo that nobody has chosen for it.
func (o Options) bringsUnaskedKubo(cfg config.Config) bool {
	if cfg.IPFS.Node != "kubo" || o.Flags["ipfs.node"] != "" || o.Flags["ipfs.api"] != "" {
		return false
	}
	if current, _, err := o.Dir.ReadClusters(); !o.changesCluster && (err != nil || len(current) > 0) {
		return false
	}

	settings, _ := o.Dir.Settings(cfg) // whoever has loaded cfg has reported all errors
	return HasUnaskedKubo(settings)
}
