package gossip

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"

	"github.com/pinfold/pinfold/identity"
)

// A relay refuses a newcomer until it has the newcomer's member record, which takes only a moment.
func TestRefusedReservationIsRetriedSoonAndThenSeldom(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		relay := c.start(c.keys[0], nil)
		var requests atomic.Int64
		relay.host.SetStreamHandler(proto.ProtoIDv2Hop, func(s network.Stream) {
			requests.Add(1)
			_ = s.Reset()
		})
		c.start(c.keys[1], func(cfg *Config, d *Deps) {
			bootstrap(relay)(cfg, d)
			cfg.Relay = true
		})
		time.Sleep(10 * time.Second)
		if n := requests.Load(); n < 3 {
			t.Errorf("%d requests in the first ten seconds, want at least 3", n)
		}

		time.Sleep(5 * time.Minute)
		requests.Store(0)
		time.Sleep(10 * time.Minute)
		if n := requests.Load(); n < 9 || n > 10 {
			t.Errorf("%d requests in ten minutes, want one each minute", n)
		}
	})
}

func TestOnlyAPublicMemberIsOfferedAsARelay(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		hub := c.start(c.keys[0], func(cfg *Config, _ *Deps) { cfg.Relay = true })
		other := c.start(c.keys[1], func(cfg *Config, d *Deps) {
			bootstrap(hub)(cfg, d)
			cfg.Relay = true
			cfg.RefusesToRelay = true
		})

		time.Sleep(time.Minute) // libp2p reports the result of its own test only once
		for _, r := range []network.Reachability{network.ReachabilityPrivate, network.ReachabilityPublic, network.ReachabilityPrivate} {
			if err := assumeReachability(hub.host, r); err != nil {
				t.Fatal(err)
			}
			time.Sleep(4 * time.Second)

			want := r == network.ReachabilityPublic
			if got := len(other.relays(t.Context(), 2)) > 0; got != want {
				t.Errorf("%v: it takes the place of a public relay: %t", r, got)
			}
			if got := slices.Contains(hub.host.Mux().Protocols(), proto.ProtoIDv2Hop); got != want {
				t.Errorf("%v: older versions take it for a relay: %t", r, got)
			}
			if len(other.relayingMembers()) == 0 || len(hub.relayingMembers()) > 0 {
				t.Errorf("%v: want that the hub relays, and the other member refuses", r)
			}
		}
	})
}

func TestRemovedLinkGetsNoRelay(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		member := c.keys[0].ID()
		link := identity.Link{Peer: c.key().ID(), Name: "library", Scope: identity.LinkRead}
		limit := relayLimit{newGater(c.Authority, nil), relayTracer{}, func(uint64) bool { return true }}
		for _, link.Removed = range []bool{false, true} {
			value, err := link.Encode()
			if err != nil {
				t.Fatal(err)
			}
			c.write(member, identity.LinkKey(link.Peer), value)
			if got := limit.AllowConnect(link.Peer, nil, member); got == link.Removed {
				t.Errorf("removed: %t, relayed: %t", link.Removed, got)
			}
		}
	})
}
