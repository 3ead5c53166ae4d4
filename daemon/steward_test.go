package daemon_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/daemon/daemontest"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func changeAt(t *testing.T, p *daemontest.Peer, c members.Change) {
	t.Helper()
	_, err := client.Call(t.Context(), p, members.ChangeRights, api.BodyOf(c))
	daemontest.NoError(t, err)
}

func handOver(t *testing.T, p *daemontest.Peer, to *daemontest.Peer) {
	t.Helper()
	changeAt(t, p, members.Change{Action: members.GiveSteward, Member: to.ID(t)})
	awaitSteward(t, to, to)
}

func awaitSteward(t *testing.T, p *daemontest.Peer, want *daemontest.Peer) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Patience, "the peer obeys the steward", func() error {
		if s, err := client.Get(t.Context(), p, members.GetSteward); err != nil || s.ID != want.ID(t) {
			return fmt.Errorf("%+v, %v", s, err)
		}
		return nil
	})
}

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
			daemontest.NoError(t, keeper.Daemon.PassTime(t.Context(), passed))
			time.Sleep(time.Minute)
			if got := keeper.Daemon.Authority().Steward(); got != want {
				t.Fatalf("after %v, the steward is %s, want %s", passed, got, want)
			}
		}
	})
}
