package rights_test

import (
	"strings"
	"testing"

	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

const (
	homeAddr  = "/ip4/192.168.1.5/tcp/9096"
	relayAddr = "/ip4/1.2.3.4/tcp/4001/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp/p2p-circuit"
)

func TestInviteSaysFromWhereFriendsCanJoin(t *testing.T) {
	r := newRig(t, 4)
	for _, p := range r.Peers {
		p.Net.OwnAddrs = []ma.Multiaddr{ma.StringCast(homeAddr)}
	}

	r.Split(2, 3)
	for _, tc := range []struct {
		name  string
		state pinset.Connectivity
		addr  string
		want  string // part of the reason why only friends in the local network can join
	}{
		{"public IPFS network", pinset.Connectivity{Online: true, PublicNetwork: true}, homeAddr, ""},
		{"no public IPFS network", pinset.Connectivity{Online: true, Port: 9096}, homeAddr, "forward port 9096"},
		{"relay", pinset.Connectivity{Online: true}, relayAddr, ""},
		{"no Internet", pinset.Connectivity{PublicNetwork: true, NoRoute: true}, homeAddr, "cannot reach the Internet"},
		{"no public node", pinset.Connectivity{PublicNetwork: true}, homeAddr, "no node of the public IPFS network answers"},
		{"no public node, but an open port", pinset.Connectivity{PublicNetwork: true, Reachable: true}, homeAddr, ""},
	} {
		r.Peers[0].Net.Connection = tc.state
		r.Peers[0].Net.OwnAddrs = []ma.Multiaddr{ma.StringCast(tc.addr)}
		got, err := r.Peers[0].Inviter.Invite(t.Context(), rights.DefaultInvite())
		if err != nil || (got.LocalOnly == "") != (tc.want == "") || !strings.Contains(got.LocalOnly, tc.want) {
			t.Errorf("%s: LocalOnly = %q, %v; want %q", tc.name, got.LocalOnly, err, tc.want)
		}
		i, err := identity.ParseInvite(got.Text)
		switch {
		case err != nil:
			t.Errorf("%s: parse the invite: %v", tc.name, err)
		case i.Cluster != r.IDs.Founding.ID():
			t.Errorf("%s: Cluster = %v, want %v", tc.name, i.Cluster, r.IDs.Founding.ID())
		case i.RendezvousKey != r.IDs.RendezvousKey:
			t.Errorf("%s: RendezvousKey is not the cluster's", tc.name)
		case i.Name != "test":
			t.Errorf("%s: Name = %q, want %q", tc.name, i.Name, "test")
		case len(i.Peers) != 2:
			t.Errorf("%s: Peers = %+v, want two", tc.name, i.Peers)
		case len(got.Addresses) != 2:
			t.Errorf("%s: Addresses = %+v, want two", tc.name, got.Addresses)
		}
	}
}
