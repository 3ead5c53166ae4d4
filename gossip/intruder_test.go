package gossip

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// newReachableHost creates a host that believes that everybody can reach it, so that it relays.
func newReachableHost(opts ...libp2p.Option) (host.Host, error) {
	h, err := newLibp2pHost(opts...)
	if err != nil {
		return nil, err
	}
	e, err := h.EventBus().Emitter(new(event.EvtLocalReachabilityChanged), eventbus.Stateful)
	if err != nil {
		return nil, err
	}
	return h, errors.Join(e.Emit(event.EvtLocalReachabilityChanged{Reachability: network.ReachabilityPublic}), e.Close())
}

const relaySecret = "open sesame"

// startRelay starts a relay with relaySecret, and returns its address.
func startRelay(t *testing.T, key identity.Key) peer.AddrInfo {
	ctx, stop := context.WithCancel(t.Context())
	started := make(chan []ma.Multiaddr, 1)
	done := make(chan error, 1)
	go func() {
		done <- RunRelay(ctx, key, relaySecret, []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0")}, slog.New(slog.DiscardHandler), func(addrs []ma.Multiaddr) { started <- addrs })
	}()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})

	info, err := peer.AddrInfosFromP2pAddrs(<-started...)
	if err != nil {
		t.Fatal(err)
	}
	return info[0]
}

// through returns the address of a peer behind a relay.
func through(relay peer.AddrInfo, p peer.ID) peer.AddrInfo {
	circuit := ma.StringCast("/p2p/" + relay.ID.String() + "/p2p-circuit")
	return peer.AddrInfo{ID: p, Addrs: []ma.Multiaddr{relay.Addrs[0].Encapsulate(circuit)}}
}

// echo sends everything back that it receives.
func echo(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(c, c) }()
	}
}

// Strangers and evicted members can only ask to join, directly or through a relay. Members do not
// relay for them.
func TestIntrudersGetNowhere(t *testing.T) {
	tiertest.Second(t, "waits in real time for answers that must not come")
	t.Parallel()
	c := newTestClusterOverTCP(t, 3)
	public := startRelay(t, c.key())
	r := c.start(c.keys[1], func(cfg *Config, _ *Deps) { cfg.Relay, cfg.NewHost = true, newReachableHost })
	node, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()

	go echo(node)
	a := c.start(c.keys[0], func(cfg *Config, d *Deps) {
		bootstrap(r)(cfg, d)
		cfg.Relay = true
		cfg.Relays = []peer.AddrInfo{public}
		cfg.RelaySecrets = map[peer.ID]string{public.ID: relaySecret}
		d.NodeAddrs = func(context.Context) ([]ma.Multiaddr, error) {
			addr, err := manet.FromNetAddr(node.Addr())
			return []ma.Multiaddr{addr}, err
		}
	})

	proxy := a.ListenProxy()
	defer proxy.Close()
	go echo(proxy)
	newPeer := func(k identity.Key) host.Host {
		h, err := libp2p.New(libp2p.Identity(k.Private()), libp2p.NoListenAddrs, libp2p.EnableRelay(), libp2p.DisableMetrics())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = h.Close() })
		return h
	}

	friend, evicted := c.keys[2], c.key()
	c.addLink(friend)
	c.addMember(evicted)
	c.remove(evicted.ID())
	for name, relay := range map[string]peer.AddrInfo{"a member": r.info(), "a public relay": public} {
		h := newPeer(friend)
		eventually(t, "a friend connects through "+name, func() bool {
			_, err := client.Reserve(t.Context(), a.host, relay)
			return err == nil && h.Connect(t.Context(), through(relay, a.ID())) == nil
		})
		if err := tryProtocol(t.Context(), h, a.ID(), rpcProtocol, testTimeout); err != nil {
			t.Errorf("a friend gets no answer through %s: %v", name, err)
		}
	}

	for name, key := range map[string]identity.Key{"a stranger": c.key(), "an evicted member": evicted} {
		h := newPeer(key)
		if h.Connect(t.Context(), through(r.info(), a.ID())) == nil {
			t.Errorf("a member relays for %s", name)
		}
		if _, err := client.Reserve(t.Context(), h, r.info()); err == nil {
			t.Errorf("%s can be reached through a member", name)
		}

		for way, to := range map[string]peer.AddrInfo{"directly": a.info(), "through a relay": through(public, a.ID())} {
			h := newPeer(key)
			if err := h.Connect(t.Context(), to); err != nil {
				t.Errorf("%s cannot ask to join %s: %v", name, way, err)
			}
			for _, proto := range []protocol.ID{syncProtocol, askProtocol, nodeProtocol, rpcProtocol, "/meshsub/1.1.0"} {
				if err := tryProtocol(t.Context(), h, a.ID(), proto, 2*time.Second); err == nil || errors.Is(err, io.EOF) {
					t.Errorf("%s got an answer %s from %s (%v)", name, way, proto, err)
				}
			}
		}
	}
}

func TestRelayServesOnlyPeersWithItsSecret(t *testing.T) {
	t.Parallel()
	relay := startRelay(t, newTestClusterOverTCP(t, 1).key())
	for _, rendezvous := range []string{"", "guess", relaySecret} {
		h, err := libp2p.New(libp2p.NoListenAddrs, libp2p.DisableMetrics())
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		if rendezvous != "" {
			answerRelays(h, map[peer.ID]string{relay.ID: rendezvous})
		}
		if _, err := client.Reserve(t.Context(), h, relay); (err == nil) != (rendezvous == relaySecret) {
			t.Errorf("reservation with the secret %q: %v", rendezvous, err)
		}
	}
}
