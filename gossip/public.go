package gossip

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
)

// publicNetwork is the public IPFS network. It runs a DHT client only during a request,
// so that an idle peer causes no traffic.
type publicNetwork struct {
	nodes *publicnodes.List // nodes through which this peer reaches the network

	mu    sync.Mutex
	known []peer.AddrInfo // relays that were found in the last search
	next  time.Time       // earliest time of the next search for relays
}

// newPublicNetwork returns nil if nodes is nil.
func newPublicNetwork(nodes *publicnodes.List) *publicNetwork {
	if nodes == nil {
		return nil
	}
	return &publicNetwork{nodes: nodes}
}

const (
	inviteNodes = 3                // public nodes in an invite
	maxRelays   = 16               // in the result of a search
	relaysTTL   = 10 * time.Minute // time until the next search if relays were found
	retryRelays = 10 * time.Second // time until the next search if no relays were found
)

// relays returns public nodes that offer to relay connections.
func (n *publicNetwork) relays(ctx context.Context) ([]peer.AddrInfo, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Now().Before(n.next) {
		return n.known, nil
	}

	n.known = nil
	n.next = time.Now().Add(retryRelays)
	err := n.use(ctx, func(h host.Host, d *dht.IpfsDHT) error {
		_, _ = d.GetClosestPeers(ctx, h.ID().String()) // the ID is random; even a failed lookup connects to nodes
		for _, p := range h.Network().Peers() {
			if offers, err := h.Peerstore().SupportsProtocols(p, proto.ProtoIDv2Hop); err == nil && len(offers) > 0 && len(n.known) < maxRelays {
				n.known = append(n.known, h.Peerstore().PeerInfo(p))
			}
		}
		if len(n.known) == 0 {
			return errors.New("no public IPFS node offers to relay connections")
		}
		n.next = time.Now().Add(relaysTTL)
		return nil
	})
	return n.known, err
}

// answers reports whether at least one of the known nodes can be reached.
func (n *publicNetwork) answers(ctx context.Context) bool {
	h, err := libp2p.New(libp2p.NoListenAddrs, libp2p.DisableRelay(), p2pmetrics.Off)
	if err != nil {
		return false
	}
	defer h.Close()

	stop, err := n.nodes.Connect(ctx, h, 1)
	stop()
	return err == nil
}

func (n *publicNetwork) put(ctx context.Context, key string, record []byte) error {
	return n.use(ctx, func(_ host.Host, d *dht.IpfsDHT) error { return d.PutValue(ctx, key, record) })
}

func (n *publicNetwork) get(ctx context.Context, key string) (record []byte, err error) {
	return record, n.use(ctx, func(_ host.Host, d *dht.IpfsDHT) error {
		record, err = d.GetValue(ctx, key)
		return err
	})
}

// use starts a DHT client, connects it to the network, calls f and stops the client. It remembers
// nodes that have answered.
func (n *publicNetwork) use(ctx context.Context, f func(host.Host, *dht.IpfsDHT) error) (err error) {
	h, err := libp2p.New(libp2p.NoListenAddrs, libp2p.DisableRelay(), p2pmetrics.Off)
	if err != nil {
		return fmt.Errorf("start a client of the public IPFS network: %w", err)
	}
	defer h.Close()

	d, err := dht.New(h, dht.Mode(dht.ModeClient), dht.DisableAutoRefresh())
	if err != nil {
		return fmt.Errorf("start a client of the public IPFS network: %w", err)
	}
	defer d.Close()

	stop, err := n.nodes.Connect(ctx, h, publicnodes.Entries)
	defer stop()
	if err != nil {
		return err
	}
	if !waitFor(ctx, waitTime, func() bool { return d.RoutingTable().Size() > 0 }) {
		return errors.New("connect to the public IPFS network: no node answers requests for the DHT")
	}

	err = f(h, d)
	n.nodes.Prove(dialedServers(h, d))
	return err
}

// dialedServers returns the addresses at which h has reached the nodes in its routing table.
func dialedServers(h host.Host, d *dht.IpfsDHT) (addrs []ma.Multiaddr) {
	for _, c := range h.Network().Conns() {
		a, err := ma.NewMultiaddr(c.RemoteMultiaddr().String() + "/p2p/" + c.RemotePeer().String())
		if err == nil && c.Stat().Direction == network.DirOutbound && d.RoutingTable().Find(c.RemotePeer()) != "" {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// relayAddrs returns the relays in the addresses of members. Each result ends with the relay's ID.
func relayAddrs(members []peer.AddrInfo) (relays []ma.Multiaddr) {
	for _, p := range members {
		for _, a := range p.Addrs {
			if relay, circuit := ma.SplitFunc(a, func(c ma.Component) bool { return c.Code() == ma.P_CIRCUIT }); len(circuit) > 0 {
				relays = append(relays, relay)
			}
		}
	}
	return relays
}

// hintRelays takes the relays in the addresses of members as hints.
func hintRelays(nodes *publicnodes.List, members []peer.AddrInfo) {
	nodes.Hint(publicnodes.FromRelays, relayAddrs(members))
}

// InviteNodes returns proven public nodes for an invite. It leaves out the relays of the members
// in the invite, because their addresses already name them.
func (n *Network) InviteNodes(members []peer.AddrInfo) []ma.Multiaddr {
	var relays []peer.ID
	for _, a := range relayAddrs(members) {
		_, id := peer.SplitAddr(a)
		relays = append(relays, id)
	}
	return n.cfg.Public.Proven(inviteNodes, relays...)
}

// provenNodes returns public nodes for a member that reaches none.
func (n *Network) provenNodes() (out [][]byte) {
	for _, a := range n.cfg.Public.Proven(publicnodes.MaxHints) {
		out = append(out, a.Bytes())
	}
	return out
}

// takeHints remembers the provenNodes of another member, and the relays of all members.
func (n *Network) takeHints(nodes [][]byte) {
	var addrs []ma.Multiaddr
	for _, raw := range nodes[:min(len(nodes), publicnodes.MaxHints)] {
		if a, err := ma.NewMultiaddrBytes(raw); err == nil {
			addrs = append(addrs, a)
		}
	}
	n.cfg.Public.Hint(publicnodes.FromMember, addrs)
	hintRelays(n.cfg.Public, n.KnownAddrs())
}
