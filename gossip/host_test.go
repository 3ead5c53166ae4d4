package gossip

import (
	"testing"

	"github.com/libp2p/go-libp2p/p2p/security/noise"
	ma "github.com/multiformats/go-multiaddr"
)

func TestTransports(t *testing.T) {
	t.Parallel()
	for _, listen := range []string{"/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/tcp/0/ws", "/ip4/127.0.0.1/udp/0/quic-v1", "/ip6/::1/tcp/0"} {
		t.Run(listen, func(t *testing.T) {
			t.Parallel()
			c := newTestClusterOverTCP(t, 2)
			tune := func(cfg *Config, _ *Deps) { cfg.Listen = []ma.Multiaddr{ma.StringCast(listen)} }
			a := c.start(c.keys[0], tune)
			b := c.start(c.keys[1], func(cfg *Config, d *Deps) { tune(cfg, d); bootstrap(a)(cfg, d) })
			awaitConnected(t, a, b)
			a.Announce(a.log.write([]byte("small")))
			b.Announce(b.log.write(make([]byte, 100<<10)))
			awaitAgreement(t, a, b)
			k := c.key()
			if _, err := FetchFounding(t.Context(), Config{Key: k}, c.invite(a), c.record(k)); err != nil {
				t.Error(err)
			}
		})
	}
}

// A peer whose clock is wrong when it starts must be able to connect. QUIC needs a
// certificate, and everything else must do without.
func TestConnectionsDoNotDependOnClocks(t *testing.T) {
	t.Parallel()
	if c := alwaysValid(); c.NotBefore.Year() > 1970 || c.NotAfter.Year() < 9999 {
		t.Errorf("the certificate is valid from %s to %s", c.NotBefore, c.NotAfter)
	}
	c := newTestClusterOverTCP(t, 2)
	a := c.start(c.keys[0], nil)
	b := c.start(c.keys[1], bootstrap(a))
	awaitConnected(t, a, b)
	if with := b.host.Network().ConnsToPeer(a.ID())[0].ConnState().Security; with != noise.ID {
		t.Errorf("TCP uses %s, whose certificates depend on the clock", with)
	}
}
