package members

import (
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/pinset"
)

func TestInviteHasEachKindOfAddress(t *testing.T) {
	home6 := "/ip6/fd00::1/tcp/9096"
	public := "/ip4/8.8.8.8/tcp/9096"
	public2 := "/dns4/home.example.org/tcp/9096"
	loopback := "/ip4/127.0.0.1/tcp/9096"
	relay6 := strings.Replace(relay, "/ip4/1.2.3.4", "/ip6/2a00::1", 1)
	for name, tc := range map[string]struct{ addrs, want []string }{
		"takes turns":               {[]string{loopback, home, home6, public, public2, relay}, []string{public, relay, home, public2}},
		"relays with IPv6":          {[]string{relay, relay, relay, relay, relay6}, []string{relay, relay6, relay, relay}},
		"loopback if nothing else":  {[]string{loopback}, []string{loopback}},
		"no address":                {nil, nil},
		"only in the local network": {[]string{loopback, home}, []string{home}},
	} {
		var got []string
		for _, a := range chooseAddrs(addrs(tc.addrs...), 4) {
			got = append(got, a.String())
		}
		if strings.Join(got, " ") != strings.Join(tc.want, " ") {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestNetworkAdvice(t *testing.T) {
	me := pinset.Peer{Self: true}
	direct := pinset.Peer{Connection: pinset.ConnectionDirect}
	relayed := pinset.Peer{Name: "bob", Connection: pinset.ConnectionRelayed}
	offline := pinset.Peer{}
	for _, tc := range []struct {
		name    string
		network pinset.Connectivity
		want    string
	}{
		{"all is well", pinset.Connectivity{Online: true, PublicNetwork: true, Members: []pinset.Peer{me, direct, offline}}, ""},
		{"the only member", pinset.Connectivity{Online: true, PublicNetwork: true, Members: []pinset.Peer{me}}, ""},
		{"no Internet", pinset.Connectivity{NoRoute: true, Members: []pinset.Peer{me, offline}}, "Wi-Fi"},
		{"no public node", pinset.Connectivity{PublicNetwork: true, Members: []pinset.Peer{me}}, "pinfold relay"},
		{"no public node, but an open port", pinset.Connectivity{PublicNetwork: true, Reachable: true, Members: []pinset.Peer{me}}, "do not need them"},
		{"works without the public network", pinset.Connectivity{Online: true, Members: []pinset.Peer{me, direct}}, ""},
		{"has its own relay", pinset.Connectivity{Online: true, Relays: []peer.ID{"relay"}, Members: []pinset.Peer{me}}, ""},
		{"nobody found", pinset.Connectivity{Online: true, PublicNetwork: true, Members: []pinset.Peer{me, offline}}, "pinfold join NEW-INVITE"},
		{"routers allow no connection", pinset.Connectivity{Online: true, PublicNetwork: true, HolePunching: "fails", Members: []pinset.Peer{me, offline}}, "pinfold relay"},
		{"joining", pinset.Connectivity{Online: true, PublicNetwork: true, Members: []pinset.Peer{{Self: true, State: "joining"}}}, "pinfold join NEW-INVITE"},
		{"relayed", pinset.Connectivity{Online: true, PublicNetwork: true, Port: 9096, Members: []pinset.Peer{me, direct, relayed}}, "connection to bob, turn on UPnP in your router, or forward port 9096"},
		{"relayed because of the other router", pinset.Connectivity{Online: true, Reachable: true, Members: []pinset.Peer{me, relayed}}, ""},
		{"local network only", pinset.Connectivity{Online: true, Members: []pinset.Peer{me}}, "network.bootstrap"},
	} {
		if got := NetworkAdvice(tc.network).Advice; (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

const (
	home  = "/ip4/192.168.1.2/tcp/9096"
	relay = "/ip4/1.2.3.4/tcp/4001/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp/p2p-circuit"
)

func addrs(texts ...string) (out []ma.Multiaddr) {
	for _, a := range texts {
		out = append(out, ma.StringCast(a))
	}
	return out
}
