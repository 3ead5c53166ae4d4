package ipfsclient

import (
	"context"
	"fmt"
	"net/url"
	"regexp"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multibase"

	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

// DialedPeers returns the addresses of the connected nodes that the IPFS node has dialed itself.
// Each address ends with the ID of its node.
func (c *Client) DialedPeers(ctx context.Context) ([]ma.Multiaddr, error) {
	var list struct {
		Peers []struct {
			Addr, Peer string
			Direction  network.Direction
		}
	}
	q := request{command: "swarm/peers", args: url.Values{"direction": {"true"}}, idle: c.cfg.IdleTimeout}
	if err := c.call(ctx, q, &list); err != nil {
		return nil, err
	}

	var out []ma.Multiaddr
	for _, p := range list.Peers {
		if a, err := ma.NewMultiaddr(p.Addr + "/p2p/" + p.Peer); err == nil && p.Direction == network.DirOutbound {
			out = append(out, a)
		}
	}
	return out, nil
}

func (c *Client) Identity(ctx context.Context) (pinset.NodeID, error) {
	var m kuborpc.Identity
	if err := c.call(ctx, request{command: "id", idle: c.cfg.IdleTimeout}, &m); err != nil {
		return pinset.NodeID{}, fmt.Errorf("get identity: %w", err)
	}
	id, err := peer.Decode(m.ID)
	if err != nil {
		return pinset.NodeID{}, c.unusable(ErrNotIPFS, fmt.Sprintf("peer ID %q: %v", firstLine([]byte(m.ID)), err))
	}
	c.agent.Store(&m.AgentVersion)
	return pinset.NodeID{Peer: id, Addresses: m.Addresses, Agent: m.AgentVersion}, nil
}

var kuboAgent = regexp.MustCompile(`^kubo/(\d+\.\d+)\.`)

// kuboRelease returns a text such as "0.43", or "" if the node is no Kubo, or has never answered.
func (c *Client) kuboRelease(ctx context.Context) string {
	if c.agent.Load() == nil && !c.isCluster() {
		_, _ = c.Identity(ctx) // the caller's next request reports the error
	}
	agent := c.agent.Load()
	if agent == nil || c.ipfsCluster.Load() {
		return ""
	}
	if m := kuboAgent.FindStringSubmatch(*agent); m != nil {
		return m[1]
	}
	return ""
}

// Cluster describes the pinfold cluster that serves as this peer's IPFS node. The result
// is empty if the IPFS node is Kubo.
func (c *Client) Cluster(ctx context.Context) (kuborpc.Cluster, error) {
	var m struct{ Pinfold kuborpc.Cluster }
	err := c.call(ctx, request{command: "id", idle: c.cfg.IdleTimeout}, &m)
	return m.Pinfold, err
}

// Tree lists the cluster that serves as this peer's IPFS node, and all clusters below it.
// The parameter passed contains the clusters above, to detect loops.
func (c *Client) Tree(ctx context.Context, passed []string) ([]pinset.TreeCluster, error) {
	var m struct {
		Pinfold struct{ Tree []pinset.TreeCluster }
	}
	q := request{command: "id", args: args(kuborpc.TreeOption, "true"), idle: c.cfg.IdleTimeout}
	err := c.call(kuborpc.WithPath(ctx, passed), q, &m)
	if err == nil && len(m.Pinfold.Tree) == 0 {
		err = pinset.Errorf(pinset.KindUnavailable, "%s returned no list of clusters", c.name())
	}
	return m.Pinfold.Tree, err
}

func (c *Client) Sign(ctx context.Context, data []byte) ([]byte, error) {
	var m struct{ Signature string }
	q := request{command: "key/sign", args: args("key", "self"), idle: c.cfg.IdleTimeout}
	if err := c.callWithFile(ctx, q, data, &m); err != nil {
		return nil, fmt.Errorf("sign with the ipfs node's key: %w", err)
	}
	_, sig, err := multibase.Decode(m.Signature)
	if err != nil {
		return nil, fmt.Errorf("sign with the ipfs node's key: signature %q: %w", m.Signature, err)
	}
	return sig, nil
}

// Connect connects Kubo to other IPFS nodes, and returns when the connections exist. If
// they break later, Kubo opens them again, until it is restarted.
func (c *Client) Connect(ctx context.Context, addrs ...string) error {
	q := args()
	for _, a := range addrs {
		q.Add("arg", a)
	}
	var m struct{ Strings []string }
	if err := c.call(ctx, request{command: "swarm/connect", args: q, idle: c.cfg.IdleTimeout}, &m); err != nil {
		return fmt.Errorf("connect ipfs node to %q: %w", addrs, err)
	}
	var added struct{ ID, Status string }
	_ = c.call(ctx, request{command: "swarm/peering/add", args: q, idle: c.cfg.IdleTimeout}, &added) // ignore the error, because the nodes are already connected
	return nil
}
