//go:build secondtier

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p"
)

// Two members cannot reach each other, but both can reach a third one.
func TestMembersRelayConnections(t *testing.T) {
	t.Run("it is public", func(t *testing.T) { testRelay(t, libp2p.ForceReachabilityPublic()) })
	t.Run("it is private", func(t *testing.T) { testRelay(t, libp2p.ForceReachabilityPrivate()) })
}

func testRelay(t *testing.T, hub libp2p.Option) {
	synctest.Test(t, func(t *testing.T) {
		p := startPeersWith(t, 3, 20*time.Millisecond, func(w *Network, c *Cluster) {
			w.Connect(3, func(a, b int) bool { return a == 0 || b == 0 })
			c.HostOptions = func(i int) []libp2p.Option {
				if i == 0 {
					return []libp2p.Option{hub, noDialBack}
				}
				return []libp2p.Option{libp2p.ForceReachabilityPrivate(), noDialBack}
			}
		})
		defer p.end(t)

		for i := 1; i < 3; i++ {
			for _, s := range p.peers[i].Net.Peers() {
				if s.ID != p.peers[0].Key.ID() && s.Relay != p.peers[0].Key.ID() {
					t.Errorf("peer %d is connected to %s without a relay", i, shortID(s.ID))
				}
			}
		}

		for i := range p.peers {
			p.write(t.Context(), p.peers[i], i, false)
		}
		if err := p.awaitAgreement(t.Context(), 3); err != nil {
			t.Error(err)
		}
	})
}

// noDialBack disables the AutoNAT service, because libp2p does not close its host.
func noDialBack(c *libp2p.Config) error {
	c.AutoNATConfig.EnableService = false
	return nil
}
