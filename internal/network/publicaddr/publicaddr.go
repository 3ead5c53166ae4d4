// Package publicaddr says whether an address is on the public Internet. No other package decides that.
package publicaddr

import (
	"net/netip"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// These IPv6 addresses lead to the IPv4 address that they contain.
var (
	nat64      = netip.MustParsePrefix("64:ff9b::/96")
	localNAT64 = netip.MustParsePrefix("64:ff9b:1::/48")
	sixToFour  = netip.MustParsePrefix("2002::/16")
)

// IsIP reports whether an IP address is public.
func IsIP(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	if nat64.Contains(ip) {
		ip = netip.AddrFrom4([4]byte(ip.AsSlice()[12:]))
	}
	if !ip.IsGlobalUnicast() || localNAT64.Contains(ip) || sixToFour.Contains(ip) {
		return false
	}

	a, err := manet.FromIP(ip.AsSlice())
	return err == nil && manet.IsPublicAddr(a)
}

// Is reports whether a multiaddress begins with a public IP address, or with a name in the public DNS.
// Such a name can still point anywhere.
func Is(a ma.Multiaddr) bool {
	raw, err := manet.ToIP(a)
	if err != nil {
		return manet.IsPublicAddr(a)
	}
	ip, _ := netip.AddrFromSlice(raw) // an invalid address is not public
	return IsIP(ip)
}
