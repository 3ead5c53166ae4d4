//go:build secondtier

package sim

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPeersReconnectSoonAfterALongSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPeers(t, 3, 20*time.Millisecond)
		defer p.end(t)
		p.network.Connect(3, func(a, b int) bool { return a != 2 && b != 2 })
		time.Sleep(30 * time.Minute) // long enough for the longest time between two dials
		for i := range p.peers {
			p.write(t.Context(), p.peers[i], i, false)
		}

		if p.difference(3) == nil {
			t.Fatal("peers agree although the network is split")
		}
		p.network.Heal()
		p.timeout = 4 * time.Minute
		healed := time.Now()
		if err := p.awaitAgreement(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		t.Logf("healed after %v", time.Since(healed))
	})
}
