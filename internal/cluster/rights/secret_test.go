package rights_test

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

// openSecret lets member 1 open a secret as an admin. Two hosts join with it, and one removes the other.
func openSecret(t *testing.T, r *rig, key identity.Key) (host, dead peer.ID) {
	r.GiveRole(1, identity.RoleAdmin)
	maker := r.IDs.ID(1)
	rendezvous := identity.RendezvousKey{1} // no member has it
	terms := memberstest.Value(identity.Terms{Rendezvous: string(rendezvous.Hash())}.Element(key.ID()))
	a := r.Shared.Current.After(r.IDs.ID(0), identity.LevelChange(identity.ConvergeLevel))
	a = a.After(maker, terms, memberstest.Value(a.RendezvousChange(rendezvous)))

	invite := identity.Invite{Cluster: r.IDs.Founding.ID(), Key: key}
	join := func(k identity.Key) peer.ID {
		id := k.ID()
		record := r.IDs.Record(0)
		record.Peer = id
		record.Name = "host"
		a = a.After(maker, memberstest.Value(a.Admit(id, memberstest.Value(invite.Ticket(id)), time.Now())))
		a = a.After(id, identity.Element{Key: identity.MemberKey(id), Value: memberstest.Value(record.Seal(k, invite.Cluster))})
		return id
	}

	host, dead = join(identitytest.Key(t, 10)), join(identitytest.Key(t, 11))
	r.Shared.Current = a.After(host, memberstest.Value(a.LastingAbsence(dead, host)))
	return host, dead
}

func TestHostsOfOneSecretCountAsOneMember(t *testing.T) {
	r := newRig(t, 3)
	host, dead := openSecret(t, r, identitytest.Key(t, 9))
	for name, tc := range map[string]struct {
		adders []peer.ID
		want   bool
	}{
		"one member":                       {[]peer.ID{r.IDs.ID(2)}, true},
		"two hosts":                        {[]peer.ID{host, dead}, true},
		"a host and the maker of a secret": {[]peer.ID{host, r.IDs.ID(1)}, true},
		"a host and another member":        {[]peer.ID{host, r.IDs.ID(2)}, false},
		"two members":                      {[]peer.ID{r.IDs.ID(0), r.IDs.ID(2)}, false},
		"nobody":                           {nil, false},
	} {
		if got := r.Peers[0].AreOneMember(pinset.AddersOf(tc.adders...)); got != tc.want {
			t.Errorf("%s: AreOneMember = %t, want %t", name, got, tc.want)
		}
	}
}

func TestClosingTheSecretKeepsTheMembers(t *testing.T) {
	ctx := t.Context()
	key := identitytest.Key(t, 9)
	for name, closeSecret := range map[string]func(*rig) error{
		"an eviction":                func(r *rig) error { return r.Peers[0].Departure.Remove(ctx, r.IDs.ID(2)) },
		"the invite is removed":      func(r *rig) error { return r.Peers[0].Inviter.CloseInvite(ctx, identity.InviteID(key.ID())) },
		"its maker becomes a keeper": func(r *rig) error { return r.Peers[0].Roles.SetRole(ctx, r.IDs.ID(1), "keeper") },
		"its maker may no longer invite": func(r *rig) error {
			r.GiveRole(1, identity.RoleWriter)
			return r.Peers[0].Roles.SetPolicy(ctx, map[string]string{"only_admins_invite": "true"})
		},
		"a rotation": func(r *rig) error {
			_, err := r.Peers[0].Secret.RotateSecret(ctx)
			return err
		},
		"a claim": func(r *rig) error {
			return r.Peers[2].Roles.CommitChange(ctx, rights.Change{Action: rights.ClaimSteward})
		},
		"the rendezvous key is lost": func(r *rig) error {
			r.Attest(0, 0)
			r.Peers[0].Clock = func() time.Time { return time.Now().Add(time.Hour) }
			return r.Peers[0].Duties.Round(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 3)
			host, dead := openSecret(t, r, key)
			if err := closeSecret(r); err != nil {
				t.Fatal(err)
			}

			a := r.Shared.Current
			if a.HasOpenSecret() {
				t.Fatal("the secret is still open")
			}
			if !a.IsConfirmed(host) {
				t.Error("the host is no longer confirmed")
			}
			if !a.MayReturn(dead) {
				t.Error("the dead host is no longer absent")
			}
		})
	}
}
