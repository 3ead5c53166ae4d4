package httpserver

import (
	"slices"
	"strings"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
)

// PublicAddrs returns the multiaddresses that members may dial for a client who is not a member.
// The others could lead to a member's own computer or private network.
func PublicAddrs(addrs []string) []string {
	return slices.DeleteFunc(slices.Clone(addrs), func(a string) bool { return !isSafeToDial(a) })
}

// isSafeToDial reports whether a multiaddress leads to a public IP address. Host names do not
// count, because they can point anywhere.
func isSafeToDial(text string) bool {
	a, err := ma.NewMultiaddr(text)
	if err != nil || len(a) == 0 || a[0].Code() != ma.P_IP4 && a[0].Code() != ma.P_IP6 {
		return false
	}
	isHost := func(c ma.Component) bool {
		name := c.Protocol().Name
		return strings.HasPrefix(name, "ip") || strings.HasPrefix(name, "dns") || name == "unix"
	}
	return publicaddr.Is(a[:1]) && !slices.ContainsFunc(a[1:], isHost)
}

// BestAddrs returns at most n different multiaddresses. If it must choose, it takes turns between
// public, private and loopback addresses, because any of these may be the only way. Transports for
// browsers come last.
func BestAddrs(all []string, n int) (out []string) {
	var groups [4][]string
	seen := map[string]bool{}
	for _, text := range all {
		if a, err := ma.NewMultiaddr(text); err == nil && !seen[text] {
			seen[text] = true
			g := addressGroup(a)
			groups[g] = append(groups[g], text)
			out = append(out, text)
		}
	}

	if len(out) <= n {
		return out
	}
	out = nil
	for i := range all {
		for _, g := range groups[:3] {
			if i < len(g) {
				out = append(out, g[i])
			}
		}
	}
	return append(out, groups[3]...)[:n]
}

func addressGroup(a ma.Multiaddr) int {
	switch {
	case slices.ContainsFunc(a, func(c ma.Component) bool { return c.Code() == ma.P_WEBRTC_DIRECT || c.Code() == ma.P_WEBTRANSPORT }):
		return 3
	case publicaddr.Is(a):
		return 0
	case manet.IsIPLoopback(a):
		return 2
	}
	return 1
}
