package config

import (
	"net"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// PublicURL returns the setting api.url.
func (c Config) PublicURL() httpserver.PublicURL {
	u, _ := httpserver.ParsePublicURL(c.API.URL) // there is no error, because the configuration was validated
	return u
}

// LocalIP returns this computer's address in its local network, or 127.0.0.1 if it is not
// connected to a network.
func LocalIP() string {
	c, err := net.Dial("udp4", "192.0.2.1:9") // sends nothing; it only finds out which of its addresses this computer uses for the Internet
	if err != nil {
		return privateIP()
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).IP.String()
}

// privateIP is LocalIP for a network without a route to the Internet.
func privateIP() string {
	interfaces, _ := net.Interfaces() // after an error, there are none
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if n, ok := a.(*net.IPNet); ok && i.Flags&net.FlagRunning != 0 && n.IP.To4() != nil && n.IP.IsPrivate() {
				return n.IP.String()
			}
		}
	}
	return "127.0.0.1"
}

func (c Config) validateGateway() error {
	if _, _, err := net.SplitHostPort(c.Gateway.Listen); c.Gateway.Listen != "" && err != nil {
		return pinset.Invalid("gateway.listen %q: want host:port, such as 127.0.0.1:8081", c.Gateway.Listen)
	}
	if _, _, err := net.SplitHostPort(c.Share.Listen); c.Share.Listen != "" && err != nil {
		return pinset.Invalid("share.listen %q: want host:port, such as 0.0.0.0:8082", c.Share.Listen)
	}
	if _, err := httpserver.ParsePublicURL(c.Gateway.URL); err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "gateway.url")
	}
	return nil
}

// AddrsIn returns the multiaddresses in a setting of a valid configuration.
func AddrsIn(setting []string) []ma.Multiaddr {
	addrs, _ := ParseAddrs("", setting) // Validate has already checked them
	return addrs
}

// PeersIn is like AddrsIn, for addresses that end in a peer ID.
func PeersIn(setting []string) []peer.AddrInfo {
	peers, _ := ParsePeers("", setting)
	return peers
}

// ParseAddrs reads the multiaddresses of the setting with the given key, which its errors name.
func ParseAddrs(key string, texts []string) ([]ma.Multiaddr, error) {
	out := make([]ma.Multiaddr, len(texts))
	for i, t := range texts {
		a, err := ma.NewMultiaddr(t)
		if err != nil {
			return nil, pinset.Invalid("%s %q: %v", key, t, err).WithHint("an address looks like /ip4/0.0.0.0/tcp/9096 or /dns4/home.example.org/tcp/9096")
		}
		out[i] = a
	}
	return out, nil
}

// ParsePeers is like ParseAddrs, for addresses that end in a peer ID.
func ParsePeers(key string, texts []string) ([]peer.AddrInfo, error) {
	addrs, err := ParseAddrs(key, texts)
	if err != nil {
		return nil, err
	}
	peers, err := peer.AddrInfosFromP2pAddrs(addrs...)
	if err != nil {
		return nil, pinset.Invalid("%s: %v", key, err).WithHint("an address must end in /p2p/ and a peer ID")
	}
	return peers, nil
}

// ParseRelays reads the setting network.relays. Each entry has the form SECRET@ADDRESS, or
// only ADDRESS for a libp2p relay that needs no secret.
func ParseRelays(texts []string) (relays []peer.AddrInfo, secrets map[peer.ID]string, err error) {
	secrets = map[peer.ID]string{}
	var addrs []string
	for _, text := range texts {
		secret, addr, ok := strings.Cut(text, "@")
		if !ok {
			secret, addr = "", text
		}
		one, err := ParsePeers("network.relays", []string{addr})
		if err != nil {
			return nil, nil, err
		}
		secrets[one[0].ID], addrs = secret, append(addrs, addr)
	}

	relays, err = ParsePeers("network.relays", addrs)
	return relays, secrets, err
}
