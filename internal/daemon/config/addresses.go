package config

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// PublicURL returns the setting api.url.
func (c Config) PublicURL() httpserver.PublicURL {
	u, _ := httpserver.ParsePublicURL(c.API.URL) // there is no error, because the configuration was validated
	return u
}

// LocalIP returns this computer's address in its local network, or 127.0.0.1 if it has none. In a
// container, only the setting network.announce can tell that address.
func (c Config) LocalIP() string {
	return localIP(OwnIP(), ContainerIP(), AddrsIn(c.Network.Announce))
}

func localIP(own, container string, announced []ma.Multiaddr) string {
	if container == "" {
		return own
	}

	for _, a := range announced {
		text, _ := a.ValueForProtocol(ma.P_IP4) // after an error, the text is no private address
		if net.ParseIP(text).IsPrivate() {
			return text
		}
	}
	return loopback
}

const loopback = "127.0.0.1"

// LacksLocalIP reports whether this program runs in a container, and does not know the computer's address.
func (c Config) LacksLocalIP() bool { return ContainerIP() != "" && c.LocalIP() == loopback }

// containerVariable is set by the image. A file such as /.dockerenv would not do, because people also
// work in containers, where pinfold is one program among others.
const containerVariable = "PINFOLD_CONTAINER"

// HasOwnContainer reports whether pinfold runs in a container that ends and restarts with it.
func HasOwnContainer() bool { return Getenv(containerVariable) == "true" }

// containerNetworks are those in which Docker and Podman put containers. A container with another
// address shares the computer's network, or has a place of its own in the local one.
var containerNetworks = []netip.Prefix{netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("10.88.0.0/15"), netip.MustParsePrefix("10.0.2.0/24")}

// ContainerIP returns the address of the container in which this program runs, if other computers
// cannot reach that address. Otherwise it returns "".
func ContainerIP() string {
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	if !exists("/.dockerenv") && !exists("/run/.containerenv") {
		return ""
	}

	own := OwnIP()
	ip, _ := netip.ParseAddr(own) // OwnIP returns a valid address
	if !slices.ContainsFunc(containerNetworks, func(n netip.Prefix) bool { return n.Contains(ip) }) {
		return ""
	}
	return own
}

// OwnIP returns the address from which this program reaches the network, or 127.0.0.1. In a
// container, that is not the address of the computer.
func OwnIP() string {
	c, err := net.Dial("udp4", "192.0.2.1:9") // sends nothing; it only finds out which of its addresses this computer uses for the Internet
	if err != nil {
		return privateIP()
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).IP.String()
}

// privateIP is OwnIP for a network without a route to the Internet.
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
	return loopback
}

func (c Config) validateListeners() error {
	for _, s := range settings {
		addr, isHostPort := s.value(&c).Interface().(string)
		if !IsListenSetting(s) || !isHostPort || addr == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return pinset.Invalid("%s %q: want host:port, such as %s", s.Key, addr, cmp.Or(OtherPorts[s.Key], "127.0.0.1:8081"))
		}
	}

	_, err := httpserver.ParsePublicURL(c.Gateway.URL)
	return pinset.Wrap(pinset.KindInvalid, err, "gateway.url")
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
			secret = ""
			addr = text
		}
		one, err := ParsePeers("network.relays", []string{addr})
		if err != nil { // the error would quote the text, which can contain a secret
			return nil, nil, pinset.Invalid("network.relays: entry %d: want SECRET@ADDRESS or ADDRESS, with commas between the entries", len(addrs)+1).
				WithHint("an address must end in /p2p/ and a peer ID")
		}
		secrets[one[0].ID] = secret
		addrs = append(addrs, addr)
	}

	relays, err = ParsePeers("network.relays", addrs)
	return relays, secrets, err
}
