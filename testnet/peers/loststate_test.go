package peers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// TestLostStateUnpinsNothing deletes a peer's state but not its ledger. The peer must not
// take the pinset for empty before another member is online.
func TestLostStateUnpinsNothing(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, map[string]string{"network.heartbeat": "1s"})
		alice, bob := r.Peers[0], r.Peers[1]
		self := bob.ID(t)
		r.PinAt(alice, 1, self)
		r.Holders(1, self)
		r.End(bob)
		r.End(alice)
		states, err := filepath.Glob(filepath.Join(string(bob.Dir), "clusters", "*", "state"))
		if err != nil || len(states) != 1 {
			t.Fatal(states, err)
		}
		if err := os.RemoveAll(states[0]); err != nil {
			t.Fatal(err)
		}

		r.Run(bob)
		kubotest.Eventually(t, daemontest.Timeout, "it waits for another member", func() error {
			_, h, err := bob.Health(t.Context())
			if err == nil && !slices.ContainsFunc(h, func(e health.Finding) bool { return e.Code == "state-incomplete" }) {
				err = fmt.Errorf("health: %+v", h)
			}
			return err
		})

		r.Peers = r.Peers[:1]
		r.Start(alice)
		r.Peers = append(r.Peers, bob)
		r.AwaitPins(1)
		r.Holders(1, self)
		if n := bob.Node.(*ipfsclienttest.Fake).Calls(ipfsclienttest.OpUnpin); n != 0 {
			t.Errorf("%d pins were removed", n)
		}
	})
}
