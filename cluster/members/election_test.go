package members_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// loseAdmin cuts the founder off, and lets the given time pass.
func loseAdmin(r *clustertest.Rig, d time.Duration) {
	r.Attest(0, 1)
	r.Split(0)
	time.Sleep(d)
}

func TestWritersVoteOnlyWhenAdminsAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		r.GiveRole(3, identity.RoleKeeper)
		one, two, keeper := r.Peers[1], r.Peers[2], r.Peers[3]
		loseAdmin(r, 71*time.Hour)
		if _, err := one.Vote(t.Context(), one.ID()); pinset.KindOf(err) != pinset.KindConflict || clustertest.HasProblem(one, "no-admin") {
			t.Fatalf("too early: %v, %q", err, clustertest.Problems(one))
		}
		time.Sleep(time.Hour)
		for _, err := range []error{one.SetRole(t.Context(), one.ID(), "admin"), one.Remove(t.Context(), r.IDs.ID(0)), keeper.CheckWriter()} {
			if !strings.Contains(pinset.HintOf(err), "pinfold vote NAME") {
				t.Errorf("%v: the hint is %q", err, pinset.HintOf(err))
			}
		}
		if _, err := keeper.Vote(t.Context(), one.ID()); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a keeper votes: %v", err)
		}
		if e := clustertest.Value(one.Vote(t.Context(), two.ID())); len(e.Admins) != 1 || e.Needed != 2 || !clustertest.HasProblem(two, "no-admin") {
			t.Fatalf("after one vote: %+v, %q", e, clustertest.Problems(two))
		}
		clustertest.Value(two.Vote(t.Context(), two.ID()))
		if err := two.CheckAdmin(two.ID()); err != nil || clustertest.HasProblem(one, "no-admin") {
			t.Errorf("after two votes: %v, %q", err, clustertest.Problems(one))
		}
	})
}

func TestSurvivorOfTwoBecomesAdmin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		r.ChangePolicy(func(p *identity.Policy) { p.Absent = 0 })
		loseAdmin(r, 72*time.Hour)
		p := r.Peers[1].RestartedAgo(time.Minute)
		if _, err := p.Vote(t.Context(), p.ID()); err == nil {
			t.Fatal("the peer votes before it has looked for the admin")
		}
		time.Sleep(72 * time.Hour)
		clustertest.Value(p.Vote(t.Context(), p.ID()))
		clustertest.Must(t, 0, p.Remove(t.Context(), r.IDs.ID(0)))
	})
}

func TestReturningAdminCancelsVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		loseAdmin(r, 72*time.Hour)
		clustertest.Value(r.Peers[1].Vote(t.Context(), r.IDs.ID(1)))
		r.Attest(0, 0)
		if e := clustertest.Value(r.Peers[2].Vote(t.Context(), r.IDs.ID(1))); len(e.Admins) != 1 || len(e.Candidates[0].Voters) != 1 {
			t.Errorf("the old vote counts: %+v", e)
		}
	})
}

func TestRemovalOfDeadWritersCompletesMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 5)
		r.GiveRole(3, identity.RoleKeeper)
		r.GiveRole(4, identity.RoleKeeper)
		r.Split(2)
		loseAdmin(r, 72*time.Hour)
		p := r.Peers[1]
		if e := clustertest.Value(p.Vote(t.Context(), p.ID())); len(e.Admins) != 1 || !strings.Contains(e.Advice(), "too few are online") {
			t.Fatalf("%+v", e)
		}
		r.Attest(72*time.Hour, 1, 3, 4, 1)
		clustertest.Must(t, 0, p.CheckAdmin(p.ID()))
	})
}

func TestAdminConfirmsRoleOfSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.NewWith(t, 4, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if i == 3 {
				rec.Name = "peer0"
			}
		})
		r.GiveRole(1, identity.RoleAdmin)
		admin, successor := r.Peers[1], r.Peers[3]
		loseAdmin(r, time.Hour)
		r.Attest(72*time.Hour, 1, 2, 3)
		if !clustertest.HasProblem(admin, "successor") || successor.CheckAdmin(successor.ID()) == nil {
			t.Fatalf("before: %q", clustertest.Problems(admin))
		}
		clustertest.Must(t, 0, admin.Replace(t.Context(), r.IDs.ID(0), successor.ID()))
		if err := successor.CheckAdmin(successor.ID()); err != nil || clustertest.HasProblem(admin, "successor") {
			t.Errorf("after: %v, %q", err, clustertest.Problems(admin))
		}
	})
}
