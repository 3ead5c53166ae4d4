package ipfsclient

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
)

// Exposure describes what strangers get from a Kubo.
type Exposure struct {
	Public     bool   // whether Kubo is part of the public IPFS network, and gives its blocks to everybody there; false if in doubt
	SilencedBy string // setting that keeps Kubo from announcing its pins, such as "Provide.Enabled"; "" if there is none
	OnlyPins   bool   // whether Kubo announces at once only the CID of a new pin, and no new block
	OnlyRoots  bool   // whether Kubo announces the CIDs of its pins, but not the blocks below them
}

// Exposure asks Kubo what strangers get from it.
func (c *Client) Exposure(ctx context.Context) (Exposure, error) {
	var k kuboExposure
	if err := c.call(ctx, request{command: "config/show", idle: c.cfg.IdleTimeout}, &k.config); err != nil {
		return Exposure{}, err
	}
	if err := c.call(ctx, request{command: "id", idle: c.cfg.IdleTimeout}, &k.id); err != nil {
		return Exposure{}, err
	}

	isCluster := c.isCluster() || c.ipfsCluster.Load()
	return Exposure{Public: k.isPublic() && !isCluster, SilencedBy: k.silencedBy(), OnlyPins: k.provides("roots") || k.provides("pinned"), OnlyRoots: k.provides("roots") && !k.provides("pinned")}, nil
}

// LacksNetwork reports whether Kubo is set to use the public IPFS network, but is connected to nobody on the
// Internet except members. It returns false if Kubo does not tell.
func (c *Client) LacksNetwork(ctx context.Context, isMember func(peer.ID) bool) bool {
	var k kuboExposure
	if err := c.call(ctx, request{command: "config/show", idle: c.cfg.IdleTimeout}, &k.config); err != nil || !k.usesPublicNetwork() {
		return false
	}

	addrs, err := c.DialedPeers(ctx)
	return err == nil && !slices.ContainsFunc(addrs, func(a ma.Multiaddr) bool {
		host, id := peer.SplitAddr(a)
		return publicaddr.Is(host) && !isMember(id)
	})
}

// kuboExposure is what Kubo tells about who can fetch from it.
type kuboExposure struct {
	config struct {
		Bootstrap []string
		Routing   struct{ Type string }
		Provide   struct {
			Enabled  *bool
			Strategy string
			DHT      struct{ Interval string }
		}
		Bitswap struct{ ServerEnabled, Libp2pEnabled *bool }
	}
	id struct{ Addresses []string }
}

func (k kuboExposure) usesPublicNetwork() bool {
	return slices.ContainsFunc(k.config.Bootstrap, isPublicBootstrap) && k.config.Routing.Type != "none"
}

func (k kuboExposure) isPublic() bool {
	// Kubo does not say whether it has a swarm key, but it cannot use QUIC with one. Offline, it
	// has no addresses.
	listens := slices.ContainsFunc(k.id.Addresses, func(a string) bool {
		return strings.Contains(a, "/quic-v1") && !strings.HasPrefix(a, "/ip4/127.") && !strings.HasPrefix(a, "/ip6/::1/")
	})
	return k.usesPublicNetwork() && listens && !isOff(k.config.Bitswap.ServerEnabled) && !isOff(k.config.Bitswap.Libp2pEnabled)
}

// isPublicBootstrap reports whether an entry of Kubo's bootstrap list is on the Internet. Any node
// there can replace the default ones.
func isPublicBootstrap(entry string) bool {
	host, _, _ := strings.Cut(entry, "/p2p/")
	a, err := ma.NewMultiaddr(host)
	return entry == "auto" || err == nil && publicaddr.Is(a)
}

func (k kuboExposure) silencedBy() string {
	interval, err := time.ParseDuration(k.config.Provide.DHT.Interval) // in Go's format
	switch {
	case isOff(k.config.Provide.Enabled):
		return "Provide.Enabled"
	case k.provides("mfs") && !k.provides("pinned") && !k.provides("roots"):
		return "Provide.Strategy"
	case err == nil && interval == 0:
		return "Provide.DHT.Interval"
	case k.config.Routing.Type == "none":
		return "Routing.Type"
	}
	return ""
}

// provides reports whether a word is part of Kubo's strategy, such as "pinned+mfs".
func (k kuboExposure) provides(part string) bool {
	return slices.Contains(strings.Split(k.config.Provide.Strategy, "+"), part)
}

func isOff(flag *bool) bool { return flag != nil && !*flag }
