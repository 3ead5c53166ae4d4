package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// awaitFinding waits until the peer's health has a finding.
func (c *computer) awaitFinding(code string) {
	c.w.t.Helper()
	c.w.await(func() error {
		_, found, err := c.api.Health(c.w.t.Context())
		if !slices.ContainsFunc(found, func(f health.Finding) bool { return f.Code == code }) {
			return fmt.Errorf("%s does not report %s: %+v, %v", c, code, found, err)
		}
		return nil
	})
}

func (c *computer) problems() []health.Finding {
	c.w.t.Helper()
	_, found, err := c.api.Health(c.w.t.Context())
	c.w.must(err)
	return found
}

// refuses fails the test unless the peer refuses a change with an error of the given kind.
func (c *computer) refuses(change rights.Change, want pinset.Kind) {
	c.w.t.Helper()
	if _, err := c.tries(change); err == nil || pinset.KindOf(err) != want {
		c.w.t.Fatalf("%s at %s: %v, want %v", change.Action, c, err, want)
	}
}

// mustAdd adds a file with two copies.
func (c *computer) mustAdd() *file {
	c.w.t.Helper()
	f := c.add(20_000, 2, 2)
	if f == nil {
		c.w.t.Fatalf("%s has refused a file", c)
	}
	return f
}

// joinsAgain gives a running peer a new invite, and restarts it.
func (c *computer) joinsAgain(invite string) {
	c.w.t.Helper()
	_, err := c.api.Call(c.w.t.Context(), api.JoinCluster, api.BodyOf(api.Join{Invite: invite, Again: true}))
	c.w.must(err)
	c.shutDown()
	c.start()
}

// A member that has slept through two handovers follows both.
func TestAllPeersFollowAHandover(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	t.Parallel()
	group(t, 4, func(w *world) {
		a := w.computers[0]
		b := w.computers[1]
		c := w.computers[2]
		sleeper := w.computers[3]
		sleeper.shutDown()
		b.refuses(handover(c), pinset.KindForbidden)
		a.does(handover(b))
		a.refuses(role(c, "admin"), pinset.KindForbidden)
		a.refuses(eviction(b), pinset.KindForbidden)
		b.does(handover(c))
		sleeper.start()
		w.awaitAdmins(w.computers, c, a, b)
		w.join(50 * mb)
		w.awaitAdmins(w.computers, c, a, b)
		w.awaitMembers(w.computers)
	})
}

// Until C accepts, it hears of no new pins. So B's copies that belong on C go to another member.
func TestClaimCountsWhereItIsAccepted(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	t.Parallel()
	group(t, 4, func(w *world) {
		a, b, c, d := w.computers[0], w.computers[1], w.computers[2], w.computers[3]
		a.discard()
		b.does(takeover())
		d.accepts(b)
		w.awaitAdmins([]*computer{b, d}, b)
		claim := healthtest.Await(w.t, "steward-claim", c.problems)
		w.awaitAdmins([]*computer{c}, a)

		for range 3 {
			b.add(20_000, 2, 2, c.member)
		}
		time.Sleep(10 * time.Minute) // tracker.outage
		w.awaitCopies([]*computer{b, d})
		unaccepted := healthtest.Await(w.t, "steward-not-accepted", b.problems)

		c.accepts(b)
		unaccepted.AwaitEnd(b.problems)
		claim.AwaitEnd(c.problems)
		w.awaitAdmins(w.computers[1:], b)
		w.awaitMembers(w.computers[1:])
		w.awaitPins(w.computers[1:])
	})
}

func TestAcceptedStewardIsAwaitedUntilItIsOnline(t *testing.T) {
	tiertest.Second(t, "several peers run for a long virtual time")
	t.Parallel()
	group(t, 3, func(w *world) {
		a, b, c := w.computers[0], w.computers[1], w.computers[2]
		a.discard()
		b.does(takeover())
		c.awaitFinding("steward-claim")
		b.shutDown()
		c.accepts(b)
		alarm := healthtest.Await(w.t, "steward-awaited", c.problems)

		b.start()
		w.awaitAdmins([]*computer{c}, b)
		alarm.AwaitEnd(c.problems)
	})
}

func TestNewcomerOfAnAdminIsConfirmedAtOnce(t *testing.T) {
	t.Parallel()
	group(t, 1, func(w *world) {
		newcomer := w.join(50 * mb) // waits for a second
		for _, c := range w.computers {
			if got := c.rights().roles[newcomer.name]; got != "writer" {
				w.t.Errorf("at %s, the newcomer is %q", c, got)
			}
		}
	})
}

// B's peer confirms its newcomer by itself, while A demotes her on the other side of a split.
func TestConfirmationDoesNotUndoADemotion(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	t.Parallel()
	group(t, 2, func(w *world) {
		a, b := w.computers[0], w.computers[1]
		a.does(role(b, "admin"))
		invite := b.invite(rights.DefaultInvite())
		time.Sleep(2 * time.Second)
		b.shutDown()
		dora := w.joinBy(invite, false, 50*mb)
		w.divide(a)
		a.does(role(dora, "observer"))
		for range 3 { // B's blocks are higher
			dora.mustAdd()
		}

		b.start()
		w.awaitRole([]*computer{b}, dora, "writer")
		w.divide()
		w.awaitRole(w.computers, dora, "observer")
	})
}
