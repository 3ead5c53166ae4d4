package nodes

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

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	addressTTL    = 10 * time.Minute // time after which a member is asked for the addresses of its IPFS node again
	connectLimit  = 16               // maximum number of concurrent attempts to connect
	directTimeout = 5 * time.Second  // timeout of an attempt to connect directly

	reconnectInterval = 10 * time.Second // minimum time between a successful connection to a node and the next attempt
	RetryInterval     = 3 * time.Second  // minimum time between a failed connection and the next attempt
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
func (ns *Nodes) ConnectHolders(ctx context.Context, k cid.Cid, holders []peer.ID) {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() {
		for tried := map[string]bool{}; ctx.Err() == nil; { // a client can name further origins while the node fetches
			ns.connectOrigins(ctx, k, tried)
			_ = wait.Sleep(ctx, RetryInterval) // fails if ctx ends
		}
	})
	ns.keepConnecting(ctx, k, holders)
}

func (ns *Nodes) keepConnecting(ctx context.Context, k cid.Cid, holders []peer.ID) {
	for ctx.Err() == nil {
		ns.connectOnce(ctx, k, holders)
		_ = wait.Sleep(ctx, RetryInterval) // fails if ctx ends
	}
}

// Sources returns the members whose IPFS nodes may have a CID, most likely first.
func (ns *Nodes) Sources(ctx context.Context, k cid.Cid, holders []peer.ID) []peer.ID {
	var out []peer.ID
	add := func(id peer.ID) {
		if id != ns.cfg.Self && !slices.Contains(out, id) {
			out = append(out, id)
		}
	}

	for _, id := range holders {
		add(id)
	}
	if pins, err := ns.cfg.State.PinsOf(ctx, k); err == nil {
		for _, p := range pins {
			if author, _, err := ns.cfg.State.Origin(ctx, p.Key()); err == nil {
				add(author)
			}
		}
	}

	for id := range ns.cfg.Members.Connected() {
		if len(out) < maxSources {
			add(id)
		}
	}
	return out
}

func (ns *Nodes) connectOnce(ctx context.Context, k cid.Cid, holders []peer.ID) {
	g := new(errgroup.Group)
	g.SetLimit(connectLimit)
	for _, id := range ns.Sources(ctx, k, holders) {
		g.Go(func() error { ns.ConnectMember(ctx, id); return nil })
	}
	_ = g.Wait()
}

// ConnectMember connects this peer's IPFS node to that of a member, unless it has done so lately.
func (ns *Nodes) ConnectMember(ctx context.Context, id peer.ID) {
	n := ns.known.get(id)
	now := ns.cfg.Clock.Monotonic()
	if now.Sub(n.connected) < reconnectInterval || now.Sub(n.tried) < RetryInterval {
		return
	}

	ns.known.update(id, func(n *knownNode) { n.tried = now })
	if now.Sub(n.asked) > addressTTL {
		if _, err := ns.askNode(ctx, id); err != nil {
			ns.cfg.Log.Debug("cannot get the addresses of a member's IPFS node", "peer", id, "err", err)
		}
		n = ns.known.get(id)
	}
	if n.Peer == "" {
		return
	}
	if err := ns.connectNode(ctx, id, n.NodeID); err != nil {
		ns.cfg.Log.Debug("cannot connect to a member's IPFS node", "peer", id, "err", err)
		ns.known.update(id, func(n *knownNode) { n.asked = time.Time{} }) // the node may have a new address, so ask the member again
		return
	}
	ns.known.update(id, func(n *knownNode) { n.connected = now })
}

// connectNode connects this peer's IPFS node to that of a member, either directly or
// through a tunnel between the two pinfold peers.
func (ns *Nodes) connectNode(ctx context.Context, id peer.ID, node pinset.NodeID) error {
	if IsLink(node) {
		return errors.New("the member uses another cluster as its IPFS node, so pinfold copies the data itself")
	}
	err := errors.New("the node has no address to which others can connect directly")
	if addrs := directAddresses(node); len(addrs) > 0 {
		direct, cancel := context.WithTimeout(ctx, directTimeout)
		defer cancel()
		if err = ns.cfg.Node.Connect(direct, addrs...); err == nil {
			return nil
		}
	}

	if ctx.Err() != nil { // the fetch has ended, and a tunnel would stay open for nothing
		return err
	}
	own, ownErr := ns.NodeOf(ctx, ns.cfg.Self)
	if ownErr != nil || IsLink(own) { // another cluster, used as the IPFS node, cannot reach the tunnel's local address
		return errors.Join(err, ownErr)
	}

	tunnel, tunnelErr := ns.cfg.Network.NodeTunnel(id)
	if tunnelErr != nil {
		return errors.Join(err, tunnelErr)
	}

	ctx, cancel := context.WithTimeout(ctx, members.NodeTimeout)
	defer cancel()
	return ns.cfg.Node.Connect(ctx, tunnel.String()+"/p2p/"+node.Peer.String())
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
func (ns *Nodes) NodeAddresses(ctx context.Context, id peer.ID) []string {
	if id == ns.cfg.Self {
		_, _ = ns.identifyNode(ctx)
	} else if n := ns.known.get(id); ns.cfg.Clock.Monotonic().Sub(n.asked) > time.Minute {
		_, _ = ns.askNode(ctx, id)
	}
	return directAddresses(ns.known.get(id).NodeID)
}

// connectOrigins connects the IPFS node to the nodes that are listed as origins in the
// pins of a CID. It skips the addresses in tried, and adds the others to it.
func (ns *Nodes) connectOrigins(ctx context.Context, k cid.Cid, tried map[string]bool) {
	pins, err := ns.cfg.State.PinsOf(ctx, k)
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
	ns.DialOrigins(ctx, fresh)
}

// A client names the same origins in each of its pins. So the last maxOrigins that have answered count as
// connected for originTTL.
const (
	maxOrigins = 64
	originTTL  = time.Second
)

// DialOrigins connects the IPFS node to nodes that are said to have some data. It ignores failures,
// because the node can also find the data elsewhere.
func (ns *Nodes) DialOrigins(ctx context.Context, addrs []string) {
	ctx, cancel := context.WithTimeout(ctx, members.NodeTimeout)
	defer cancel()

	g := new(errgroup.Group)
	g.SetLimit(connectLimit)
	for _, addr := range addrs {
		if at, ok := ns.origins.Get(addr); ok && time.Since(at) < originTTL {
			continue
		}
		g.Go(func() error {
			if err := ns.cfg.Node.Connect(ctx, addr); err != nil {
				ns.cfg.Log.Debug("cannot connect the IPFS node to a node that has the data", "addr", addr, "err", err)
			} else {
				ns.origins.Add(addr, time.Now())
			}
			return nil
		})
	}
	_ = g.Wait()
}

// OtherHolders returns the connected members to which a pin of the root is assigned.
func (ns *Nodes) OtherHolders(ctx context.Context, root cid.Cid) (out []peer.ID) {
	pins, _ := ns.cfg.State.PinsOf(ctx, root) // after an error, two members may ask the gateway
	connected := ns.cfg.Network.Connected()
	for _, p := range pins {
		for _, id := range ns.cfg.Members.Reports().View().Allocate(allocation.ItemOf(p, 0)).Holders {
			if id != ns.cfg.Self && slices.Contains(connected, id) && !slices.Contains(out, id) {
				out = append(out, id)
			}
		}
	}
	return out
}
