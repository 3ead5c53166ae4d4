//go:build secondtier

package peers_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// listHosts restarts a peer with another list of hosts.
func listHosts(t *testing.T, r *daemontest.Rig, p *daemontest.Peer, hosts string) {
	r.End(p)
	cfg := daemontest.Must(p.Dir.LoadConfig(map[string]string{"peers": hosts}))
	daemontest.NoError(t, p.Dir.SaveConfig(cfg))
	r.Run(p)
	daemontest.AwaitMembers(t, p, len(r.Peers))
}

func TestAlarmsAboutServersWaitTenMinutes(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	const founder, invited = 0, 1
	for _, tc := range []struct {
		name, code, hosts string
		off               []int // the first one has the only copy
		want              health.State
	}{
		{"a server", "no-copy-online", "127.0.0.1:1", []int{founder}, health.Firing},
		{"an invited member", "no-copy-online", "127.0.0.1:1", []int{invited}, health.Pending},
		{"no list", "no-copy-online", "", []int{founder}, health.Pending},
		{"only localhost", "no-copy-online", "localhost", []int{founder}, health.Pending},
		{"a server", "cut-off", "127.0.0.1:1", []int{founder, invited}, health.Firing},
		{"no list", "cut-off", "", []int{founder, invited}, health.Pending},
	} {
		t.Run(tc.code+"/"+tc.name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 0, nil)
				r.World.SimulatedDAG = nil
				for i := range 3 {
					give := "0"
					if i == tc.off[0] {
						give = "1GB"
					}
					r.Join(map[string]string{"give": give, "network.heartbeat": "10s"})
				}
				p := r.Peers[2]
				time.Sleep(time.Minute) // until it has stored the addresses of the others
				listHosts(t, r, p, tc.hosts)
				holder := r.Peers[tc.off[0]]
				r.SetPolicy("replication", "1")
				r.HeldBy(holder.AddNamed(t, "letter", "dear bob"), holder.ID(t))
				time.Sleep(15 * time.Minute) // no alarm fires just after a start

				holder.Node.(*ipfsclienttest.Fake).Stop()
				for _, i := range tc.off {
					r.End(r.Peers[i])
				}
				time.Sleep(9 * time.Minute)
				if !p.WaitsToWarnOf(t, tc.code) {
					t.Errorf("after nine minutes, it is not pending: %+v", daemontest.Finding(t, p, tc.code))
				}

				time.Sleep(2 * time.Minute)
				if f := daemontest.Finding(t, p, tc.code); f == nil || f.State != tc.want {
					t.Errorf("after eleven minutes, it is not %s: %+v", tc.want, f)
				}
			})
		})
	}
}

func TestRowsSayHowManyCopiesAreOnline(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		p := r.Peers[0]
		add(t, p, "3", fmt.Sprint(daemontest.SimulatedCID(1)))
		awaitProgress(t, p, "1 of 1 safe")

		r.End(r.Peers[2])
		time.Sleep(time.Minute)
		row := collect(t, p.Stream(t.Context(), lists.Show, lists.ShowQuery{ByName: art}))[0]
		if row.Copies != 3 || row.Online != 2 {
			t.Errorf("%d copies, %d online; want 3 and 2", row.Copies, row.Online)
		}
	})
}
