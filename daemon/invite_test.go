package daemon_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func (p *rigPeer) createInvite(t *testing.T, o members.InviteOptions) pinset.Invite {
	t.Helper()
	invite, err := client.Call(t.Context(), p, members.Invite, o)
	if err != nil {
		t.Fatal(err)
	}
	return invite
}

func TestInvitesEnd(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		alice, bob := r.peers[0], r.peers[1]
		join := func(p *rigPeer, invite pinset.Invite, want error) {
			t.Helper()
			if _, err := daemon.Join(t.Context(), p.options(), invite.Text); !errors.Is(err, want) {
				t.Fatalf("join: got %v, want %v", err, want)
			}
		}
		once := bob.createInvite(t, members.InviteOptions{Uses: 1, Role: "keeper"})
		if once.OnlyHere {
			t.Error("the other writer does not know the invite")
		}
		carol, mallory := r.prepare(nil), r.prepare(nil)
		join(carol, once, nil)
		r.start(carol)
		alice.eventually(t, carol, "it is bob's keeper", func(m pinset.Peer) bool { return m.Role == "keeper" && m.InvitedBy == bob.id(t) })
		join(mallory, once, identity.ErrInviteUsedUp)
		if _, err := client.Call(t.Context(), carol, members.Invite, members.DefaultInvite()); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a keeper invites: %v", err)
		}

		short, closed, ofBob := alice.createInvite(t, members.InviteOptions{ExpireIn: time.Second}), alice.createInvite(t, members.InviteOptions{}), bob.createInvite(t, members.InviteOptions{})
		if err := client.Do(t.Context(), bob, members.CloseInvite, members.ByInvite{ID: closed.ID}); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a writer closes the invite of another: %v", err)
		}
		noError(t, client.Do(t.Context(), alice, members.CloseInvite, members.ByInvite{ID: closed.ID}))
		alice.change(t, members.Change{Action: members.Evict, Member: bob.id(t), Guests: members.KeepGuests})
		time.Sleep(3 * time.Second)
		r.end(bob)
		join(mallory, short, identity.ErrInviteExpired)
		join(mallory, closed, identity.ErrInviteClosed)
		join(mallory, ofBob, identity.ErrInviteClosed)
	})
}

func TestNewcomerWaitsForAWriter(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 3, nil)
		maker, writer := r.peers[0], r.peers[1]
		if err := client.Do(t.Context(), maker, members.SetRole, members.RoleChange{ID: r.peers[2].id(t), Role: "keeper"}); err != nil {
			t.Fatal(err)
		}
		invite := maker.createInvite(t, members.DefaultInvite())
		time.Sleep(time.Second)
		r.end(maker)
		r.end(writer)
		o := r.prepare(nil).options()
		if _, err := daemon.Join(t.Context(), o, invite.Text); err == nil || !strings.Contains(err.Error(), "only a writer") {
			t.Fatalf("with only a keeper online: %v", err)
		}
		o.KeepTrying = true
		done := make(chan error)
		go func() { _, err := daemon.Join(t.Context(), o, invite.Text); done <- err }()
		time.Sleep(2 * time.Minute)
		r.peers = slices.Delete(r.peers, 1, 2)
		r.start(writer)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestHealthNamesBothWhoUsedOneInvite(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		alice, bob := r.peers[0], r.peers[1]
		invite := alice.createInvite(t, members.DefaultInvite())
		carol, dave := r.prepare(map[string]string{"name": "carol"}), r.prepare(map[string]string{"name": "dave"})
		r.end(bob)
		_, first := daemon.Join(t.Context(), carol.options(), invite.Text)
		r.end(alice)
		r.peers = nil
		r.start(bob)
		_, second := daemon.Join(t.Context(), dave.options(), invite.Text)
		if err := errors.Join(first, second); err != nil {
			t.Fatal(err)
		}
		for _, p := range []*rigPeer{alice, carol, dave} {
			r.start(p)
		}
		awaitFinding := func(want bool) {
			kubotest.Eventually(t, rigPatience, "health changes", func() error {
				_, findings, err := alice.Health(t.Context())
				if err == nil && strings.Contains(fmt.Sprint(findings), "an invite for 1: carol, dave") != want {
					err = fmt.Errorf("%v", findings)
				}
				return err
			})
		}
		awaitFinding(true)
		if err := client.Do(t.Context(), alice, members.CloseInvite, members.ByInvite{ID: invite.ID}); err != nil {
			t.Fatal(err)
		}
		awaitFinding(false)
	})
}

// Somebody has run "pinfold join", and starts the peer only much later.
func TestAdmissionEndsBeforeTheFirstStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		invite members.InviteOptions
		rotate bool
	}{
		"the invite expires": {invite: members.InviteOptions{Uses: 1, ExpireIn: time.Minute}},
		"the secret changes": {invite: members.InviteOptions{Uses: 1}, rotate: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				r := newRig(t, 1, nil)
				alice, late := r.peers[0], r.prepare(nil)
				_, err := daemon.Join(t.Context(), late.options(), alice.newInvite(t, c.invite))
				noError(t, err)
				time.Sleep(2 * time.Minute)
				if c.rotate {
					noError(t, client.Do(t.Context(), alice, members.RotateSecret, api.None{}))
				}
				r.run(late)
				time.Sleep(time.Minute)
				if a, err := client.Get(t.Context(), alice, members.GetAgreement); err != nil || a.Members != 1 {
					t.Fatalf("want 1 member: %+v, %v", a, err)
				}
				if !late.warnsOf(t, "invite-ended") {
					t.Errorf("the peer does not say why it stays outside: %+v", late.warnings(t))
				}

				r.end(late)
				_, err = daemon.Join(t.Context(), late.options(), alice.newInvite(t, members.DefaultInvite()))
				noError(t, err)
				r.start(late)
				awaitMembers(t, alice, 2)
			})
		})
	}
}
