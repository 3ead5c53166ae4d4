package fetch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// nodeRequest returns the identity of the member's IPFS node.
const nodeRequest ask.Kind[ask.None, NodeInfo] = "node"

// NodeInfo is what a member reports about its IPFS node.
type NodeInfo struct {
	Peer  peer.ID  `cbor:"ipfs,omitempty"`
	Addrs []string `cbor:"addrs,omitempty"`
	Agent string   `cbor:"agent,omitempty"`
	Error string   `cbor:"err,omitempty"` // reason why the IPFS node does not answer, "" if it does
}

const maxAddrs = 64

// Clean makes the texts safe to print on a terminal.
func (n *NodeInfo) Clean() {
	var addrs []string
	for _, a := range n.Addrs[:min(len(n.Addrs), maxAddrs)] {
		addrs = append(addrs, ask.Clean(a))
	}
	n.Addrs = addrs
	n.Agent = ask.Clean(n.Agent)
	n.Error = ask.Clean(n.Error)
}

// ID returns the identity of the IPFS node, without the error.
func (n NodeInfo) ID() pinset.NodeID {
	return pinset.NodeID{Peer: n.Peer, Addresses: n.Addrs, Agent: n.Agent}
}

// OwnNode describes this peer's IPFS node.
func (ft *Fetcher) OwnNode(ctx context.Context) NodeInfo {
	node, err := ft.identifyNode(ctx)
	out := NodeInfo{Peer: node.Peer, Addrs: node.Addresses, Agent: node.Agent}
	if err != nil {
		out.Error = pinset.Message(err)
	}
	return out
}

// KnownNode returns what a member has last reported about its IPFS node. It sends no request.
func (ft *Fetcher) KnownNode(id peer.ID) pinset.NodeID { return ft.nodes.get(id).NodeID }

// LearnNode stores what a member has just reported about its IPFS node.
func (ft *Fetcher) LearnNode(id peer.ID, n NodeInfo) {
	ft.nodes.learn(id, n.ID(), ft.clock.Monotonic())
}

func (ft *Fetcher) askNode(ctx context.Context, id peer.ID) (pinset.NodeID, error) {
	n, err := members.Ask(ctx, ft.members, id, nodeRequest, ask.None{})
	ft.LearnNode(id, n)
	return n.ID(), err
}

// isLink reports whether a peer uses another cluster as its IPFS node. Such a node has an ID but no addresses,
// because IPFS nodes cannot connect to a cluster.
func isLink(n pinset.NodeID) bool { return n.Peer != "" && len(n.Addresses) == 0 }

// identityWait is short, because people and other members wait for the answer. It must stay below
// answerWait in package cluster.
const identityWait = time.Second

// identifyNode asks this peer's IPFS node for its ID and addresses. After an error, it
// also returns the last known ones.
func (ft *Fetcher) identifyNode(ctx context.Context) (pinset.NodeID, error) {
	id, err := ft.identities.Do(ctx, string(ft.self), ft.node.Identity)
	if errors.Is(err, context.DeadlineExceeded) {
		err = pinset.Errorf(pinset.KindUnavailable, "ipfs id: %w", context.DeadlineExceeded)
	}
	if err != nil {
		return ft.nodes.get(ft.self).NodeID, err
	}

	ft.nodes.learn(ft.self, id, ft.clock.Monotonic())
	return id, nil
}

// nodeOf returns the identity of a member's IPFS node, and asks for it if necessary.
func (ft *Fetcher) nodeOf(ctx context.Context, id peer.ID) (pinset.NodeID, error) {
	if node := ft.nodes.get(id); node.Peer != "" {
		return node.NodeID, nil
	}
	if id == ft.self {
		return ft.identifyNode(ctx)
	}
	return ft.askNode(ctx, id)
}

// Health reports members that use the same IPFS node.
func (ft *Fetcher) Health() (out []health.Finding) {
	a := ft.members.Authority()
	for _, g := range ft.members.Totals().Shared.Groups {
		if ft.members.IsReplacement(g.Members) {
			continue
		}
		if !slices.ContainsFunc(g.Members, func(id peer.ID) bool { return len(ft.nodes.get(id).Addresses) > 0 }) {
			// This peer may not know the addresses yet, so ask the members. Members that use another
			// cluster as their IPFS node have no address. Several of them may use the same cluster.
			ft.tasks.Detach(ft.tasks.Context(), members.TaskTimeout, func(ctx context.Context) {
				for _, id := range g.Members {
					_, _ = ft.nodeOf(ctx, id) // after an error, the next check asks again
				}
			})
			continue
		}

		names := membership.Names(a, g.Members)
		detail := fmt.Sprintf("%s count as a single member, %s", names, membership.Name(a, g.Members[0]))
		if g.Unproven {
			detail = names + " all get items, but their IPFS node stores only one copy of each item"
		}

		out = append(out, kindSharedIPFSNode.Found(health.Args{"number": len(g.Members)}).About(g.Members[0].String()).Because(detail))
	}
	return out
}

// CheckNode asks this peer's IPFS node, and returns a finding if it does not answer. The tracker notices
// that only when it next needs the node.
func (ft *Fetcher) CheckNode(ctx context.Context) []health.Finding {
	_, err := ft.identifyNode(ctx)
	if err == nil {
		return nil
	}

	kind := kindIPFSNoAnswer
	if errors.Is(err, context.DeadlineExceeded) { // a busy node can be slow for a moment
		kind = kindIPFSSlow
	}
	return []health.Finding{kind.Found(nil).Because(pinset.Message(err))}
}
