package peers_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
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

// wantWaitForPinset checks that a peer waits, and that its refusal has some words.
func wantWaitForPinset(t *testing.T, p *daemontest.Peer, wayOut string) {
	t.Helper()
	if err := p.Daemon.State().CheckPinset(); !strings.Contains(pinset.HintOf(err), wayOut) {
		t.Fatalf("CheckPinset() = %v, with the hint %q; want a refusal with %q", err, pinset.HintOf(err), wayOut)
	}
}

func TestPeersWithoutThePinsetDoNotVouchForEachOther(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, map[string]string{"network.heartbeat": "1s"})
		alice, bob := r.Peers[0], r.Peers[1]
		time.Sleep(5 * time.Second)

		// Both were stopped during their first sync, so each has a history that can be only a part.
		markOf := func(p *daemontest.Peer) string { return filepath.Join(daemontest.Must(stateDir(p.Dir)), "mark") }
		unsynced := fmt.Appendf(nil, "pinfold mark 1 %020d %020[1]d %020d\n", uint64(math.MaxUint64), 0)
		for _, p := range r.Peers {
			r.End(p)
			daemontest.NoError(t, os.WriteFile(markOf(p), unsynced, 0o600))
		}
		r.Run(alice)
		r.Run(bob)
		time.Sleep(time.Minute)
		wantWaitForPinset(t, alice, "delete the file "+markOf(alice))
		wantWaitForPinset(t, bob, "delete the file "+markOf(bob))

		r.End(alice)
		daemontest.NoError(t, os.Remove(markOf(alice)))
		r.Run(alice)
		time.Sleep(time.Minute)
		daemontest.NoError(t, bob.Daemon.State().CheckPinset())
	})
}

func TestAllMembersLoseTheirStateJustAfterTheyHaveMet(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		for _, p := range r.Peers {
			r.End(p)
			daemontest.NoError(t, os.RemoveAll(daemontest.Must(stateDir(p.Dir))))
		}
		for _, p := range r.Peers {
			r.Run(p)
		}

		time.Sleep(time.Minute)
		wantWaitForPinset(t, r.Peers[0], "delete the file")
		wantWaitForPinset(t, r.Peers[1], "pinfold init") // only the founder can go on without the history
	})
}
