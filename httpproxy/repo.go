package httpproxy

import (
	"encoding/base64"
	"runtime"
	"runtime/debug"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/routing"

	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

func (c *call) version() error {
	return c.writeJSON(struct {
		Version, Commit, Repo, System, Golang string
		Pinfold                               string
	}{kuboVersion, "", repoVersion, runtime.GOARCH + "/" + runtime.GOOS, runtime.Version(), c.s.cfg.Version})
}

// versionDeps lists the Go modules that pinfold and its embedded node were built from.
func (c *call) versionDeps() error {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return errorf("no embedded dependency information")
	}

	out := c.newStream()
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		dep := struct{ Path, Version, ReplacedBy, Sum string }{Path: m.Path, Version: m.Version, Sum: m.Sum}
		if m.Replace != nil {
			dep.ReplacedBy = m.Replace.Path + "@" + m.Replace.Version
		}
		if err := out.send(dep); err != nil {
			return out.end(err)
		}
	}
	return out.end(nil)
}

func (c *call) id() error {
	if len(c.args) > 0 && c.s.deps.Kubo != nil {
		return c.forward()
	}
	node, err := c.s.deps.Node.Identity(c.ctx)
	if err != nil {
		return err
	}
	if len(c.args) > 0 && c.args[0] != node.Peer.String() {
		other, err := peer.Decode(c.args[0])
		if err != nil {
			return errorf("invalid peer id")
		}
		if !c.flag("offline", false) && len(c.s.deps.Embedded.Peerstore().Addrs(other)) == 0 {
			return routing.ErrNotFound
		}
		return c.writeJSON(c.identifyInfo(other))
	}

	m := struct {
		kuborpc.Identity
		Pinfold kuborpc.Cluster
	}{Identity: newIdentity(node.Peer)}
	m.Addresses = node.Addresses
	m.AgentVersion = node.Agent
	m.Protocols = []string{"/ipfs/bitswap", "/ipfs/bitswap/1.0.0", "/ipfs/bitswap/1.1.0", "/ipfs/bitswap/1.2.0", "/ipfs/id/1.0.0", "/ipfs/ping/1.0.0"}
	info, _ := c.clusterInfo()
	m.Pinfold = info
	return c.writeJSON(m)
}

func newIdentity(id peer.ID) kuborpc.Identity {
	out := kuborpc.Identity{ID: id.String()}
	if key, err := id.ExtractPublicKey(); err == nil {
		if raw, err := crypto.MarshalPublicKey(key); err == nil {
			out.PublicKey = base64.StdEncoding.EncodeToString(raw)
		}
	}
	return out
}

// clusterInfo returns a description of the cluster, and an estimate of how many bytes its
// data would need with only one copy of each pin.
func (c *call) clusterInfo() (info kuborpc.Cluster, used uint64) {
	capacity := c.s.deps.Cluster.Capacity()
	fit := capacity.Fit(c.s.deps.Cluster.Replication().Max)
	info = kuborpc.Cluster{Cluster: c.s.cfg.Cluster, Name: c.s.cfg.ClusterName, Peers: capacity.Members, Copies: fit.Replication, Usable: fit.Bytes}
	return info, capacity.Used / uint64(max(fit.Replication, 1))
}

func (c *call) repoStat() error {
	info, used := c.clusterInfo()
	m := struct {
		RepoSize   uint64
		StorageMax uint64
		NumObjects uint64
		RepoPath   string
		Version    string
		Pinfold    kuborpc.Cluster
	}{RepoSize: used, StorageMax: max(used, info.Usable), Pinfold: info}
	if !c.flag("size-only", false) {
		agreement, err := c.s.deps.Cluster.Agreement(c.ctx)
		if err != nil {
			return err
		}
		m.NumObjects = agreement.Count
		m.RepoPath = "/pinfold/" + c.s.cfg.Cluster
		m.Version = "fs-repo@" + repoVersion
	}
	return c.writeJSON(m)
}

func (c *call) repoVersion() error { return c.writeJSON(struct{ Version string }{repoVersion}) }

func (c *call) repoGC() error {
	out := c.newStream()
	streamErrors := c.flag("stream-errors", false)
	silent := c.flag("silent", false)
	for k, err := range c.s.deps.Cluster.GC(c.ctx) {
		switch {
		case err == nil && silent:
			continue
		case err == nil:
			link := kuborpc.LinkTo(k)
			err = out.send(kuborpc.Removed{Key: &link})
		case streamErrors && pinset.KindOf(err) != pinset.KindUnavailable:
			if err := out.send(kuborpc.Removed{Error: err.Error()}); err != nil {
				return out.end(err)
			}
			return out.end(errorf("encountered errors during gc run"))
		}

		if err != nil {
			return out.end(err)
		}
	}
	return out.end(c.ctx.Err())
}

// blockRm deletes blocks from the embedded node, if garbage collection would delete them too.
func (c *call) blockRm() error {
	var blocks []cid.Cid
	for _, arg := range c.args {
		k, err := c.resolve(arg)
		if err != nil {
			return err
		}
		blocks = append(blocks, k)
	}

	results, err := c.s.deps.Embedded.RemoveBlocks(c.ctx, blocks)
	if err != nil {
		return err
	}

	out := c.newStream()
	for i, result := range results {
		m := struct {
			Hash  string
			Error string `json:",omitempty"`
		}{Hash: c.enc.encode(blocks[i])}
		if result != nil && !(ipld.IsNotFound(result) && c.flag("force", false)) {
			m.Error = result.Error()
		} else if c.flag("quiet", false) {
			continue
		}
		if err := out.send(m); err != nil {
			return out.end(err)
		}
	}
	return out.end(nil)
}
