package ipfsclient

import (
	"context"
	"slices"
	"strings"
)

// IsPublic reports whether Kubo is part of the public IPFS network, and gives its blocks to
// everybody there. If in doubt, it returns false.
func (c *Client) IsPublic(ctx context.Context) (bool, error) {
	var k kuboExposure
	if err := c.call(ctx, request{command: "config/show", idle: c.cfg.IdleTimeout}, &k.config); err != nil {
		return false, err
	}
	if err := c.call(ctx, request{command: "id", idle: c.cfg.IdleTimeout}, &k.id); err != nil {
		return false, err
	}
	return k.isPublic() && !c.isCluster() && !c.ipfsCluster.Load(), nil
}

// kuboExposure is what Kubo tells about who can fetch from it.
type kuboExposure struct {
	config struct {
		Bootstrap []string
		Routing   struct{ Type string }
		Bitswap   struct{ ServerEnabled, Libp2pEnabled *bool }
	}
	id struct{ Addresses []string }
}

func (k kuboExposure) isPublic() bool {
	isOff := func(flag *bool) bool { return flag != nil && !*flag }
	bootstraps := slices.ContainsFunc(k.config.Bootstrap, func(a string) bool { return a == "auto" || strings.Contains(a, "bootstrap.libp2p.io/") })
	// Kubo does not say whether it has a swarm key, but it cannot use QUIC with one. Offline, it
	// has no addresses.
	listens := slices.ContainsFunc(k.id.Addresses, func(a string) bool {
		return strings.Contains(a, "/quic-v1") && !strings.HasPrefix(a, "/ip4/127.") && !strings.HasPrefix(a, "/ip6/::1/")
	})
	return bootstraps && listens && k.config.Routing.Type != "none" && !isOff(k.config.Bitswap.ServerEnabled) && !isOff(k.config.Bitswap.Libp2pEnabled)
}
