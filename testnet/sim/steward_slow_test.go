//go:build secondtier

package sim_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// The thief appoints a puppet, changes the policy and evicts D. It then gets C alone, and hands
// over to the puppet, so that C cannot accept B's claim.
func TestGroupRecoversFromATheft(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	t.Parallel()
	group(t, 4, func(w *world) {
		thief := w.computers[0]
		b := w.computers[1]
		c := w.computers[2]
		d := w.computers[3]
		b.mustAdd()
		time.Sleep(3 * time.Minute)
		want := b.rights()
		stolen := time.Now()

		puppet := w.join(mb)
		thief.does(role(puppet, "admin"))
		thief.does(policy("replication", "1"))
		thief.does(eviction(d))
		w.divide(thief, puppet, c)
		thief.does(handover(puppet))
		w.awaitAdmins([]*computer{c}, puppet, thief)
		c.mustAdd()

		invite := b.does(rights.Change{Action: rights.ClaimSteward, Alone: true, Since: time.Since(stolen) + time.Minute}).Invite
		w.divide(thief, puppet)
		c.awaitFinding("steward-rival")
		alarm := healthtest.Await(w.t, "steward-rival", c.problems)
		c.refuses(acceptance(b), pinset.KindConflict)
		c.joinsAgain(invite.Text)
		d.shutDown()
		d.node.Start()
		_, err := daemon.JoinAgain(w.t.Context(), d.options(newPipeListener()), invite.Text)
		w.must(err)
		d.start()

		honest := []*computer{b, c, d}
		w.divide()
		time.Sleep(3 * time.Minute)
		w.awaitAdmins(honest, b)
		w.awaitMembers(honest)
		w.awaitPins(honest)
		w.awaitCopies(honest)
		alarm.AwaitEnd(c.problems)
		for _, at := range honest {
			if got := at.rights().policy; !slices.Equal(got, want.policy) {
				w.t.Errorf("%s has the policy %v", at, got)
			}
		}

		c.mustAdd()
		d.mustAdd()
		w.awaitPins(honest)
	})
}

func TestUndoneEvictionLetsThePeerReturn(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	t.Parallel()
	group(t, 4, func(w *world) {
		a, admin, victim := w.computers[0], w.computers[1], w.computers[2]
		a.does(role(admin, "admin"))
		admin.does(eviction(victim))
		victim.awaitFinding("not-a-member")
		time.Sleep(5 * time.Minute)
		victim.shutDown()
		victim.start()
		a.mustAdd()

		a.does(rights.Change{Action: rights.Evict, Member: admin.id, Since: time.Hour})
		rest := []*computer{a, victim, w.computers[3]}
		w.awaitMembers(rest)
		victim.mustAdd()
		w.awaitPins(rest)
	})
}

func TestGuestLosesItsEntitlementAndReturns(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for name, bringBack := range map[string]func(admin, guest *computer){
		"confirm": func(admin, guest *computer) {
			admin.does(rights.Change{Action: rights.Confirm, Member: guest.id})
		},
		"new invite": func(admin, guest *computer) { guest.joinsAgain(admin.invite(rights.DefaultInvite())) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			group(t, 2, func(w *world) {
				admin, writer := w.computers[0], w.computers[1]
				guest := w.joinWith(writer, rights.DefaultInvite(), 50*mb)
				w.awaitRole(w.computers, guest, "writer guest")
				guest.mustAdd()
				if _, err := guest.api.Call(w.t.Context(), rights.Invite, rights.DefaultInvite()); pinset.KindOf(err) != pinset.KindForbidden {
					w.t.Errorf("a guest invites: %v", err)
				}

				demotion := role(writer, "keeper")
				admin.refuses(demotion, pinset.KindConflict)
				demotion.Guests = rights.DropGuests
				admin.does(demotion)
				w.awaitMembers(w.computers[:2])
				guest.awaitFinding("not-a-member")
				time.Sleep(5 * time.Minute)

				bringBack(admin, guest)
				w.awaitRole(w.computers, guest, "writer")
				w.awaitMembers(w.computers)
				guest.mustAdd()
				w.awaitPins(w.computers)
			})
		})
	}
}
