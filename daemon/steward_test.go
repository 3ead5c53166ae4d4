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

// A writer claims the role of steward, and nobody looks after the keeper.
func TestUnattendedPeerFollowsAfterThirtyDays(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	for _, c := range []struct {
		name          string
		stewardIsGone bool
		otherRole     string // of a member that does not accept
		follows       bool
	}{
		{"the steward is gone", true, "keeper", true},
		{"the steward is heard", false, "keeper", false},
		{"an admin has not accepted", true, "admin", false},
		{"half of the writers have not accepted", true, "writer", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 4, nil)
				steward, claimer, keeper, other := r.Peers[0], r.Peers[1], r.Peers[2], r.Peers[3]
				changeAt(t, steward, members.Change{Action: members.GiveRole, Member: keeper.ID(t), Role: "keeper"})
				changeAt(t, steward, members.Change{Action: members.GiveRole, Member: other.ID(t), Role: c.otherRole})
				time.Sleep(time.Second)
				want := steward.ID(t)
				if c.stewardIsGone {
					r.End(steward)
				}

				changeAt(t, claimer, members.Change{Action: members.ClaimSteward})
				expectAfter := func(passed time.Duration) {
					t.Helper()
					daemontest.NoError(t, keeper.Daemon.PassTime(t.Context(), passed))
					time.Sleep(time.Minute)
					if got := keeper.Daemon.Authority().Steward(); got != want {
						t.Fatalf("after %v more, the steward is %s, want %s", passed, got, want)
					}
				}

				expectAfter(0)
				expectAfter(30*24*time.Hour - time.Hour)
				if c.follows { // the days count across restarts
					time.Sleep(10 * time.Minute) // until the offline times are saved
					r.End(keeper)
					r.Run(keeper)
					expectAfter(0)
					want = claimer.ID(t)
				}
				expectAfter(time.Hour)
			})
		})
	}
}
