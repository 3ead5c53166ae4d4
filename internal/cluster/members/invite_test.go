package members_test

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestInviteSaysFromWhereFriendsCanJoin(t *testing.T) {
	r := memberstest.New(t, 4)
	for _, p := range r.Peers {
		p.Net.OwnAddrs = members.ParseAddrs(members.HomeAddr)
	}

	r.Split(2, 3)
	for _, tc := range []struct {
		name  string
		state pinset.Connectivity
		addr  string
		want  string // part of the reason why only friends in the local network can join
	}{
		{"public IPFS network", pinset.Connectivity{Online: true, PublicNetwork: true}, members.HomeAddr, ""},
		{"no public IPFS network", pinset.Connectivity{Online: true, Port: 9096}, members.HomeAddr, "forward port 9096"},
		{"relay", pinset.Connectivity{Online: true}, members.RelayAddr, ""},
		{"no Internet", pinset.Connectivity{PublicNetwork: true, NoRoute: true}, members.HomeAddr, "cannot reach the Internet"},
		{"no public node", pinset.Connectivity{PublicNetwork: true}, members.HomeAddr, "no node of the public IPFS network answers"},
		{"no public node, but an open port", pinset.Connectivity{PublicNetwork: true, Reachable: true}, members.HomeAddr, ""},
	} {
		r.Peers[0].Net.Connection = tc.state
		r.Peers[0].Net.OwnAddrs = members.ParseAddrs(tc.addr)
		got, err := r.Peers[0].Invite(t.Context(), members.DefaultInvite())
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

func TestAddressOfAContainerIsTheLastResortOfAnInvite(t *testing.T) {
	const container, computer = "/ip4/172.17.0.2/tcp/9096", "/ip4/192.168.1.5/tcp/9096"
	p := memberstest.New(t, 1).Peers[0]
	p.Members.SetContainerIP("172.17.0.2")

	_, got := p.Members.ReachablePeers(members.ParseAddrs(container, computer))
	if len(got.Addresses) != 1 || !strings.HasPrefix(got.Addresses[0], computer) || strings.Contains(got.LocalOnly, "container") {
		t.Errorf("with the address of the computer: %+v", got)
	}

	_, got = p.Members.ReachablePeers(members.ParseAddrs(container))
	if len(got.Addresses) != 1 || !strings.Contains(got.LocalOnly, "runs in a container") {
		t.Errorf("without it: %+v", got)
	}
}
