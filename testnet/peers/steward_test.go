//go:build secondtier

package peers_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// The steward is gone, all other members have accepted a claim, and nobody looks after the keeper.
func TestUnattendedPeerNeverFollowsAClaim(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		steward, claimer, keeper := r.Peers[0], r.Peers[1], r.Peers[2]
		changeAt(t, steward, rights.Change{Action: rights.GiveRole, Member: keeper.ID(t), Role: "keeper"})
		time.Sleep(time.Second)
		want := steward.ID(t)
		r.End(steward)
		changeAt(t, claimer, rights.Change{Action: rights.ClaimSteward})

		for _, passed := range []time.Duration{0, 365 * 24 * time.Hour} {
			daemontest.NoError(t, keeper.Daemon.Members().Monitor(t.Context(), passed))
			time.Sleep(time.Minute)
			if got := keeper.Daemon.State().Authority().Steward(); got != want {
				t.Fatalf("after %v, the steward is %s, want %s", passed, got, want)
			}
		}
	})
}

// The claimer was removed for absence, and claims while the only other survivor is off.
func TestClaimOfAnAbsentMemberIsHeard(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		alice, bob, carol := r.Peers[0], r.Peers[1], r.Peers[2]
		claimer := bob.ID(t)
		r.SetPolicy("absent", "1m")
		time.Sleep(time.Minute)
		r.End(bob)
		r.PinAt(alice, 1, carol.ID(t))
		time.Sleep(5 * time.Minute)
		if carol.Daemon.Members().IsMember(claimer) {
			t.Fatal("bob is still a member")
		}

		r.End(alice)
		r.End(carol)
		r.Run(bob)
		claim := rights.Change{Action: rights.ClaimSteward}
		if _, err := bob.Daemon.Rights().Roles.Change(t.Context(), claim); pinset.KindOf(err) != pinset.KindConflict {
			t.Fatalf("a claim that has reached nobody does not ask: %v", err)
		}
		claim.Alone = true
		changeAt(t, bob, claim)

		r.Run(carol)
		time.Sleep(time.Minute)
		changeAt(t, carol, rights.Change{Action: rights.AcceptSteward, Member: claimer})
		time.Sleep(time.Minute)
		here, there := bob.Daemon.State().Summary(), carol.Daemon.State().Summary()
		if here.Digest != there.Digest || here.Count != 1 || !carol.Daemon.Members().IsMember(claimer) {
			t.Errorf("bob has %+v, and carol %+v", here, there)
		}
	})
}
