package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/ipfs/go-cid"
	logging "github.com/ipfs/go-log/v2"
	"github.com/libp2p/go-libp2p/core/metrics"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/routing"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

// This file contains the commands about the network of the embedded node.

// identifyInfo returns what a peer has sent about itself through libp2p's identify protocol.
func (c *call) identifyInfo(id peer.ID) kuborpc.Identity {
	store := c.s.deps.Embedded.Peerstore()
	out := newIdentity(id)
	info := store.PeerInfo(id)
	if addrs, err := peer.AddrInfoToP2pAddrs(&info); err == nil {
		for _, a := range addrs {
			out.Addresses = append(out.Addresses, a.String())
		}
	}
	if all, err := store.GetProtocols(id); err == nil {
		for _, p := range all {
			out.Protocols = append(out.Protocols, printable(string(p)))
		}
		slices.Sort(out.Protocols)
	}
	if v, err := store.Get(id, "AgentVersion"); err == nil {
		agent, _ := v.(string)
		out.AgentVersion = printable(agent)
	}
	return out
}

type swarmPeer struct {
	Addr, Peer string
	Latency    string            `json:",omitempty"`
	Direction  network.Direction `json:",omitempty"`
	Streams    []swarmStream     `json:",omitempty"`
	Identify   kuborpc.Identity
}

type swarmStream struct{ Protocol string }

func (c *call) swarmPeers() error {
	var peers []swarmPeer
	wants := func(option string) bool { return c.flag("verbose", false) || c.flag(option, false) }
	for _, conn := range c.s.deps.Embedded.Connections() {
		id := conn.RemotePeer()
		p := swarmPeer{Addr: conn.RemoteMultiaddr().String(), Peer: id.String()}
		if wants("direction") {
			p.Direction = conn.Stat().Direction
		}
		if wants("latency") {
			p.Latency = "n/a"
			if d := c.s.deps.Embedded.Peerstore().LatencyEWMA(id); d > 0 {
				p.Latency = d.String() // in Go's format, as Kubo does
			}
		}
		if wants("streams") {
			for _, s := range conn.GetStreams() {
				p.Streams = append(p.Streams, swarmStream{printable(string(s.Protocol()))})
			}
			slices.SortFunc(p.Streams, func(a, b swarmStream) int { return strings.Compare(a.Protocol, b.Protocol) })
		}
		if wants("identify") {
			p.Identify = c.identifyInfo(id)
		}
		peers = append(peers, p)
	}

	slices.SortFunc(peers, func(a, b swarmPeer) int { return strings.Compare(a.Addr, b.Addr) })
	return c.writeJSON(struct{ Peers []swarmPeer }{peers})
}

func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, text)
}

// checkDial keeps the holder of a token from leading the IPFS node to this computer or its private
// network. Admins, members and programs on this computer can reach these anyway.
func (c *call) checkDial() error {
	if c.cmd.name != "swarm/connect" && c.cmd.name != "ping" {
		return nil
	}
	if _, hasToken, _ := httpserver.Token(c.request); !hasToken || c.grant.Has(pinset.ScopeAdmin) { // authorise has refused an invalid header
		return nil
	}
	targets := c.query()["arg"]
	addrs := slices.DeleteFunc(slices.Clone(targets), isPeerID)
	if len(targets) == 0 || len(httpserver.PublicAddrs(addrs)) < len(addrs) { // without arguments, Kubo would read them from the body
		return pinset.Forbidden("%s: %s may only name peer IDs and public IP addresses", c.cmd.name, c.grant.Name()).WithHint(adminTokenHint)
	}
	return nil
}

func isPeerID(text string) bool {
	_, err := peer.Decode(strings.TrimPrefix(text, "/p2p/"))
	return err == nil
}

func (c *call) swarmConnect() error {
	var out []string
	for _, a := range c.args {
		_, id, _ := strings.Cut(a, "/p2p/")
		err := c.s.deps.Node.Connect(context.WithoutCancel(c.ctx), a)
		if e, ok := errors.AsType[*pinset.Error](err); ok && e.Kind == pinset.KindUnavailable && e.Err != nil {
			return errorf("connect %s failure: %v", id, e.Err)
		}
		if err != nil {
			return plain(err)
		}
		out = append(out, "connect "+id+" success")
	}
	return c.writeJSON(struct{ Strings []string }{out})
}

// swarmAddrs lists the addresses of all nodes that the embedded node knows.
func (c *call) swarmAddrs() error {
	store := c.s.deps.Embedded.Peerstore()
	addrs := map[string][]string{}
	for _, id := range store.PeersWithAddrs() {
		for _, a := range store.Addrs(id) {
			addrs[id.String()] = append(addrs[id.String()], a.String())
		}
		slices.Sort(addrs[id.String()])
	}
	return c.writeJSON(struct{ Addrs map[string][]string }{addrs})
}

// ownAddrs answers the commands swarm/addrs/local and swarm/addrs/listen.
func (c *call) ownAddrs() error {
	node, err := c.s.deps.Node.Identity(c.ctx)
	if err != nil {
		return err
	}

	var addrs []string
	for _, a := range node.Addresses {
		if !c.flag("id", false) {
			a = strings.TrimSuffix(a, "/p2p/"+node.Peer.String())
		}
		addrs = append(addrs, a)
	}

	slices.Sort(addrs)
	return c.writeJSON(struct{ Strings []string }{addrs})
}

// minInterval limits how often stats/bw --poll answers. The figures change only once a second.
const minInterval = 10 * time.Millisecond

func (c *call) bandwidth() error {
	counters := c.s.deps.Embedded.Bandwidth()
	stats := counters.GetBandwidthTotals
	switch {
	case c.has("peer") && c.has("proto"):
		return clientError("please only specify peer OR protocol")
	case c.has("proto"):
		stats = func() metrics.Stats { return counters.GetBandwidthForProtocol(protocol.ID(c.options["proto"])) }
	case c.has("peer"):
		id, err := peer.Decode(c.options["peer"])
		if err != nil {
			return err
		}
		stats = func() metrics.Stats { return counters.GetBandwidthForPeer(id) }
	}

	interval, err := time.ParseDuration(cmp.Or(c.options["interval"], "1s")) // in Go's format, as for Kubo
	if err != nil {
		return err
	}

	for out := c.newStream(); ; {
		if err := out.send(stats()); err != nil || !c.flag("poll", false) {
			return out.end(err)
		}
		select {
		case <-time.After(max(interval, minInterval)):
		case <-c.ctx.Done():
			return out.end(c.ctx.Err())
		}
	}
}

func (c *call) bitswapStat() error {
	stat, err := c.s.deps.Embedded.BitswapStat()
	if err != nil {
		return err
	}
	return c.writeJSON(stat)
}

// bitswapWantlist lists the blocks that the embedded node wants, or with --peer those that
// another node wants from it.
func (c *call) bitswapWantlist() error {
	node, err := c.s.deps.Node.Identity(c.ctx)
	if err != nil {
		return err
	}
	id, err := peer.Decode(cmp.Or(c.options["peer"], node.Peer.String()))
	if err != nil {
		return err
	}
	return c.writeJSON(struct{ Keys []cid.Cid }{c.s.deps.Embedded.Wantlist(id)})
}

func (c *call) bitswapLedger() error {
	id, err := peer.Decode(c.args[0])
	if err != nil {
		return err
	}
	return c.writeJSON(c.s.deps.Embedded.Ledger(id))
}

// findPeer returns the addresses of a node that the embedded node knows. It does not search
// the DHT.
func (c *call) findPeer() error {
	id, err := peer.Decode(c.args[0])
	if err != nil {
		return err
	}
	if node, err := c.s.deps.Node.Identity(c.ctx); err != nil || node.Peer == id {
		return cmp.Or(err, errors.New("finding your own node in the DHT is currently not supported"))
	}
	out := c.newStream()
	info := c.s.deps.Embedded.Peerstore().PeerInfo(id)
	if len(info.Addrs) == 0 {
		return out.end(cmp.Or(out.send(&routing.QueryEvent{Type: routing.QueryError, Extra: routing.ErrNotFound.Error()}), routing.ErrNotFound))
	}
	return out.end(out.send(&routing.QueryEvent{Type: routing.FinalPeer, Responses: []*peer.AddrInfo{&info}}))
}

// findProviders lists the members' IPFS nodes that hold a CID. It does not search the DHT.
func (c *call) findProviders() error {
	if c.number("num-providers", 1) < 1 {
		return errors.New("number of providers must be greater than 0")
	}
	k, err := pinset.ParseRoot(c.args[0])
	if err != nil {
		return err
	}

	s, err := c.s.deps.Cluster.Status(c.ctx, k, false)
	if err != nil {
		return err
	}

	found := map[peer.ID]bool{} // several members can use the same IPFS node
	out := c.newStream()
	limit := int(c.number("num-providers", 20))
	for _, h := range s.Holdings {
		if h.Status != pinset.StatusPinned || h.IPFS == "" || found[h.IPFS] || len(found) >= limit {
			continue
		}
		found[h.IPFS] = true
		info := c.s.deps.Embedded.Peerstore().PeerInfo(h.IPFS)
		if err := out.send(&routing.QueryEvent{Type: routing.Provider, Responses: []*peer.AddrInfo{&info}}); err != nil {
			return out.end(err)
		}
	}
	return out.end(nil)
}

func (c *call) logLs() error {
	return c.writeJSON(struct{ Strings []string }{logging.GetSubsystems()})
}

func (c *call) remoteServices() error {
	return c.writeJSON(struct{ RemoteServices []string }{[]string{}})
}
