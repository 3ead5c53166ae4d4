package peers_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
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
		time.Sleep(5 * time.Second) // without bob's report, alice makes a temporary copy as soon as he is offline
		r.End(bob)
		r.End(alice)
		states, err := filepath.Glob(filepath.Join(string(bob.Dir), "clusters", "*", "state"))
		if err != nil || len(states) != 1 {
			t.Fatalf("state folders = %q, %v; want one", states, err)
		}
		if err := os.RemoveAll(states[0]); err != nil {
			t.Fatal(err)
		}

		r.Run(bob)
		alarm := healthtest.Await(t, "state-incomplete", healthOf(t, bob.Client))

		r.Peers = r.Peers[:1]
		r.Start(alice)
		r.Peers = append(r.Peers, bob)
		r.AwaitPins(1)
		alarm.AwaitEnd(healthOf(t, bob.Client))
		r.Holders(1, self)
		if n := bob.Node.(*ipfsclienttest.Fake).Calls(ipfsclienttest.OpUnpin); n != 0 {
			t.Errorf("%d pins were removed", n)
		}
	})
}
