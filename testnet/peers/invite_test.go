//go:build secondtier

package peers_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func createInvite(t *testing.T, p *daemontest.Peer, o rights.InviteOptions) pinset.Invite {
	t.Helper()
	invite, err := p.Call(t.Context(), rights.Invite, o)
	if err != nil {
		t.Fatal(err)
	}
	return invite
}

func TestInvitesEnd(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		alice, bob := r.Peers[0], r.Peers[1]
		join := func(p *daemontest.Peer, invite pinset.Invite, want error) {
			t.Helper()
			if _, err := daemon.Join(t.Context(), p.Options(), invite.Text); !errors.Is(err, want) {
				t.Fatalf("join: got %v, want %v", err, want)
			}
		}

		once := createInvite(t, bob, rights.InviteOptions{Uses: 1, Role: "keeper"})
		if once.OnlyHere {
			t.Error("the other writer does not know the invite")
		}

		carol, mallory := r.Prepare(nil), r.Prepare(nil)
		join(carol, once, nil)
		r.Start(carol)
		eventuallyAt(t, alice, carol, "it is bob's keeper", func(m pinset.Peer) bool { return m.Role == "keeper" && m.InvitedBy == bob.ID(t) })
		join(mallory, once, identity.ErrInviteUsedUp)
		if _, err := carol.Call(t.Context(), rights.Invite, rights.DefaultInvite()); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a keeper invites: %v", err)
		}

		short := createInvite(t, alice, rights.InviteOptions{ExpireIn: time.Second})
		closed := createInvite(t, alice, rights.InviteOptions{})
		ofBob := createInvite(t, bob, rights.InviteOptions{})
		if err := bob.Do(t.Context(), rights.CloseInvite, rights.ByInvite{ID: closed.ID}); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a writer closes the invite of another: %v", err)
		}

		daemontest.NoError(t, alice.Do(t.Context(), rights.CloseInvite, rights.ByInvite{ID: closed.ID}))
		changeAt(t, alice, rights.Change{Action: rights.Evict, Member: bob.ID(t), Guests: rights.KeepGuests})
		time.Sleep(3 * time.Second)
		r.End(bob)
		join(mallory, short, identity.ErrInviteExpired)
		join(mallory, closed, identity.ErrInviteClosed)
		join(mallory, ofBob, identity.ErrInviteClosed)
	})
}

func TestNewcomerWaitsForAWriter(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		maker, writer := r.Peers[0], r.Peers[1]
		if err := maker.Do(t.Context(), rights.SetRole, rights.RoleChange{ID: r.Peers[2].ID(t), Role: "keeper"}); err != nil {
			t.Fatal(err)
		}

		invite := createInvite(t, maker, rights.DefaultInvite())
		time.Sleep(time.Second)
		r.End(maker)
		r.End(writer)
		o := r.Prepare(nil).Options()
		if _, err := daemon.Join(t.Context(), o, invite.Text); err == nil || !strings.Contains(err.Error(), "only a writer") {
			t.Fatalf("with only a keeper online: %v", err)
		}

		o.KeepTrying = true
		done := make(chan error)
		go func() { _, err := daemon.Join(t.Context(), o, invite.Text); done <- err }()
		time.Sleep(2 * time.Minute)
		r.Peers = slices.Delete(r.Peers, 1, 2)
		r.Start(writer)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestHealthNamesBothWhoUsedOneInvite(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		alice, bob := r.Peers[0], r.Peers[1]
		invite := createInvite(t, alice, rights.DefaultInvite())
		carol := r.Prepare(map[string]string{"name": "carol"})
		dave := r.Prepare(map[string]string{"name": "dave"})
		r.End(bob)
		_, first := daemon.Join(t.Context(), carol.Options(), invite.Text)
		r.End(alice)
		r.Peers = nil
		r.Start(bob)
		_, second := daemon.Join(t.Context(), dave.Options(), invite.Text)
		if err := errors.Join(first, second); err != nil {
			t.Fatal(err)
		}

		for _, p := range []*daemontest.Peer{alice, carol, dave} {
			r.Start(p)
		}
		awaitFinding := func(want bool) {
			kubotest.Eventually(t, daemontest.Timeout, "health changes", func() error {
				_, findings, err := alice.Health(t.Context())
				if err == nil && strings.Contains(fmt.Sprint(findings), "an invite for 1: carol, dave") != want {
					err = fmt.Errorf("findings = %v; want one about the invite of carol and dave: %v", findings, want)
				}
				return err
			})
		}

		awaitFinding(true)
		alarm := healthtest.Await(t, "invite-overused", healthOf(t, alice.Client))
		if err := alice.Do(t.Context(), rights.CloseInvite, rights.ByInvite{ID: invite.ID}); err != nil {
			t.Fatal(err)
		}
		awaitFinding(false)
		alarm.AwaitEnd(healthOf(t, alice.Client))
	})
}

// Somebody has run "pinfold join", and starts the peer only much later.
func TestAdmissionEndsBeforeTheFirstStart(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	for name, c := range map[string]struct {
		invite rights.InviteOptions
		rotate bool
	}{
		"the invite expires": {invite: rights.InviteOptions{Uses: 1, ExpireIn: time.Minute}},
		"the secret changes": {invite: rights.InviteOptions{Uses: 1}, rotate: true},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 1, nil)
				alice, late := r.Peers[0], r.Prepare(nil)
				_, err := daemon.Join(t.Context(), late.Options(), newInvite(t, alice, c.invite))
				daemontest.NoError(t, err)
				time.Sleep(2 * time.Minute)
				if c.rotate {
					daemontest.Must(alice.Get(t.Context(), rights.RotateSecret))
				}

				r.Run(late)
				time.Sleep(time.Minute)
				if a, err := alice.Get(t.Context(), members.GetAgreement); err != nil || a.Members != 1 {
					t.Fatalf("want 1 member: %+v, %v", a, err)
				}
				ended := healthtest.Await(t, "invite-ended", healthOf(t, late.Client))
				joining := healthtest.Await(t, "not-a-member", healthOf(t, late.Client))

				r.End(late)
				_, err = daemon.Join(t.Context(), late.Options(), newInvite(t, alice, rights.DefaultInvite()))
				daemontest.NoError(t, err)
				r.Start(late)
				daemontest.AwaitMembers(t, alice, 2)
				joining.AwaitEnd(healthOf(t, late.Client))
				ended.AwaitEnd(healthOf(t, late.Client))
			})
		})
	}
}
