package daemon_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func (p *rigPeer) change(t *testing.T, c members.Change) {
	t.Helper()
	_, err := client.Call(t.Context(), p, members.ChangeRights, api.BodyOf(c))
	noError(t, err)
}

func (p *rigPeer) handOver(t *testing.T, to *rigPeer) {
	t.Helper()
	p.change(t, members.Change{Action: members.GiveSteward, Member: to.id(t)})
	to.awaitSteward(t, to)
}

func (p *rigPeer) awaitSteward(t *testing.T, want *rigPeer) {
	t.Helper()
	kubotest.Eventually(t, rigPatience, "the peer obeys the steward", func() error {
		if s, err := client.Get(t.Context(), p, members.GetSteward); err != nil || s.ID != want.id(t) {
			return fmt.Errorf("%+v, %v", s, err)
		}
		return nil
	})
}

// A writer claims the role of steward, and nobody looks after the keeper.
func TestUnattendedPeerFollowsAfterThirtyDays(t *testing.T) {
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
			simulated(t, func(t *testing.T) {
				r := newRig(t, 4, nil)
				steward, claimer, keeper, other := r.peers[0], r.peers[1], r.peers[2], r.peers[3]
				steward.change(t, members.Change{Action: members.GiveRole, Member: keeper.id(t), Role: "keeper"})
				steward.change(t, members.Change{Action: members.GiveRole, Member: other.id(t), Role: c.otherRole})
				time.Sleep(time.Second)
				want := steward.id(t)
				if c.stewardIsGone {
					r.end(steward)
				}
				claimer.change(t, members.Change{Action: members.ClaimSteward})
				expectAfter := func(passed time.Duration) {
					t.Helper()
					noError(t, keeper.d.PassTime(t.Context(), passed))
					time.Sleep(time.Minute)
					if got := keeper.d.Authority().Steward(); got != want {
						t.Fatalf("after %v more, the steward is %s, want %s", passed, got, want)
					}
				}
				expectAfter(0)
				expectAfter(30*24*time.Hour - time.Hour)
				if c.follows { // the days count across restarts
					time.Sleep(10 * time.Minute) // until the offline times are saved
					r.end(keeper)
					r.run(keeper)
					expectAfter(0)
					want = claimer.id(t)
				}
				expectAfter(time.Hour)
			})
		})
	}
}
