package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestNetwork(t *testing.T) {
	me := pinset.Peer{ID: "me", Name: "alice", Self: true}
	bob := pinset.Peer{ID: "bob", Name: "bob", Connection: pinset.ConnectionDirect, RoundTrip: 24 * time.Millisecond}
	carol := pinset.Peer{ID: "carol", Name: "carol", Connection: pinset.ConnectionRelayed, Relay: "bob", RoundTrip: 300 * time.Microsecond}
	dave := pinset.Peer{ID: "dave", Name: "dave", LastSeen: noon.Add(-time.Hour)}
	for name, tc := range map[string]struct {
		network pinset.Connectivity
		want    []string
	}{
		"behind a router": {pinset.Connectivity{Online: true, PublicNetwork: true, HolePunching: "works", Relays: []peer.ID{"relay"}, Members: []pinset.Peer{me, bob, dave}},
			[]string{"from anywhere", "relay on the Internet, because your router blocks direct connections.\n", "possible  yes\n", "bob     direct                 24 ms\n", "dave    none, last seen 11:00\n", "To do: nothing, all is well\n"}},
		"through a member": {pinset.Connectivity{Online: true, PublicNetwork: true, HolePunching: "works", Relays: []peer.ID{"bob"}, Members: []pinset.Peer{me, bob, carol}, Todo: pinset.Todo{Advice: "open a port"}},
			[]string{"first connect through bob,\n", "possible  not to carol\n", "carol   through bob  < 1 ms\n", "To do: open a port\n"}},
		"open port":         {pinset.Connectivity{Online: true, Reachable: true, PortMapping: true, Members: []pinset.Peer{me}}, []string{"Your router has opened a port", "(UPnP)  yes\n"}},
		"no Internet":       {pinset.Connectivity{PublicNetwork: true, NoRoute: true}, []string{"cannot reach the Internet", "Internet connection          no\n"}},
		"no public node":    {pinset.Connectivity{PublicNetwork: true}, []string{"No node of the public IPFS network answers", "Internet connection          not known\n"}},
		"local network":     {pinset.Connectivity{Online: true}, []string{"Only members in your local network"}},
		"just started":      {pinset.Connectivity{Online: true, PublicNetwork: true}, []string{"less than a minute", "possible  not known yet\n"}},
		"symmetric router":  {pinset.Connectivity{Online: true, PublicNetwork: true, HolePunching: "limited", Relays: []peer.ID{"relay"}, Members: []pinset.Peer{me, bob}}, []string{"possible  only to some members\n"}},
		"no way to connect": {pinset.Connectivity{Online: true, PublicNetwork: true, HolePunching: "fails", Relays: []peer.ID{"relay"}, Members: []pinset.Peer{me, dave}}, []string{"cannot reach this computer", "possible  no\n"}},
	} {
		var out strings.Builder
		printNetwork(app(Streams{Out: &out}), tc.network, noon)
		contains(t, name, out.String(), tc.want...)
	}
}
