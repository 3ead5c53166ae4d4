package peers_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// awaitSecret waits until the peers use one rendezvous key that the state calls current and safe, and
// returns it. It must be on their disks.
func awaitSecret(t *testing.T, peers ...*daemontest.Peer) (rendezvous identity.RendezvousKey) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Timeout, "the members have the same rendezvous key", func() error {
		rendezvous = keysOf(t, peers[0]).Newest()
		for _, p := range peers {
			if a := p.Daemon.State().Authority(); keysOf(t, p).Newest() != rendezvous || !a.IsCurrentRendezvousKey(rendezvous) || a.RendezvousExposed() {
				return fmt.Errorf("%s has not", p.Dir)
			}
		}
		return nil
	})
	return rendezvous
}

func keysOf(t *testing.T, p *daemontest.Peer) *identity.RendezvousKeys {
	t.Helper()
	s, err := keysOnDisk(p.Dir)
	daemontest.NoError(t, err)
	return s
}

func reportsAt(t *testing.T, p *daemontest.Peer, code string) bool {
	t.Helper()
	_, found, err := p.Health(t.Context())
	daemontest.NoError(t, err)
	return slices.ContainsFunc(found, func(f health.Finding) bool { return f.Code == code })
}

// healthOf returns a function that asks a peer for its findings.
func healthOf(t *testing.T, c *restclient.Client) func() []health.Finding {
	return func() (found []health.Finding) {
		kubotest.Eventually(t, time.Minute, "the peer answers", func() (err error) {
			_, found, err = c.Health(t.Context())
			return err
		})
		return found
	}
}

func appoint(t *testing.T, r *daemontest.Rig, p *daemontest.Peer) {
	t.Helper()
	daemontest.NoError(t, r.Peers[0].Do(t.Context(), rights.SetRole, rights.RoleChange{ID: p.ID(t), Role: "admin"}))
	for _, q := range r.Peers {
		eventuallyAt(t, q, p, "it is an admin", func(m pinset.Peer) bool { return m.Role == "admin" })
	}
}

func TestEvictionChangesTheSecret(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, nil)
		admin, awake, sleeper, out := r.Peers[0], r.Peers[1], r.Peers[2], r.Peers[3]
		first := awaitSecret(t, r.Peers...)
		r.End(sleeper)
		daemontest.NoError(t, admin.RemovePeer(t.Context(), out.ID(t)))
		rendezvous := awaitSecret(t, admin, awake)
		r.End(admin)
		r.Run(sleeper)
		if awaitSecret(t, awake, sleeper) != rendezvous || rendezvous == first || keysOf(t, sleeper).First() != first {
			t.Error("want the first rendezvous key and a new one")
		}
		if invite, err := identity.ParseInvite(newInvite(t, awake, rights.DefaultInvite())); err != nil || invite.RendezvousKey != rendezvous {
			t.Errorf("a new invite lacks the new rendezvous key: %v", err)
		}

		time.Sleep(time.Minute)
		if len(keysOf(t, out).All()) != 1 {
			t.Error("the evicted peer has got the new rendezvous key")
		}
	})
}

func TestEvictionsOnBothSidesOfASplit(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, nil)
		left, right := r.Peers[:2], r.Peers[2:]
		appoint(t, r, right[0])
		for _, p := range left {
			for _, q := range right {
				p.Daemon.Network().Cut(q.ID(t))
				q.Daemon.Network().Cut(p.ID(t))
			}
		}

		daemontest.NoError(t, left[0].RemovePeer(t.Context(), right[1].ID(t)))
		daemontest.NoError(t, right[0].RemovePeer(t.Context(), left[1].ID(t)))
		known := []identity.RendezvousKey{awaitSecret(t, left...), awaitSecret(t, right...)} // each evicted peer gets that of its side
		for _, p := range r.Peers {
			p.Daemon.Network().Heal()
		}

		rendezvous := awaitSecret(t, left[0], right[0])
		time.Sleep(3 * time.Minute)
		known = slices.Concat(known, keysOf(t, left[1]).All(), keysOf(t, right[1]).All())
		if slices.Contains(known, rendezvous) || awaitSecret(t, left[0], right[0]) != rendezvous {
			t.Error("an evicted peer knows the rendezvous key, or the admins go on changing it")
		}
	})
}

func TestAdminDiesWithTheNewSecret(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, nil)
		dies, heir, writers := r.Peers[0], r.Peers[1], r.Peers[2:]
		appoint(t, r, heir)
		r.End(heir)
		lost := identity.RendezvousKey{1}
		daemontest.NoError(t, commitRendezvousHash(t.Context(), dies.Daemon.State(), lost))
		kubotest.Eventually(t, daemontest.Timeout, "a member has the hash", func() error {
			if !writers[0].Daemon.State().Authority().IsCurrentRendezvousKey(lost) {
				return errors.New("not yet")
			}
			return nil
		})

		r.End(dies)
		time.Sleep(3 * time.Minute)
		alarm := healthtest.Await(t, "rendezvous-key-missing", healthOf(t, writers[0].Client))

		r.Run(heir)
		awaitSecret(t, r.Peers[1:]...)
		alarm.AwaitEnd(healthOf(t, writers[0].Client))
	})
}

func TestAbsenceKeepsTheSecret(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		first := awaitSecret(t, r.Peers...)
		r.SetPolicy("absent", "1m")
		r.End(r.Peers[2])
		daemontest.AwaitMembers(t, r.Peers[0], 2)
		time.Sleep(time.Minute)
		if awaitSecret(t, r.Peers[:2]...) != first {
			t.Error("the rendezvous key has changed")
		}

		daemontest.Must(r.Peers[0].Get(t.Context(), rights.RotateSecret))
		r.Run(r.Peers[2])
		daemontest.AwaitMembers(t, r.Peers[0], 3)
		if awaitSecret(t, r.Peers...) == first {
			t.Error("the rendezvous key has not changed")
		}
	})
}

func TestEvictedNodeGetsNoBlocks(t *testing.T) {
	tiertest.Second(t, "waits for seconds in real time")
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	set := map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": "30MB", "tracker.reserve": "0"}
	admin, out := r.Join(set), r.Join(set)
	r.SetPolicy("public", "false")
	add := func(text string) (root cid.Cid) {
		dir := files.NewMapDirectory(map[string]files.Node{text: files.NewBytesFile([]byte(text))})
		for a, err := range admin.Daemon.Cluster().Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1}, pinset.Pin{Name: text}) {
			daemontest.NoError(t, err)
			root = a.CID
		}
		return root
	}

	fetch := func(c cid.Cid, timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := out.Daemon.Node().Reader(ctx).Get(ctx, c)
		return err
	}

	daemontest.NoError(t, fetch(add("for all members"), time.Minute))
	daemontest.NoError(t, admin.RemovePeer(t.Context(), out.ID(t)))
	if fetch(add("not for the evicted one"), 2*time.Second) == nil {
		t.Error("the node of the evicted peer got a block")
	}
}

func newInvite(t *testing.T, p *daemontest.Peer, o rights.InviteOptions) string {
	t.Helper()
	inv, err := p.Call(t.Context(), rights.Invite, o)
	daemontest.NoError(t, err)
	return inv.Text
}

func TestEvictedPersonGetsNowhere(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		admin, out := r.Peers[0], r.Prepare(nil)
		refused := func(what string, p *daemontest.Peer, invite string, want error) {
			t.Helper()
			if _, err := daemon.Join(t.Context(), p.Options(), invite); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}

		old := newInvite(t, admin, rights.InviteOptions{})
		_, err := daemon.Join(t.Context(), out.Options(), old)
		daemontest.NoError(t, err)
		r.Start(out)
		daemontest.AwaitMembers(t, admin, 3)
		own := newInvite(t, out, rights.InviteOptions{})
		spare := r.Prepare(nil)
		_, err = daemon.Join(t.Context(), spare.Options(), own) // a second key is admitted, and waits
		daemontest.NoError(t, err)
		daemontest.NoError(t, admin.RemovePeer(t.Context(), out.ID(t)))
		rendezvous := awaitSecret(t, r.Peers...)
		_, err = clienttest.Pin(t.Context(), admin, daemontest.PinNumber(1), "")
		daemontest.NoError(t, err)

		eventuallyAt(t, out, out, "it is evicted", func(m pinset.Peer) bool { return m.State == "left" })
		r.End(out)
		refused("the old invite", r.Prepare(nil), old, identity.ErrInviteClosed)
		refused("an own invite", r.Prepare(nil), own, identity.ErrInviteClosed)
		r.Run(out)
		r.Run(spare)
		time.Sleep(3 * time.Minute)
		for name, p := range map[string]*daemontest.Peer{"the old key": out, "the second key": spare} {
			_, _ = clienttest.Pin(t.Context(), p, daemontest.PinNumber(2), "") // whatever this peer says, the members must not get the pin
			if _, _, err := p.PinOf(t.Context(), daemontest.SimulatedCID(1), ""); err == nil {
				t.Errorf("%s has got a new pin", name)
			}
			if slices.Contains(keysOf(t, p).All(), rendezvous) {
				t.Errorf("%s has got the new rendezvous key", name)
			}
		}

		time.Sleep(time.Minute)
		for _, p := range r.Peers {
			if a, err := p.Get(t.Context(), members.GetAgreement); err != nil || a.Members != 2 || a.Count != 1 {
				t.Errorf("want 2 members and 1 pin: %+v, %v", a, err)
			}
		}
	})
}

func TestRotateSecret(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		admin, writer := r.Peers[0], r.Peers[1]
		first := awaitSecret(t, r.Peers...)
		limited := newInvite(t, writer, rights.DefaultInvite())
		unlimited := newInvite(t, writer, rights.InviteOptions{})
		if _, err := writer.Get(t.Context(), rights.RotateSecret); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a writer: %v", err)
		}

		daemontest.Must(admin.Get(t.Context(), rights.RotateSecret))
		rendezvous := awaitSecret(t, r.Peers...)
		newcomer := r.Prepare(nil)
		if _, err := daemon.Join(t.Context(), newcomer.Options(), unlimited); !errors.Is(err, identity.ErrInviteClosed) {
			t.Errorf("the invite without limits: %v", err)
		}

		_, err := daemon.Join(t.Context(), newcomer.Options(), limited)
		daemontest.NoError(t, err)
		if got := keysOf(t, newcomer).All(); rendezvous == first || !slices.Equal(got, []identity.RendezvousKey{first, rendezvous}) {
			t.Errorf("the newcomer has %d rendezvous keys, want the first and a new one", len(got))
		}
		r.Start(newcomer)
	})
}

func TestLinkOfAnEvictedAdminIsReported(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		admin, out := r.Peers[0], r.Peers[1]
		appoint(t, r, out)
		_, err := out.Call(t.Context(), link.Invite, api.BodyOf(link.LinkRequest{Name: "south", Scope: identity.LinkPin}))
		daemontest.NoError(t, err)
		time.Sleep(10 * time.Second)
		before := reportsAt(t, admin, "link-exposed")
		daemontest.NoError(t, admin.RemovePeer(t.Context(), out.ID(t)))
		if after := reportsAt(t, admin, "link-exposed"); before || !after {
			t.Errorf("reported before the eviction: %t, after it: %t", before, after)
		}
		alarm := healthtest.Await(t, "link-exposed", healthOf(t, admin.Client))

		daemontest.NoError(t, admin.Do(t.Context(), link.Remove, link.ByName{Name: "south"}))
		alarm.AwaitEnd(healthOf(t, admin.Client))
	})
}
