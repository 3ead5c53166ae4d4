package gossip

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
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
