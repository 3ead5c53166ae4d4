package members

import (
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/pinset"
)

const (
	invitePeers = 6 // maximum number of peers in an invite, including this one
	inviteAddrs = 6 // maximum number of addresses of each peer in an invite
)

// NoAddressError returns the error for an invite without an address.
func NoAddressError() error {
	return pinset.Errorf(pinset.KindUnavailable, "invite: others cannot reach this computer, because it has no address").
		WithHint("check the setting network.listen: %s", pinset.DoConfigShow)
}

// ReachablePeers returns the addresses of this peer and some connected members. The
// invite contains the same addresses.
func (ms *Members) ReachablePeers(own []ma.Multiaddr) (reachable []peer.AddrInfo, out pinset.Invite) {
	// Other containers on this computer can reach a container's address, so it is the last resort.
	outside := slices.DeleteFunc(WithoutIP(own, ms.cfg.ContainerIP), manet.IsIPLoopback)
	isHidden := ms.cfg.ContainerIP != "" && len(outside) == 0
	if !isHidden {
		own = WithoutIP(own, ms.cfg.ContainerIP)
	}

	peers := []peer.AddrInfo{{ID: ms.self, Addrs: own}}
	for _, s := range ms.network.Peers() {
		if s.Connected && ms.IsMember(s.ID) && len(peers) < invitePeers {
			peers = append(peers, peer.AddrInfo{ID: s.ID, Addrs: s.Addrs})
		}
	}

	public := false
	for _, p := range peers {
		p.Addrs = AddrsForInvite(p.Addrs)
		for _, a := range p.Addrs {
			public = public || isPublicOrNamed(a)
			out.Addresses = append(out.Addresses, a.String()+"/p2p/"+p.ID.String())
		}
		if len(p.Addrs) > 0 {
			reachable = append(reachable, p)
		}
	}

	switch n := ms.network.Connectivity(); {
	case n.NoRoute:
		out.LocalOnly = "this computer cannot reach the Internet at the moment. When you are online again, create a new invite"
	case !n.Online && !n.Reachable:
		out.LocalOnly = noPublicNode + ". Create a new invite when one answers again, or " + waysOut(n.Port).Advice
	case !n.PublicNetwork && !public:
		out.LocalOnly = "this computer has no public address, and does not use the public IPFS network, which could help. To change this, " + localOnlyAdvice(n.Port).Advice
	}
	if isHidden && out.LocalOnly != "" {
		out.LocalOnly = containerAdvice(ms.network.Connectivity().Port).Advice + ". Besides, " + out.LocalOnly
	}
	return reachable, out
}

// WithoutIP returns a copy of addrs without those that begin with the given IPv4 address.
func WithoutIP(addrs []ma.Multiaddr, ip string) []ma.Multiaddr {
	return slices.DeleteFunc(slices.Clone(addrs), func(a ma.Multiaddr) bool { return strings.HasPrefix(a.String(), "/ip4/"+ip+"/") })
}

// containerAdvice is for a peer in a container that does not know the address of its computer.
func containerAdvice(port int) pinset.Todo {
	return pinset.Advise("pinfold runs in a container, so even your local network needs the address of this computer: %s",
		pinset.DoConfigSet.With("network.announce", fmt.Sprintf("/ip4/ADDRESS/tcp/%d", port)))
}

// AddrsForInvite returns those addresses of a peer that an invite should name.
func AddrsForInvite(addrs []ma.Multiaddr) []ma.Multiaddr { return chooseAddrs(addrs, inviteAddrs) }

// chooseAddrs alternates between public, relayed and local addresses, because any of
// these kinds can be the only one that works. It returns loopback addresses only if there
// are no others.
func chooseAddrs(addrs []ma.Multiaddr, limit int) []ma.Multiaddr {
	var public, relayedIP4, relayedIP6, local []ma.Multiaddr // a newcomer may have only one version of IP
	for _, a := range addrs {
		_, err := a.ValueForProtocol(ma.P_CIRCUIT)
		switch relayed := err == nil; {
		case relayed && a[0].Code() != ma.P_IP6:
			relayedIP4 = append(relayedIP4, a)
		case relayed:
			relayedIP6 = append(relayedIP6, a)
		case isPublicOrNamed(a):
			public = append(public, a)
		case !manet.IsIPLoopback(a) && !manet.IsIP6LinkLocal(a) && !manet.IsIPUnspecified(a):
			local = append(local, a)
		}
	}

	var out []ma.Multiaddr
	for i := range addrs {
		for _, kind := range [][]ma.Multiaddr{public, relayedIP4, relayedIP6, local} {
			if i < len(kind) {
				out = append(out, kind[i])
			}
		}
	}

	if len(out) == 0 {
		out = addrs
	}
	return out[:min(len(out), limit)]
}

// isPublicOrNamed reports whether an address has a public IP address or a DNS name.
func isPublicOrNamed(a ma.Multiaddr) bool {
	first, _ := ma.SplitFirst(a)
	return publicaddr.Is(a) || first != nil && strings.HasPrefix(first.Protocol().Name, "dns")
}

const noPublicNode = "no node of the public IPFS network answers"

var (
	noInternetAdvice  = pinset.Advise("check the cable or Wi-Fi of this computer, and your router; pinfold then connects by itself")
	freshInviteAdvice = pinset.Advise("wait until your friends are online; if they are, ask one of them for a new invite, and run: %s", pinset.DoJoin.With("NEW-INVITE"))
)

// waysOut names the two ways in which members meet without the public network.
func waysOut(port int) pinset.Todo {
	return pinset.Advise("forward port %d (TCP and UDP) on one member's router and set network.announce there to /dns4/NAME/tcp/%d, or let all members name one relay (%s)",
		port, port, pinset.DoRelay.With("--help"))
}

func localOnlyAdvice(port int) pinset.Todo {
	return pinset.Advise("%s, or use the public network: %s", waysOut(port), pinset.DoConfigUnset.With("network.bootstrap"))
}

// silenceAdvice is for a peer that gets no answer from the Internet.
func silenceAdvice(n pinset.Connectivity) pinset.Todo {
	const causes = "if your browser works, the nodes in network.bootstrap are gone, or a firewall blocks them"
	switch {
	case n.NoRoute:
		return noInternetAdvice
	case n.Reachable:
		return pinset.Advise("%s. Members do not need them if port %d is forwarded to this computer, which no public node can test now", causes, n.Port)
	}
	return pinset.Advise("%s. To do without them, %s", causes, waysOut(n.Port))
}

// NetworkAdvice returns what the user can do to improve the peer's connections, or nothing if
// they are good.
func NetworkAdvice(n pinset.Connectivity) pinset.Todo {
	var notDirect []string
	connected := false
	others := len(n.Members) > 1
	for _, p := range n.Members {
		connected = connected || p.Connection != pinset.NotConnected
		others = others || p.State == "joining" // there are others, although a joining peer does not know them yet
		if p.Connection == pinset.ConnectionRelayed || p.Connection == pinset.NotConnected && !p.Self && n.HolePunching == "fails" {
			notDirect = append(notDirect, p.Name)
		}
	}

	switch {
	case !n.Online:
		return silenceAdvice(n)
	case others && !connected && n.HolePunching == "fails" && !n.Reachable:
		return pinset.Advise("turn on UPnP in your router, or ask a friend to do that; it is enough if one router opens a port. "+
			"If no router can do that, see: %s", pinset.DoRelay.With("--help"))
	case others && !connected:
		return freshInviteAdvice
	case len(notDirect) > 0 && !n.Reachable:
		return pinset.Advise("for a direct connection to %s, turn on UPnP in your router, or forward port %d (TCP and UDP) to this computer",
			strings.Join(notDirect, ", "), n.Port)
	case connected || n.Reachable || len(n.Relays) > 0:
		return pinset.Todo{}
	case !n.PublicNetwork:
		return localOnlyAdvice(n.Port)
	}
	return pinset.Todo{}
}
