//go:build secondtier

package peers

import (
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

func TestReplacedComputerIsEvictedAfterItsDrain(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		admin, old := r.Peers[0], r.Peers[1]
		oldID := old.ID(t)
		r.PinAt(old, 1, oldID)
		time.Sleep(time.Minute)

		next := r.Join(map[string]string{"name": "p2"})
		daemontest.Must(client.Call(t.Context(), admin, members.Replace, members.Replacement{ID: oldID, By: next.ID(t), Step: members.StepDrain}))
		time.Sleep(900 * time.Millisecond) // the admin asks again after a second
		r.End(old)
		time.Sleep(time.Minute)

		r.End(admin)
		r.Run(admin)
		time.Sleep(time.Hour)
		if f := daemontest.Finding(t, admin, "old-computer"); f == nil || !f.IsAlarm() || !strings.Contains(f.Advice, "peers evict") {
			t.Fatalf("while the old computer is offline, the problem is %+v, want an alarm that names `peers evict`", f)
		}

		alarm := healthtest.Raised(t, "old-computer", admin.Warnings(t))

		r.Run(old)
		time.Sleep(10 * time.Minute)
		alarm.Ended(admin.Warnings(t))
		if out := daemontest.Must(client.Get(t.Context(), admin, members.ListInvites)).Excluded; len(out) != 1 || out[0].ID != oldID {
			t.Errorf("the evicted members are %v, want the old computer, which says %+v", out, daemontest.Must(old.PreviewLeave(t.Context())))
		}

		theft := members.Change{Action: members.Evict, Member: next.ID(t), Since: time.Hour, DryRun: true}
		if got := daemontest.Must(client.Call(t.Context(), admin, members.ChangeRights, api.BodyOf(theft))); !strings.Contains(got.NewComputer, oldID.String()) {
			t.Errorf("the question before --since is %q, want the old computer's ID in it", got.NewComputer)
		}
	})
}
