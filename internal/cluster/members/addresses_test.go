package members_test

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
)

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
