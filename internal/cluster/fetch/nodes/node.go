package nodes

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
const nodeRequest ask.Kind[ask.None, Info] = "node"

// Info is what a member reports about its IPFS node.
type Info struct {
	Peer  peer.ID  `cbor:"ipfs,omitempty"`
	Addrs []string `cbor:"addrs,omitempty"`
	Agent string   `cbor:"agent,omitempty"`
	Error string   `cbor:"err,omitempty"` // reason why the IPFS node does not answer, "" if it does
}

const maxAddrs = 64

// Clean makes the texts safe to print on a terminal.
func (n *Info) Clean() {
	var addrs []string
	for _, a := range n.Addrs[:min(len(n.Addrs), maxAddrs)] {
		addrs = append(addrs, ask.Clean(a))
	}
	n.Addrs = addrs
	n.Agent = ask.Clean(n.Agent)
	n.Error = ask.Clean(n.Error)
}

// ID returns the identity of the IPFS node, without the error.
func (n Info) ID() pinset.NodeID {
	return pinset.NodeID{Peer: n.Peer, Addresses: n.Addrs, Agent: n.Agent}
}

// OwnNode describes this peer's IPFS node.
func (ns *Nodes) OwnNode(ctx context.Context) Info {
	node, err := ns.identifyNode(ctx)
	out := Info{Peer: node.Peer, Addrs: node.Addresses, Agent: node.Agent}
	if err != nil {
		out.Error = pinset.Message(err)
	}
	return out
}

// KnownNode returns what a member has last reported about its IPFS node. It sends no request.
func (ns *Nodes) KnownNode(id peer.ID) pinset.NodeID { return ns.known.get(id).NodeID }

// LearnNode stores what a member has just reported about its IPFS node.
func (ns *Nodes) LearnNode(id peer.ID, n Info) {
	ns.known.learn(id, n.ID(), ns.cfg.Clock.Monotonic())
}

func (ns *Nodes) askNode(ctx context.Context, id peer.ID) (pinset.NodeID, error) {
	n, err := ns.cfg.Members.Ask(ctx, id, nodeRequest, ask.None{})
	ns.LearnNode(id, n)
	return n.ID(), err
}

// IsLink reports whether a peer uses another cluster as its IPFS node. Such a node has an ID but no addresses,
// because IPFS nodes cannot connect to a cluster.
func IsLink(n pinset.NodeID) bool { return n.Peer != "" && len(n.Addresses) == 0 }

// identityWait is short, because people and other members wait for the answer. It must stay below
// answerWait in package cluster.
const identityWait = time.Second

// identifyNode asks this peer's IPFS node for its ID and addresses. After an error, it
// also returns the last known ones.
func (ns *Nodes) identifyNode(ctx context.Context) (pinset.NodeID, error) {
	id, err := ns.identities.Do(ctx, string(ns.cfg.Self), ns.cfg.Node.Identity)
	if errors.Is(err, context.DeadlineExceeded) {
		err = pinset.Errorf(pinset.KindUnavailable, "ipfs id: %w", context.DeadlineExceeded)
	}
	if err != nil {
		return ns.known.get(ns.cfg.Self).NodeID, err
	}

	ns.known.learn(ns.cfg.Self, id, ns.cfg.Clock.Monotonic())
	return id, nil
}

// NodeOf returns the identity of a member's IPFS node, and asks for it if necessary.
func (ns *Nodes) NodeOf(ctx context.Context, id peer.ID) (pinset.NodeID, error) {
	if node := ns.known.get(id); node.Peer != "" {
		return node.NodeID, nil
	}
	if id == ns.cfg.Self {
		return ns.identifyNode(ctx)
	}
	return ns.askNode(ctx, id)
}

// Health reports members that use the same IPFS node.
func (ns *Nodes) Health() (out []health.Finding) {
	a := ns.cfg.Members.Authority()
	for _, g := range ns.cfg.Members.Totals().Shared.Groups {
		if ns.cfg.Members.IsReplacement(g.Members) {
			continue
		}
		if !slices.ContainsFunc(g.Members, func(id peer.ID) bool { return len(ns.known.get(id).Addresses) > 0 }) {
			// This peer may not know the addresses yet, so ask the members. Members that use another
			// cluster as their IPFS node have no address. Several of them may use the same cluster.
			ns.cfg.Tasks.Detach(ns.cfg.Tasks.Context(), members.TaskTimeout, func(ctx context.Context) {
				for _, id := range g.Members {
					_, _ = ns.NodeOf(ctx, id) // after an error, the next check asks again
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
func (ns *Nodes) CheckNode(ctx context.Context) []health.Finding {
	_, err := ns.identifyNode(ctx)
	if err == nil {
		return nil
	}

	kind := kindIPFSNoAnswer
	if errors.Is(err, context.DeadlineExceeded) { // a busy node can be slow for a moment
		kind = kindIPFSSlow
	}
	return []health.Finding{kind.Found(nil).Because(pinset.Message(err))}
}
