package daemon

import (
	"context"
	"crypto/tls"
	"iter"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// proxyCluster implements the functions of the IPFS proxy.
type proxyCluster struct {
	*cluster.Cluster
	*status.Reporter
	*members.Members
	*overview.Aggregator
	*link.Linker
	tracker *tracker.Tracker
}

// GC also deletes this peer's fresh trash, because clients of Kubo expect that unpinning and
// collecting garbage frees the space.
func (c proxyCluster) GC(ctx context.Context) iter.Seq2[cid.Cid, error] {
	c.tracker.DeleteFreshTrash(ctx)
	return c.Cluster.GC(ctx)
}

func (c proxyCluster) JudgeAll(ctx context.Context) iter.Seq2[pinset.Summary, error] {
	return status.Answers{Reporter: c.Reporter}.StatusAll(ctx, false)
}

func (d *Daemon) openProxy(context.Context) (err error) {
	at := d.cfg.Proxy
	if at.Listen == "" && at.Socket == "" && !at.Members && d.opts.Proxy == nil {
		return nil
	}

	var secure *tls.Config
	if at.TLS {
		fingerprint := ""
		if secure, fingerprint, err = d.certificate.Open(); err != nil {
			return err
		}
		d.node.notes = append(d.node.notes, "the IPFS proxy uses TLS. SHA-256 fingerprint of its certificate: "+fingerprint)
	}

	nodeKey, err := d.rendezvousKeys.First().NodeKey()
	if err != nil {
		return err
	}

	cfg := httpproxy.Config{
		Config: httpserver.Config{Name: "proxy", AllowRemote: at.AllowRemote, Origins: at.Origins, Hosts: at.Hosts, TLS: secure, Public: d.cfg.PublicURL()},
		Socket: at.Socket, Version: d.opts.Version,
		Self: d.self, Cluster: string(d.founding.ID()), ClusterName: d.founding.Name(), Log: d.log,
		NodeKey: nodeKey.Private(), Member: func() string { return d.settings.config().Name },
	}
	if at.Listen != "" {
		cfg.Listen = []string{at.Listen}
	}

	for _, s := range at.Anonymous {
		if s == config.SameUser {
			cfg.SameUser = true
		} else {
			cfg.Anonymous = append(cfg.Anonymous, pinset.Scope(s))
		}
	}
	deps := httpproxy.Deps{
		Requests: d.metrics.ProxyRequest, Read: d.cluster.NoteRead, Cluster: proxyCluster{d.cluster, d.reporter, d.members, d.aggregator, d.linker, d.tracker}, Node: d.node, Authorise: d.authorise,
		Pinner: d.pinner, CheckUpload: d.checkUpload,
	}
	switch n := d.node.Node.(type) {
	case *ipfsclient.Client:
		deps.Kubo = n
	case httpproxy.Embedded:
		deps.Embedded = n
	default:
		d.log.Warn("the IPFS proxy is off, because the IPFS node does not support it")
		return nil
	}

	if at.Members {
		deps.PeerListener = d.network.ListenProxy()
		deps.AuthorisePeer = d.authorisePeer
		deps.Quotas = d.linkQuotas
		deps.FolderBytes = d.paths.FolderBytes
	}

	d.proxy, err = httpproxy.New(cfg, deps)
	if err != nil {
		return err
	}
	if d.opts.Proxy != nil {
		d.proxy.Listeners = append(d.proxy.Listeners, httpserver.Listener{Listener: d.opts.Proxy, Rules: httpserver.Rules{Socket: true}})
	}

	d.closers = append(d.closers, d.proxy.Close)
	d.components = append(d.components, component{name: "proxy", run: d.proxy.Run})
	return nil
}
