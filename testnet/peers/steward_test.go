//go:build secondtier

package peers_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// The steward is gone, all other members have accepted a claim, and nobody looks after the keeper.
func TestUnattendedPeerNeverFollowsAClaim(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		steward, claimer, keeper := r.Peers[0], r.Peers[1], r.Peers[2]
		changeAt(t, steward, members.Change{Action: members.GiveRole, Member: keeper.ID(t), Role: "keeper"})
		time.Sleep(time.Second)
		want := steward.ID(t)
		r.End(steward)
		changeAt(t, claimer, members.Change{Action: members.ClaimSteward})

		for _, passed := range []time.Duration{0, 365 * 24 * time.Hour} {
			daemontest.NoError(t, keeper.Daemon.Members().Monitor(t.Context(), passed))
			time.Sleep(time.Minute)
			if got := keeper.Daemon.State().Authority().Steward(); got != want {
				t.Fatalf("after %v, the steward is %s, want %s", passed, got, want)
			}
		}
	})
}
