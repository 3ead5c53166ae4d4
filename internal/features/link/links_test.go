package link_test

import (
	"context"
	"testing"

	"github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/pinset"
)

// linkerOf gives a peer a public address and a linker.
func linkerOf(p *clustertest.Peer) *link.Linker {
	p.Net.OwnAddrs = []multiaddr.Multiaddr{multiaddr.StringCast("/ip4/203.0.113.7/tcp/9096")}
	return link.New(p.Members, link.Config{
		Self: p.ID(), Clock: p.Monotonic,
		State: p.State, Network: p.Net, Items: p.Aggregator, Capacity: p.Capacity,
		Used:  func(context.Context) *link.UsedCluster { return nil },
		Below: func(context.Context, []string) []pinset.TreeCluster { return nil },
	})
}

// A link gives access to all pins whose owner has the same name as the link.
func TestLinkCannotTakeOverPinsOfAnExistingOwner(t *testing.T) {
	r := clustertest.New(t, 1)
	p := r.Peers[0]
	linker := linkerOf(p)
	link := link.ClusterLink{Name: "alice", Scope: identity.LinkPin}
	if _, _, err := p.Pin(t.Context(), pinset.Pin{CID: memberstest.CID(1), Owner: "alice"}); err != nil {
		t.Fatal(err)
	}
	if _, err := linker.InviteLink(t.Context(), link); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("the name of an owner: %v", err)
	}

	link.Name = "south"
	for range 2 { // after a link is removed, a new link can have the same name
		if _, err := linker.InviteLink(t.Context(), link); err != nil {
			t.Fatal(err)
		}
		if _, _, err := p.Pin(t.Context(), pinset.Pin{CID: memberstest.CID(1), Owner: "south"}); err != nil {
			t.Fatal(err)
		}
		if err := linker.RemoveLink(t.Context(), "south"); err != nil {
			t.Fatal(err)
		}
	}
}

// The name is part of the path of the request that removes the link.
func TestLinkNeedsANameByWhichItCanBeRemoved(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	linker := linkerOf(p)
	for name, valid := range map[string]bool{"a/b c": true, "a.b": true, ".": false, "..": false, "south/": false, "/south": false, "a//b": false, "a/../b": false} {
		_, err := linker.InviteLink(t.Context(), link.ClusterLink{Name: name, Scope: identity.LinkPin})
		switch {
		case valid && err != nil:
			t.Errorf("name %q: error = %v, want none", name, err)
		case !valid && pinset.KindOf(err) != pinset.KindInvalid:
			t.Errorf("name %q: error = %v, want KindInvalid", name, err)
		}
	}
}
