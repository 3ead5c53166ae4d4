package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// startPeers starts n members on a simulated network, and waits until they agree.
func startPeers(t *testing.T, n int, latency time.Duration) *simulation {
	t.Helper()
	return startPeersWith(t, n, latency, func(*Network, *Cluster) {})
}

// startPeersWith is like startPeers, but calls configure before the peers start.
func startPeersWith(t *testing.T, n int, latency time.Duration, configure func(*Network, *Cluster)) *simulation {
	t.Helper()
	network := NewNetwork(latency)
	p, err := newSimulation(Scenario{Seed: 1, Peers: n, Stores: slices.Repeat([]string{"memory"}, n)}, network, quiet())
	if err != nil {
		t.Fatal(err)
	}
	p.timeout = 5 * time.Minute
	configure(network, p.cluster)
	if err := p.startCluster(t.Context(), func(int) string { return "" }); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *simulation) end(t *testing.T) {
	for _, o := range p.peers {
		if err := o.Stop(); err != nil {
			t.Error(err)
		}
	}
	time.Sleep(time.Second)
	p.network.Close()
}

// The limit for an idle peer is 2 KiB/s. The transport needs some of that for itself.
func TestIdlePeersSendLittle(t *testing.T) {
	t.Parallel()
	peers := 10
	span := 15 * time.Minute
	if !tiertest.All(t) {
		peers = 4
		span = 5 * time.Minute
	}

	synctest.Test(t, func(t *testing.T) {
		p := startPeers(t, peers, 20*time.Millisecond)
		defer p.end(t)
		time.Sleep(span / 3)
		before := make(map[peer.ID]uint64)
		for _, o := range p.peers {
			_, before[o.Key.ID()] = o.Net.Traffic()
		}

		time.Sleep(span)
		for _, o := range p.peers {
			_, out := o.Net.Traffic()
			rate := float64(out-before[o.Key.ID()]) / span.Seconds()
			t.Logf("peer %d sends %.0f bytes/s", o.Number, rate)
			if rate > 1500 {
				t.Errorf("peer %d sends %.0f bytes/s, want at most 1500", o.Number, rate)
			}
		}
	})
}
