package gossip

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/pinset"
)

func TestPingMeasuresTheRoundTrip(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t)
		for _, s := range ps[0].Peers() {
			if took, err := ps[0].Ping(t.Context(), s.ID); err != nil || took != 2*latency {
				t.Errorf("ping %s, %v; want %s", took, err, 2*latency)
			}
		}
	})
}

func TestLocalConnectionIsKnown(t *testing.T) {
	t.Parallel()
	c := newTestClusterOverTCP(t, 2)
	a := c.start(c.keys[0], nil)
	awaitConnected(t, a, c.start(c.keys[1], bootstrap(a)))
	for _, s := range a.Peers() {
		if s.Connection != pinset.ConnectionLocal || s.Relay != "" {
			t.Errorf("Connection = %v, Relay = %q; want a local connection without a relay", s.Connection, s.Relay)
		}
	}

	got := a.Connectivity()
	if !got.Online {
		t.Error("Online = false, want true")
	}
	if got.PublicNetwork {
		t.Error("PublicNetwork = true, want false")
	}
	if got.Reachable {
		t.Error("Reachable = true, want false")
	}
	if got.PortMapping {
		t.Error("PortMapping = true, want false")
	}
	if len(got.Relays) > 0 {
		t.Errorf("Relays = %v, want none", got.Relays)
	}
	if got.Port == 0 {
		t.Error("Port = 0, want the port of the peer")
	}
}

func TestInviteAddrsDoesNotWaitWithoutInternet(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.start(c.keys[0], func(cfg *Config, _ *Deps) {
			cfg.Public = c.deadNodes()
		})
		began := time.Now()
		addrs := a.InviteAddrs(t.Context())
		if took := time.Since(began); took > 8*time.Second || len(addrs) == 0 {
			t.Errorf("got %s after %s", addrs, took)
		}
	})
}

func TestMembersLearnAnnouncedAddresses(t *testing.T) {
	simulated(t, func(t *testing.T) {
		name := ma.StringCast("/dns4/home.example.org/tcp/9096")
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], func(cfg *Config, _ *Deps) { cfg.Announce = []ma.Multiaddr{name} })
		b := c.start(c.keys[1], bootstrap(a))
		eventually(t, "the announced address", func() bool { return slices.ContainsFunc(b.addrsOf(a.ID()), name.Equal) })
	})
}

func TestRequestsOverRelayEndBeforeItIsClosed(t *testing.T) {
	t.Parallel()
	c := newTestClusterOverTCP(t, 2)
	relay := make(chan peer.AddrInfo, 1)
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() {
		stopped <- RunRelay(ctx, c.key(), relaySecret, []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0")}, slog.New(slog.DiscardHandler), func(addrs []ma.Multiaddr) {
			p, err := peer.AddrInfosFromP2pAddrs(addrs...)
			if err != nil {
				t.Error(err)
			}
			relay <- p[0]
		})
	}()
	defer func() {
		cancel()
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	}()

	asked := make(chan struct{})
	answer := make(chan struct{})
	a := c.start(c.keys[0], func(cfg *Config, d *Deps) {
		cfg.Relay = true
		d.Answerer = answerFunc(func(_ context.Context, _ peer.ID, _ []byte, reply func([]byte) error) error {
			close(asked)
			<-answer
			return reply([]byte("answer"))
		})
	})

	b := c.start(c.keys[1], func(cfg *Config, _ *Deps) { cfg.Relay = true })
	r := <-relay
	b.gater.allowRelay(r.ID) // as if network.relays named it
	answerRelays(a.host, map[peer.ID]string{r.ID: relaySecret})
	if err := a.host.Connect(ctx, r); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Reserve(ctx, a.host, r); err != nil {
		t.Fatal(err)
	}

	through := r.Addrs[0].Encapsulate(ma.StringCast("/p2p/" + r.ID.String() + "/p2p-circuit"))
	if err := b.host.Connect(ctx, peer.AddrInfo{ID: a.ID(), Addrs: []ma.Multiaddr{through}}); err != nil {
		t.Fatal(err)
	}

	go func() {
		<-asked
		a.closeRelayed()
		b.closeRelayed()
		close(answer)
	}()

	for _, err := range b.Ask(ctx, a.ID(), []byte("question")) {
		if err != nil {
			t.Error(err)
		}
	}

	eventually(t, "the unused connection is closed", func() bool {
		b.closeRelayed()
		_, relay := b.connectionTo(a.ID())
		return relay == ""
	})
}
