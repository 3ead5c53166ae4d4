package fetch

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	addressTTL    = 10 * time.Minute // time after which a member is asked for the addresses of its IPFS node again
	connectLimit  = 16               // maximum number of concurrent attempts to connect
	directTimeout = 5 * time.Second  // timeout of an attempt to connect directly

	reconnectInterval = 10 * time.Second // minimum time between a successful connection to a node and the next attempt
	retryInterval     = 3 * time.Second  // minimum time between a failed connection and the next attempt
	maxSources        = 16               // maximum number of members to try for one CID
)

// knownNodes contains what this peer knows about its own IPFS node and those of other
// members.
type knownNodes struct {
	mu    sync.Mutex
	nodes map[peer.ID]knownNode
}

type knownNode struct {
	pinset.NodeID
	asked     time.Time // time at which the member reported the NodeID, zero if the member must be asked again
	connected time.Time // time of the last successful connection to the IPFS node
	tried     time.Time // time of the last attempt to connect to the IPFS node
}

func (k *knownNodes) get(id peer.ID) knownNode {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.nodes[id]
}

func (k *knownNodes) update(id peer.ID, change func(*knownNode)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	n := k.nodes[id]
	change(&n)
	k.nodes[id] = n
}

// learn stores what a member reported about its IPFS node.
func (k *knownNodes) learn(id peer.ID, node pinset.NodeID, now time.Time) {
	if node.Peer == "" {
		return
	}
	k.update(id, func(n *knownNode) {
		if n.Peer != node.Peer || !slices.Equal(n.Addresses, node.Addresses) {
			n.connected = time.Time{}
		}
		n.NodeID = node
		n.asked = now
	})
}

// ConnectHolders connects this peer's IPFS node to nodes that may have the data of a CID.
// It keeps trying until ctx ends.
func (ft *Fetcher) ConnectHolders(ctx context.Context, k cid.Cid, holders []peer.ID) {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() {
		for tried := map[string]bool{}; ctx.Err() == nil; { // a client can name further origins while the node fetches
			ft.connectOrigins(ctx, k, tried)
			_ = wait.Sleep(ctx, retryInterval) // fails if ctx ends
		}
	})
	ft.keepConnecting(ctx, k, holders)
}

func (ft *Fetcher) keepConnecting(ctx context.Context, k cid.Cid, holders []peer.ID) {
	for ctx.Err() == nil {
		ft.connectOnce(ctx, k, holders)
		_ = wait.Sleep(ctx, retryInterval) // fails if ctx ends
	}
}

// sources returns the members whose IPFS nodes may have a CID, most likely first.
func (ft *Fetcher) sources(ctx context.Context, k cid.Cid, holders []peer.ID) []peer.ID {
	var out []peer.ID
	add := func(id peer.ID) {
		if id != ft.self && !slices.Contains(out, id) {
			out = append(out, id)
		}
	}

	for _, id := range holders {
		add(id)
	}
	if pins, err := ft.state.PinsOf(ctx, k); err == nil {
		for _, p := range pins {
			if author, _, err := ft.state.Origin(ctx, p.Key()); err == nil {
				add(author)
			}
		}
	}

	for id := range ft.members.Connected() {
		if len(out) < maxSources {
			add(id)
		}
	}
	return out
}

func (ft *Fetcher) connectOnce(ctx context.Context, k cid.Cid, holders []peer.ID) {
	g := new(errgroup.Group)
	g.SetLimit(connectLimit)
	for _, id := range ft.sources(ctx, k, holders) {
		g.Go(func() error { ft.connectMember(ctx, id); return nil })
	}
	_ = g.Wait()
}

func (ft *Fetcher) connectMember(ctx context.Context, id peer.ID) {
	n := ft.nodes.get(id)
	now := ft.clock.Monotonic()
	if now.Sub(n.connected) < reconnectInterval || now.Sub(n.tried) < retryInterval {
		return
	}

	ft.nodes.update(id, func(n *knownNode) { n.tried = now })
	if now.Sub(n.asked) > addressTTL {
		if _, err := ft.askNode(ctx, id); err != nil {
			ft.log.Debug("cannot get the addresses of a member's IPFS node", "peer", id, "err", err)
		}
		n = ft.nodes.get(id)
	}
	if n.Peer == "" {
		return
	}
	if err := ft.connectNode(ctx, id, n.NodeID); err != nil {
		ft.log.Debug("cannot connect to a member's IPFS node", "peer", id, "err", err)
		ft.nodes.update(id, func(n *knownNode) { n.asked = time.Time{} }) // the node may have a new address, so ask the member again
		return
	}
	ft.nodes.update(id, func(n *knownNode) { n.connected = now })
}

// connectNode connects this peer's IPFS node to that of a member, either directly or
// through a tunnel between the two pinfold peers.
func (ft *Fetcher) connectNode(ctx context.Context, id peer.ID, node pinset.NodeID) error {
	if isLink(node) {
		return errors.New("the member uses another cluster as its IPFS node, so pinfold copies the data itself")
	}
	err := errors.New("the node has no address to which others can connect directly")
	if addrs := directAddresses(node); len(addrs) > 0 {
		direct, cancel := context.WithTimeout(ctx, directTimeout)
		defer cancel()
		if err = ft.node.Connect(direct, addrs...); err == nil {
			return nil
		}
	}

	own, ownErr := ft.nodeOf(ctx, ft.self)
	if ownErr != nil || isLink(own) { // another cluster, used as the IPFS node, cannot reach the tunnel's local address
		return errors.Join(err, ownErr)
	}

	tunnel, tunnelErr := ft.network.NodeTunnel(id)
	if tunnelErr != nil {
		return errors.Join(err, tunnelErr)
	}

	ctx, cancel := context.WithTimeout(ctx, members.NodeTimeout)
	defer cancel()
	return ft.node.Connect(ctx, tunnel.String()+"/p2p/"+node.Peer.String())
}

// directAddresses returns a node's addresses without the relayed ones, because public
// relays carry no blocks.
func directAddresses(n pinset.NodeID) []string {
	var out []string
	suffix := "/p2p/" + n.Peer.String()
	for _, a := range n.Addresses {
		if strings.Contains(a, "/p2p-circuit") {
			continue
		}
		if !strings.HasSuffix(a, suffix) {
			a = strings.TrimSuffix(a, "/") + suffix
		}
		out = append(out, a)
	}
	return out
}

// NodeAddresses returns the addresses at which others can connect to a member's IPFS node, each with
// /p2p/ at its end. If the member does not answer, it returns the last known ones, or none.
func (ft *Fetcher) NodeAddresses(ctx context.Context, id peer.ID) []string {
	if id == ft.self {
		_, _ = ft.identifyNode(ctx)
	} else if n := ft.nodes.get(id); ft.clock.Monotonic().Sub(n.asked) > time.Minute {
		_, _ = ft.askNode(ctx, id)
	}
	return directAddresses(ft.nodes.get(id).NodeID)
}

// connectOrigins connects the IPFS node to the nodes that are listed as origins in the
// pins of a CID. It skips the addresses in tried, and adds the others to it.
func (ft *Fetcher) connectOrigins(ctx context.Context, k cid.Cid, tried map[string]bool) {
	pins, err := ft.state.PinsOf(ctx, k)
	if err != nil {
		return
	}

	var fresh []string
	for _, p := range pins {
		for _, addr := range p.Origins {
			if !tried[addr] {
				fresh = append(fresh, addr)
			}
			tried[addr] = true
		}
	}
	ft.DialOrigins(ctx, fresh)
}

// A client names the same origins in each of its pins. So the last maxOrigins that have answered count as
// connected for originTTL.
const (
	maxOrigins = 64
	originTTL  = time.Second
)

// DialOrigins connects the IPFS node to nodes that are said to have some data. It ignores failures,
// because the node can also find the data elsewhere.
func (ft *Fetcher) DialOrigins(ctx context.Context, addrs []string) {
	ctx, cancel := context.WithTimeout(ctx, members.NodeTimeout)
	defer cancel()

	g := new(errgroup.Group)
	g.SetLimit(connectLimit)
	for _, addr := range addrs {
		if at, ok := ft.origins.Get(addr); ok && time.Since(at) < originTTL {
			continue
		}
		g.Go(func() error {
			if err := ft.node.Connect(ctx, addr); err != nil {
				ft.log.Debug("cannot connect the IPFS node to a node that has the data", "addr", addr, "err", err)
			} else {
				ft.origins.Add(addr, time.Now())
			}
			return nil
		})
	}
	_ = g.Wait()
}

// ConnectForReading connects this peer's IPFS node to the members that hold a CID, so that
// the node can read it. In the background, it keeps trying until ctx ends, because all
// holders can be offline when a user starts to read.
func (ft *Fetcher) ConnectForReading(ctx context.Context, k cid.Cid) {
	ft.tasks.Go(ctx, func(ctx context.Context) {
		var holders []peer.ID
		if a, err := ft.reports.AssignmentOf(ctx, k); err == nil {
			holders = a.Holders
		}
		// Stop the copy after a while, because it takes the whole DAG, and the user may need
		// only a part.
		limited, cancel := context.WithTimeout(ctx, members.TaskTimeout)
		defer cancel()
		var copying sync.WaitGroup
		defer copying.Wait()
		copying.Go(func() { ft.copyForReading(limited, k, holders) })
		ft.ConnectHolders(ctx, k, holders)
	})
}
