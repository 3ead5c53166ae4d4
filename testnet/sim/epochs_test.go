package sim

import (
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// All peers start new epochs while they write. A peer that joins later gets the snapshot.
func TestCompactionWhilePeersWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPeers(t, 4, 20*time.Millisecond)
		defer p.end(t)
		removed := p.peers[3]
		if err := removed.Stop(); err != nil {
			t.Fatal(err)
		}
		if err := p.remove(t.Context(), removed, p.peers[0]); err != nil {
			t.Fatal(err)
		}

		for epoch := uint64(1); epoch <= 2; epoch++ {
			for i := range 12 {
				p.write(t.Context(), p.peers[i%3], i%6, i%4 == 3)
			}
			if err := p.peers[1].State.Compact(); err != nil {
				t.Fatal(err)
			}
			start := time.Now()
			for n := 0; p.peers[0].State.Epoch() < epoch || p.peers[1].State.Epoch() < epoch || p.peers[2].State.Epoch() < epoch; n++ {
				p.write(t.Context(), p.peers[n%3], n%6, false)
				time.Sleep(100 * time.Millisecond)
				if time.Since(start) > 5*time.Minute {
					info, err := p.peers[1].State.Info()
					t.Fatalf("no epoch %d: %+v, %v", epoch, info, err)
				}
			}
			t.Logf("epoch %d after %v", epoch, time.Since(start))
		}

		if err := p.awaitAgreement(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		newcomer, err := p.cluster.NewPeer(4, "memory", "")
		if err != nil {
			t.Fatal(err)
		}

		p.peers = append(p.peers[:3], newcomer)
		p.Peers++
		newcomer.Bootstrap = p.peers[1].Net.KnownAddrs()
		if err := newcomer.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := p.awaitAgreement(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		if newcomer.State.Epoch() != 2 {
			t.Errorf("the newcomer is in epoch %d", newcomer.State.Epoch())
		}
		if err := p.check(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestScenariosWithCompaction is like TestScenarios, but peers also compact the history.
func TestScenariosWithCompaction(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for seed := range seedRange(tiertest.Pick[uint64](t, 3, 30)) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			s := NewScenario(seed).WithEpochs()
			root := t.TempDir()
			defer func() { // a failure in the bubble ends the test
				if t.Failed() {
					writeShrunk(t, s)
				}
			}()

			synctest.Test(t, func(t *testing.T) {
				err := Run(t.Context(), s, func(i int) string { return filepath.Join(root, fmt.Sprint(i)) }, scenarioLog())
				if err != nil {
					t.Errorf("%s\nrun it again: go test -tags secondtier ./testnet/sim -run TestScenariosWithCompaction -seed %d", Trace(s, err), seed)
				}
			})
		})
	}
}
