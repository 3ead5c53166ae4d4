package gossip

import (
	"errors"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/publicnodes"
)

// deadNodes returns a list whose only configured node does not answer.
func (c *testCluster) deadNodes() *publicnodes.List {
	return publicnodes.New(peer.AddrInfo{ID: c.key().ID(), Addrs: []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/1")}})
}

func TestPeerOutsideThePublicNetworkDialsNoStrangersRelay(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		own, stranger, target := c.key().ID(), c.key().ID(), c.keys[2].ID()
		a := c.start(c.keys[0], func(cfg *Config, _ *Deps) { cfg.Relays = []peer.AddrInfo{{ID: own}} })
		via := func(relay peer.ID) ma.Multiaddr {
			return ma.StringCast("/ip4/11.1.0.1/tcp/4001/p2p/" + relay.String() + "/p2p-circuit")
		}

		for relay, want := range map[peer.ID]bool{own: true, c.keys[1].ID(): true, stranger: false} {
			if got := a.gater.InterceptAddrDial(target, via(relay)); got != want {
				t.Errorf("dials through %s: %t", relay, got)
			}
		}

		if cause := plainDialCause(swarm.ErrGaterDisallowedConnection); cause == plainDialCause(errors.New("timeout")) {
			t.Errorf("the user reads %q", cause)
		}
	})
}

func TestMembersAndInvitesNameProvenNodes(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		relay := ma.StringCast("/ip4/11.1.0.1/tcp/4001/p2p/" + c.key().ID().String())
		other := ma.StringCast("/ip4/11.2.0.1/tcp/4001/p2p/" + c.key().ID().String())
		n := &Network{cfg: Config{Public: c.deadNodes()}}
		n.cfg.Public.Prove([]ma.Multiaddr{relay, other})

		member := peer.AddrInfo{ID: c.keys[0].ID(), Addrs: []ma.Multiaddr{relay.Encapsulate(ma.StringCast("/p2p-circuit"))}}
		if got := n.InviteNodes([]peer.AddrInfo{member}); !slices.EqualFunc(got, []ma.Multiaddr{other}, ma.Multiaddr.Equal) {
			t.Errorf("the invite names %s", got)
		}
		if got := n.provenNodes(); len(got) != 2 {
			t.Errorf("a member gets %d nodes", len(got))
		}
	})
}
