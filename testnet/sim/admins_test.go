package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// absentAfter is the policy's time `absent` in these tests.
const absentAfter = time.Minute

// group runs a scenario with n members. Unlike simulate, it does not start dead members again.
func group(t *testing.T, n int, scenario func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		defer w.end()
		for range n {
			w.join(50 * mb)
		}
		_, err := client.Call(t.Context(), w.computers[0].api, members.SetPolicy, api.BodyOf(map[string]string{"absent": absentAfter.String()}))
		w.must(err)
		time.Sleep(5 * time.Second)
		scenario(w)
	})
}

// await waits until check returns nil.
func (w *world) await(check func() error) {
	w.t.Helper()
	for end := time.Now().Add(10 * time.Minute); check() != nil && time.Now().Before(end); {
		time.Sleep(5 * time.Second)
	}
	w.must(check())
}

// awaitAdmins waits until the given members have exactly these admins.
func (w *world) awaitAdmins(at []*computer, want ...*computer) {
	w.t.Helper()
	w.await(func() error {
		for _, c := range at {
			e, err := client.Get(w.t.Context(), c.api, members.GetElection)
			if err != nil || len(e.Admins) != len(want) || slices.ContainsFunc(want, func(a *computer) bool { return !slices.Contains(e.Admins, a.id) }) {
				return fmt.Errorf("%s has the admins %v, want %v: %v", c, e.Admins, want, err)
			}
		}
		return nil
	})
}

// votes votes as soon as the peer allows it.
func (c *computer) votes(candidate *computer) {
	c.w.t.Helper()
	c.w.await(func() error {
		if e, _ := client.Get(c.w.t.Context(), c.api, members.GetElection); !e.Open {
			return fmt.Errorf("%s cannot vote", c)
		}
		return nil
	})
	_, err := client.Call(c.w.t.Context(), c.api, members.Vote, members.ByID{ID: candidate.id})
	c.w.must(err)
	c.w.note("%s votes for %s", c, candidate)
}

func (c *computer) appoints(other *computer) {
	c.w.t.Helper()
	c.w.must(client.Do(c.w.t.Context(), c.api, members.SetRole, members.RoleChange{ID: other.id, Role: "admin"}))
}

// Neither side has a majority. The votes for B add up when the sides meet.
func TestVotesOfBothSidesAddUp(t *testing.T) {
	group(t, 5, func(w *world) {
		a, b, c, d, e := w.computers[0], w.computers[1], w.computers[2], w.computers[3], w.computers[4]
		a.shutDown()
		w.divide(d, e)
		b.votes(b)
		c.votes(b)
		d.votes(b)
		e.votes(e)
		time.Sleep(20 * time.Second)
		w.awaitAdmins(w.computers[1:], a)
		w.divide()
		w.awaitAdmins(w.computers[1:], b) // the others have removed A
		a.start()
		w.awaitAdmins(w.computers, a, b)
	})
}

// The admin lives on the smaller side, where it appoints another admin and evicts a voter.
func TestBothSidesAppointAdmins(t *testing.T) {
	group(t, 5, func(w *world) {
		a, b, c, d, e := w.computers[0], w.computers[1], w.computers[2], w.computers[3], w.computers[4]
		w.divide(a, e)
		a.appoints(e)
		w.must(a.api.RemovePeer(w.t.Context(), d.id))
		for _, voter := range []*computer{b, c, d} {
			voter.votes(b)
		}
		w.awaitAdmins([]*computer{b, c, d}, b)
		w.divide()
		w.awaitAdmins([]*computer{a, b, c, e}, a, b, e)
	})
}

// Three times, each of three members is replaced. The admin dies in the first and third round.
func TestGroupOutlivesItsMembers(t *testing.T) {
	group(t, 3, func(w *world) {
		alive, admin := slices.Clone(w.computers), w.computers[0]
		for step := range 9 {
			if alive[step%3].add(20_000, 2, 3) == nil {
				w.t.Fatal("a file was refused")
			}
			w.join(50 * mb)
			old, newcomer := alive[0], w.computers[len(w.computers)-1]
			w.awaitCopies(alive)
			alive = append(alive[1:], newcomer)
			switch dies := step%2 == 0; {
			case dies:
				old.discard()
				if old == admin {
					admin = newcomer
					alive[0].votes(admin)
					alive[1].votes(admin)
				}
			default:
				if old == admin {
					admin = newcomer
					old.appoints(admin)
				}
				old.leaves()
			}
			w.awaitAdmins(alive, admin)
			w.awaitMembers(alive)
		}
		w.awaitCopies(alive)
		for _, c := range alive {
			for _, f := range w.added {
				if _, _, err := c.api.PinOf(w.t.Context(), f.cid, ""); err != nil {
					w.t.Errorf("%s lacks the pin of %s: %v", c, f.name, err)
				}
			}
		}
		admin.appoints(alive[0])
	})
}

// leaves hands over the data, and leaves the cluster.
func (c *computer) leaves() {
	ctx := c.w.t.Context()
	c.w.must(client.Do(ctx, c.api, members.Drain, members.ByID{ID: c.id}))
	c.w.await(func() error {
		preview, err := c.api.PreviewLeave(ctx)
		if err == nil && preview.Needed != (pinset.Amount{}) {
			err = fmt.Errorf("%s cannot leave: %+v", c, preview)
		}
		return err
	})
	_, err := c.api.Leave(ctx)
	c.w.must(err)
	time.Sleep(5 * time.Second)
	c.discard()
}

// awaitCopies waits until two of the computers have each file.
func (w *world) awaitCopies(at []*computer) {
	w.t.Helper()
	w.await(func() error {
		for _, f := range w.added {
			if holders := slices.DeleteFunc(slices.Clone(at), func(c *computer) bool { return !c.node.Holds(f.cid) }); len(holders) < 2 {
				return fmt.Errorf("only %v have %s", holders, f.name)
			}
		}
		return nil
	})
}

// awaitMembers waits until the computers agree, and have no other members.
func (w *world) awaitMembers(at []*computer) {
	w.t.Helper()
	w.await(func() error {
		for _, c := range at {
			if a, err := client.Get(w.t.Context(), c.api, members.GetAgreement); err != nil || a.Members != len(at) || a.Agree != len(at) {
				return fmt.Errorf("%s: %+v, %v", c, a, err)
			}
		}
		return nil
	})
}
