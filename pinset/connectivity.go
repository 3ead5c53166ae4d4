package pinset

import (
	"github.com/libp2p/go-libp2p/core/peer"
)

// Connection is the kind of connection between two members.
type Connection string

const (
	NotConnected      Connection = ""
	ConnectionLocal   Connection = "local"   // directly, in the same local network
	ConnectionDirect  Connection = "direct"  // directly, over the Internet
	ConnectionRelayed Connection = "relayed" // through a relay, because the routers do not allow a direct connection
)

// Connectivity describes a peer's connections to the Internet and to other members.
type Connectivity struct {
	Online        bool      `json:"online"`             // whether a member, a relay or a public IPFS node answers over the Internet; always true if PublicNetwork is false
	NoRoute       bool      `json:"no_route,omitempty"` // whether Online is false because the computer has no route to the Internet
	PublicNetwork bool      `json:"public_network"`     // whether the peer uses the public IPFS network to find the other members
	Reachable     bool      `json:"reachable"`          // whether other computers can connect to the peer from the Internet without a relay
	PortMapping   bool      `json:"port_mapping"`       // whether the router has opened a port for the peer, through UPnP or NAT-PMP
	HolePunching  string    `json:"hole_punching"`      // result of hole punching through the router: "works", "limited" if the router allows it only to some members (symmetric NAT), "fails", or "" if the peer has not tried
	Relays        []peer.ID `json:"relays"`             // relays through which others can connect to the peer
	RelayedBytes  uint64    `json:"relayed_bytes"`      // data that the peer has passed on between other members since its start
	Port          int       `json:"port"`               // TCP and UDP port of the peer; the user can forward it on the router
	Upload        Upload    `json:"upload"`
	Members       []Peer    `json:"members"`
	Todo                    // what the user can do to improve the connection
}

// Upload says how fast pinfold sends data to members in other homes. The rates are measured only while it yields.
type Upload struct {
	Yields        bool   `json:"yields"`       // the setting traffic.yield
	Rate          uint64 `json:"rate"`         // in bytes per second
	Unpaced       uint64 `json:"unpaced_rate"` // the last measured rate without pacing in bytes per second, or 0
	IsHoldingBack bool   `json:"holding_back"` // whether data waits, so that other traffic is not delayed
}

// String returns a text such as "2.3 MB/s, holding back so that calls and browsing stay quick".
func (u Upload) String() string {
	switch {
	case !u.Yields:
		return "never held back, and not measured, because traffic.yield is off"
	case u.IsHoldingBack:
		return FormatSize(u.Rate) + "/s, holding back so that calls and browsing stay quick"
	case u.Rate == 0:
		return "idle"
	}
	return FormatSize(u.Rate) + "/s, not holding back"
}
