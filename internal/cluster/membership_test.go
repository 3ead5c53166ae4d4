package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// recordOwnChange records this peer's latest change in the history, as one that sets the
// given pins.
func recordOwnChange(t *testing.T, p *clustertest.Peer, pins ...string) {
	p.State.Changes = &memberstest.ChangeLog{}
	p.State.Changes.Add(pinset.LogEntry{Author: p.ID(), Seq: p.State.Vector()[p.ID()].Seq, Set: pins})
	for _, err := range p.Removed(t.Context(), history.RemovedFilter{}) { // reads the log
		if err != nil {
			t.Fatal(err)
		}
	}
}

// The other members have not reported the peer's member record yet.
func TestEvictedPeerWithoutOwnPinsGetsNoWarningAboutThem(t *testing.T) {
	r := clustertest.New(t, 3)
	r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1)})
	recordOwnChange(t, r.Peers[0])
	r.Peers[0].Net.Exclusion = identity.Evicted
	memberstest.Must(t, 0, r.Peers[0].Monitor(t.Context(), 0))
	if !clustertest.HasProblem(r.Peers[0], "not-a-member") || clustertest.HasProblem(r.Peers[0], "unshared-pins") {
		t.Errorf("health: %v", clustertest.Problems(r.Peers[0]))
	}
}

// After a restart, an evicted admin still knows that it is evicted, although it is not
// connected to a member yet. So it can leave, and accepts no pins.
func TestEvictionIsKnownAfterRestart(t *testing.T) {
	r := clustertest.New(t, 3)
	r.GiveRole(1, identity.RoleAdmin)
	r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1)})
	recordOwnChange(t, r.Peers[1], pinset.Key(memberstest.CID(1), ""))
	r.Peers[1].Net.Exclusion = identity.Evicted
	memberstest.Must(t, 0, r.Peers[1].Monitor(t.Context(), 0))
	r.Split(1)
	p := r.Open(1, r.Peers[1].Store)
	r.Peers[1] = p
	if _, _, err := p.Pin(t.Context(), pinset.Pin{CID: memberstest.CID(2)}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("pinning: %v", err)
	}
	if self := p.Self(t.Context()); self.State != "left" {
		t.Errorf("its state is %s", self.State)
	}
	removed := healthtest.Raised(t, "not-a-member", p.Health(t.Context()))
	unshared := healthtest.Raised(t, "unshared-pins", p.Health(t.Context()))

	memberstest.Must(t, 0, p.Rights.Departure.Leave(t.Context()))
	clear(r.Cut) // it is connected again
	memberstest.Must(t, 0, p.Monitor(t.Context(), 0))
	removed.Ended(p.Health(t.Context()))
	unshared.Ended(p.Health(t.Context()))
	if _, _, err := p.Pin(t.Context(), pinset.Pin{CID: memberstest.CID(2)}); err != nil {
		t.Errorf("pinning, after the others have said that it is a member: %v", err)
	}
}

func TestSetRole(t *testing.T) {
	r := clustertest.New(t, 3)
	ctx := context.Background()
	bob := r.IDs.ID(1)
	for _, role := range []string{"keeper", "observer", "writer", "admin", "default"} {
		if err := r.Peers[0].Rights.Roles.SetRole(ctx, bob, role); err != nil {
			t.Fatalf("set role %s: %v", role, err)
		}
		want := role
		if role == "default" {
			want = "writer"
		}
		if got := r.Shared.Current.Role(bob).String(); got != want {
			t.Errorf("after %s it is %s", role, got)
		}

		_, _, err := r.Peers[1].Pin(ctx, pinset.Pin{CID: memberstest.CID(1)})
		if may := role != "keeper" && role != "observer"; may != (err == nil) {
			t.Errorf("%s pins: %v", role, err)
		}
	}

	for name, tc := range map[string]struct {
		by   int
		whom int
		role string
		kind pinset.Kind
		say  string
	}{
		"by no admin":    {1, 2, "keeper", pinset.KindForbidden, "only an admin"},
		"of a typo":      {0, 1, "keepr", pinset.KindInvalid, "keepr"},
		"of the steward": {0, 0, "writer", pinset.KindConflict, "steward"},
	} {
		err := r.Peers[tc.by].Rights.Roles.SetRole(ctx, r.IDs.ID(tc.whom), tc.role)
		if pinset.KindOf(err) != tc.kind || !strings.Contains(fmt.Sprint(err), tc.say) || pinset.HintOf(err) == "" {
			t.Errorf("a role %s: %v, want %v that says %q, with a hint", name, err, tc.kind, tc.say)
		}
	}
}

func TestFullClusterInvitesNobodyAndKeepsWorking(t *testing.T) {
	r := clustertest.New(t, identity.MaxMembers+1)
	p := r.Peers[identity.MaxMembers]
	if _, err := p.Rights.Inviter.Invite(t.Context(), rights.DefaultInvite()); !errors.Is(err, identity.ErrFull) {
		t.Errorf("invite: %v", err)
	}
	if n := len(p.IDs()); n != identity.MaxMembers+1 {
		t.Errorf("the cluster has %d members", n)
	}
	p.MustPin(pinset.Pin{CID: memberstest.CID(1)})
}

func TestReturningMemberKeepsItsItems(t *testing.T) {
	r := clustertest.New(t, 5)
	back := r.IDs.ID(4)
	shares := func() (out []bool) {
		for i := range 40 {
			out = append(out, slices.Contains(r.Peers[0].Allocate(pinset.Pin{CID: memberstest.CID(i)}), back))
		}
		return out
	}

	before := shares()
	r.Split(4)
	r.Attest(long, 0, 1)
	r.Cut = map[[2]int]bool{}
	r.Attest(time.Minute, 4)
	m, _ := r.Shared.Current.Member(back)
	have, _, _ := r.Shared.Current.AbsenceVotes(back, back)
	if m.Incarnation != 1 || have != 0 {
		t.Fatalf("incarnation %d, attested by %d; want 1 and nobody", m.Incarnation, have)
	}
	if !slices.Equal(before, shares()) {
		t.Error("it gets other items than before")
	}

	commits := len(r.Shared.Commits)
	r.Attest(time.Minute, 0, 1, 2, 3, 4)
	if len(r.Shared.Commits) != commits {
		t.Error("absence is attested again without a reason")
	}

	r.Split(4)
	r.Attest(time.Minute, 0, 1, 2)
	if have, _, _ := r.Shared.Current.AbsenceVotes(back, back); have != 0 {
		t.Error("an old outage counts again")
	}
}

func TestMajorityEvictsAbsentMember(t *testing.T) {
	r := clustertest.New(t, 5)
	gone := r.IDs.ID(4)
	r.Split(4)
	r.Attest(71*time.Hour, 0, 1, 2, 3)
	if have, _, _ := r.Shared.Current.AbsenceVotes(gone, r.IDs.ID(0)); have != 0 {
		t.Errorf("a short outage: attested by %d", have)
	}

	for i, member := range []bool{true, true, false} {
		r.Attest(2*time.Hour, i)
		if r.Shared.Current.IsMember(gone) != member {
			t.Fatalf("with %d of 5: member %v, want %v", i+1, !member, member)
		}
		if i < 2 {
			if codes := healthCodes(r.Peers[3]); !slices.Contains(codes, "member-absent") {
				t.Errorf("with %d of 5: health says %v", i+1, codes)
			}
		}
	}

	if !r.Shared.Current.MayReturn(gone) {
		t.Error("an evicted absent member may not return")
	}
	r.Attest(time.Minute, 0)
	if r.Shared.Current.IsOutvoted(gone) {
		t.Error("the admin's peer has not made the absence last")
	}

	before := len(r.Shared.Commits)
	r.Attest(long, 0, 1, 2, 3)
	if len(r.Shared.Commits) != before {
		t.Error("absence of an evicted member is attested again")
	}
}

const long = 73 * time.Hour // the policy says 72
