package httpserver

import (
	"slices"
	"strings"

	ma "github.com/multiformats/go-multiaddr"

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
