package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/cluster/link"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpapi/client/clienttest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// awaitSecret waits until the peers use one secret that the state calls current and safe, and
// returns it. It must be on their disks.
func awaitSecret(t *testing.T, peers ...*rigPeer) (secret identity.Secret) {
	t.Helper()
	kubotest.Eventually(t, rigPatience, "the members have the same secret", func() error {
		secret = peers[0].secrets(t).Newest()
		for _, p := range peers {
			if a := p.d.Authority(); p.secrets(t).Newest() != secret || !a.IsCurrentSecret(secret) || a.SecretExposed() {
				return fmt.Errorf("%s has not", p.dir)
			}
		}
		return nil
	})
	return secret
}

func (p *rigPeer) secrets(t *testing.T) *identity.Secrets {
	t.Helper()
	s, err := daemon.SecretsOnDisk(p.dir)
	noError(t, err)
	return s
}

func (p *rigPeer) reports(t *testing.T, code string) bool {
	t.Helper()
	_, found, err := p.Health(t.Context())
	noError(t, err)
	return slices.ContainsFunc(found, func(f health.Finding) bool { return f.Code == code })
}

func (r *rig) appoint(t *testing.T, p *rigPeer) {
	t.Helper()
	noError(t, client.Do(t.Context(), r.peers[0], members.SetRole, members.RoleChange{ID: p.id(t), Role: "admin"}))
	for _, q := range r.peers {
		q.eventually(t, p, "it is an admin", func(m pinset.Peer) bool { return m.Role == "admin" })
	}
}

func TestEvictionChangesTheSecret(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 4, nil)
		admin, awake, sleeper, out := r.peers[0], r.peers[1], r.peers[2], r.peers[3]
		first := awaitSecret(t, r.peers...)
		r.end(sleeper)
		noError(t, admin.RemovePeer(t.Context(), out.id(t)))
		secret := awaitSecret(t, admin, awake)
		r.end(admin)
		r.run(sleeper)
		if awaitSecret(t, awake, sleeper) != secret || secret == first || sleeper.secrets(t).First() != first {
			t.Error("want the first secret and a new one")
		}
		if invite, err := identity.ParseInvite(awake.newInvite(t, members.DefaultInvite())); err != nil || invite.Secret != secret {
			t.Errorf("a new invite lacks the new secret: %v", err)
		}
		time.Sleep(time.Minute)
		if len(out.secrets(t).All()) != 1 {
			t.Error("the evicted peer has got the new secret")
		}
	})
}

func TestEvictionsOnBothSidesOfASplit(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 4, nil)
		left, right := r.peers[:2], r.peers[2:]
		r.appoint(t, right[0])
		for _, p := range left {
			for _, q := range right {
				p.d.Cut(q.id(t))
				q.d.Cut(p.id(t))
			}
		}
		noError(t, left[0].RemovePeer(t.Context(), right[1].id(t)))
		noError(t, right[0].RemovePeer(t.Context(), left[1].id(t)))
		known := []identity.Secret{awaitSecret(t, left...), awaitSecret(t, right...)} // each evicted peer gets that of its side
		for _, p := range r.peers {
			p.d.Heal()
		}
		secret := awaitSecret(t, left[0], right[0])
		time.Sleep(3 * time.Minute)
		known = slices.Concat(known, left[1].secrets(t).All(), right[1].secrets(t).All())
		if slices.Contains(known, secret) || awaitSecret(t, left[0], right[0]) != secret {
			t.Error("an evicted peer knows the secret, or the admins go on changing it")
		}
	})
}

func TestAdminDiesWithTheNewSecret(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 4, nil)
		dies, heir, writers := r.peers[0], r.peers[1], r.peers[2:]
		r.appoint(t, heir)
		r.end(heir)
		lost := identity.Secret{1}
		noError(t, dies.d.CommitSecretHash(t.Context(), lost))
		kubotest.Eventually(t, rigPatience, "a member has the hash", func() error {
			if !writers[0].d.Authority().IsCurrentSecret(lost) {
				return errors.New("not yet")
			}
			return nil
		})
		r.end(dies)
		time.Sleep(3 * time.Minute)
		if !writers[0].reports(t, "secret-missing") {
			t.Error("health does not say that the secret is missing")
		}
		r.run(heir)
		awaitSecret(t, r.peers[1:]...)
		if writers[0].reports(t, "secret-missing") {
			t.Error("health still says that the secret is missing")
		}
	})
}

func TestAbsenceKeepsTheSecret(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 3, nil)
		first := awaitSecret(t, r.peers...)
		r.setPolicy("absent", "1m")
		r.end(r.peers[2])
		awaitMembers(t, r.peers[0], 2)
		time.Sleep(time.Minute)
		if awaitSecret(t, r.peers[:2]...) != first {
			t.Error("the secret has changed")
		}
		noError(t, client.Do(t.Context(), r.peers[0], members.RotateSecret, api.None{}))
		r.run(r.peers[2])
		awaitMembers(t, r.peers[0], 3)
		if awaitSecret(t, r.peers...) == first {
			t.Error("the secret has not changed")
		}
	})
}

func TestEvictedNodeGetsNoBlocks(t *testing.T) {
	t.Parallel()
	r := newRigOverTCP(t, 0, nil)
	r.world = nil
	set := map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": "30MB", "tracker.reserve": "0"}
	admin, out := r.join(set), r.join(set)
	r.setPolicy("public", "false")
	add := func(text string) (root cid.Cid) {
		dir := files.NewMapDirectory(map[string]files.Node{text: files.NewBytesFile([]byte(text))})
		for a, err := range admin.d.Cluster().Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1}, pinset.Pin{Name: text}) {
			noError(t, err)
			root = a.CID
		}
		return root
	}
	fetch := func(c cid.Cid, patience time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := out.d.Node().Reader(ctx).Get(ctx, c)
		return err
	}
	noError(t, fetch(add("for all members"), time.Minute))
	noError(t, admin.RemovePeer(t.Context(), out.id(t)))
	if fetch(add("not for the evicted one"), 2*time.Second) == nil {
		t.Error("the node of the evicted peer got a block")
	}
}

func (p *rigPeer) newInvite(t *testing.T, o members.InviteOptions) string {
	t.Helper()
	inv, err := client.Call(t.Context(), p, members.Invite, o)
	noError(t, err)
	return inv.Text
}

func TestEvictedPersonGetsNowhere(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		admin, out := r.peers[0], r.prepare(nil)
		refused := func(what string, p *rigPeer, invite string, want error) {
			t.Helper()
			if _, err := daemon.Join(t.Context(), p.options(), invite); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		old := admin.newInvite(t, members.InviteOptions{})
		_, err := daemon.Join(t.Context(), out.options(), old)
		noError(t, err)
		r.start(out)
		awaitMembers(t, admin, 3)
		own, spare := out.newInvite(t, members.InviteOptions{}), r.prepare(nil)
		_, err = daemon.Join(t.Context(), spare.options(), own) // a second key is admitted, and waits
		noError(t, err)
		noError(t, admin.RemovePeer(t.Context(), out.id(t)))
		secret := awaitSecret(t, r.peers...)
		_, err = clienttest.Pin(t.Context(), admin, pinNumber(1), "")
		noError(t, err)

		out.eventually(t, out, "it is evicted", func(m pinset.Peer) bool { return m.State == "left" })
		r.end(out)
		refused("the old invite", r.prepare(nil), old, identity.ErrInviteClosed)
		refused("an own invite", r.prepare(nil), own, identity.ErrInviteClosed)
		r.run(out)
		r.run(spare)
		time.Sleep(3 * time.Minute)
		for name, p := range map[string]*rigPeer{"the old key": out, "the second key": spare} {
			_, _ = clienttest.Pin(t.Context(), p, pinNumber(2), "") // whatever this peer says, the members must not get the pin
			if _, _, err := p.PinOf(t.Context(), simulatedCID(1), ""); err == nil {
				t.Errorf("%s has got a new pin", name)
			}
			if slices.Contains(p.secrets(t).All(), secret) {
				t.Errorf("%s has got the new secret", name)
			}
		}
		time.Sleep(time.Minute)
		for _, p := range r.peers {
			if a, err := client.Get(t.Context(), p, members.GetAgreement); err != nil || a.Members != 2 || a.Count != 1 {
				t.Errorf("want 2 members and 1 pin: %+v, %v", a, err)
			}
		}
	})
}

func TestRotateSecret(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		admin, writer := r.peers[0], r.peers[1]
		first := awaitSecret(t, r.peers...)
		limited, unlimited := writer.newInvite(t, members.DefaultInvite()), writer.newInvite(t, members.InviteOptions{})
		if err := client.Do(t.Context(), writer, members.RotateSecret, api.None{}); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a writer: %v", err)
		}
		noError(t, client.Do(t.Context(), admin, members.RotateSecret, api.None{}))
		secret, newcomer := awaitSecret(t, r.peers...), r.prepare(nil)
		if _, err := daemon.Join(t.Context(), newcomer.options(), unlimited); !errors.Is(err, identity.ErrInviteClosed) {
			t.Errorf("the invite without limits: %v", err)
		}
		_, err := daemon.Join(t.Context(), newcomer.options(), limited)
		noError(t, err)
		if got := newcomer.secrets(t).All(); secret == first || !slices.Equal(got, []identity.Secret{first, secret}) {
			t.Errorf("the newcomer has %d secrets, want the first and a new one", len(got))
		}
		r.start(newcomer)
	})
}

func TestLinkOfAnEvictedAdminIsReported(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		admin, out := r.peers[0], r.peers[1]
		r.appoint(t, out)
		_, err := client.Call(t.Context(), out, link.Invite, api.BodyOf(link.LinkRequest{Name: "south", Scope: identity.LinkPin}))
		noError(t, err)
		time.Sleep(10 * time.Second)
		before := admin.reports(t, "link-exposed")
		noError(t, admin.RemovePeer(t.Context(), out.id(t)))
		if after := admin.reports(t, "link-exposed"); before || !after {
			t.Errorf("reported before the eviction: %t, after it: %t", before, after)
		}
	})
}
