package pinset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Summary tells the user from where other members can connect to the peer, and why.
func (n *Connectivity) Summary() string {
	switch {
	case n.NoRoute:
		return "pinfold cannot reach the Internet from this computer. Only members in your local network can reach it."
	case !n.Online && n.Reachable:
		return "No node of the public IPFS network answers. If your Internet connection works, members can still reach this computer at its open port."
	case !n.Online:
		return "No node of the public IPFS network answers. Members outside your local network may not find this computer."
	case n.Reachable && n.PortMapping:
		return "Members can reach this computer from anywhere. Your router has opened a port for pinfold."
	case n.Reachable:
		return "Members can reach this computer from anywhere."
	case n.HolePunching == "fails" && !slices.ContainsFunc(n.Members, func(p Peer) bool { return p.Connection != "" }):
		return "Members outside your local network cannot reach this computer. Your router or theirs allows no direct connection."
	case len(n.Relays) > 0:
		return fmt.Sprintf("Members can reach this computer from anywhere. They first connect through %s, "+
			"because your router blocks direct connections.", n.RelayNames(n.Relays...))
	case !n.PublicNetwork:
		return "Only members in your local network can reach this computer. Your router blocks connections from outside, " +
			"and this computer does not use the public IPFS network, which could help (network.bootstrap is empty)."
	}

	return "Members outside your local network cannot reach this computer yet. Your router blocks connections from outside, " +
		"and pinfold is still looking for a computer that can help. This usually takes less than a minute. " +
		"If it takes longer, the nodes in network.bootstrap are down, or a firewall blocks them."
}

// ConnectionTo describes how the peer is connected to a member, or returns "" if it is not.
func (n *Connectivity) ConnectionTo(member *Peer) string {
	switch member.Connection {
	case ConnectionRelayed:
		return "through " + n.RelayNames(member.Relay)
	case ConnectionLocal:
		return "direct, in your local network"
	case ConnectionDirect:
		return "direct"
	}
	return ""
}

// RelayNames lists relays by name. Relays that are not members have no name.
func (n *Connectivity) RelayNames(relays ...peer.ID) string {
	var names []string
	for _, r := range relays {
		name := "a relay on the Internet"
		if i := slices.IndexFunc(n.Members, func(p Peer) bool { return p.ID == r }); i >= 0 {
			name = n.Members[i].Name
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " and ")
}
