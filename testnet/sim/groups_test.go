package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

// group runs a scenario with n members. Unlike simulate, it does not start dead members again.
func group(t *testing.T, n int, scenario func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		defer w.end()
		for range n {
			w.join(50 * mb)
		}
		time.Sleep(5 * time.Second)
		scenario(w)
	})
}

// await waits until check returns nil.
func (w *world) await(check func() error) {
	w.t.Helper()
	err := check()
	for end := time.Now().Add(10 * time.Minute); err != nil && time.Now().Before(end); err = check() {
		time.Sleep(5 * time.Second)
	}
	w.must(err)
}

// seenRights is what a peer says about the rights in its cluster. It names members as the story does.
type seenRights struct {
	steward string
	roles   map[string]string // such as "writer" or "writer guest"
	policy  []pinset.Rule
}

func (c *computer) rights() seenRights {
	c.w.t.Helper()
	ctx := c.w.t.Context()
	steward, err := c.api.Get(ctx, rights.GetSteward)
	c.w.must(err)
	r := seenRights{steward: steward.Name, roles: map[string]string{}}
	r.policy, err = c.api.Get(ctx, rights.GetPolicy)
	c.w.must(err)
	for m, err := range c.api.KnownPeers(ctx) {
		c.w.must(err)
		switch {
		case m.State == "left":
		case m.Guest:
			r.roles[m.Name] = m.Role + " guest"
		default:
			r.roles[m.Name] = m.Role
		}
	}
	return r
}

// awaitAdmins waits until the computers have exactly this steward and these further admins.
func (w *world) awaitAdmins(at []*computer, steward *computer, others ...*computer) {
	w.t.Helper()
	var want []string
	for _, admin := range others {
		want = append(want, admin.name)
	}

	w.await(func() error {
		for _, c := range at {
			s, err := c.api.Get(w.t.Context(), rights.GetSteward)
			if err != nil || s.ID != steward.id || !slices.Equal(s.Admins, want) {
				return fmt.Errorf("%s has the steward %s and the admins %v, want %s and %v: %v", c, s.Name, s.Admins, steward, want, err)
			}
		}
		return nil
	})
}

// awaitRole waits until the computers give a member a role. "" means that it is no member.
func (w *world) awaitRole(at []*computer, of *computer, want string) {
	w.t.Helper()
	w.await(func() error {
		for _, c := range at {
			if got := c.rights().roles[of.name]; got != want {
				return fmt.Errorf("at %s, %s is %q, want %q", c, of, got, want)
			}
		}
		return nil
	})
}

// tries asks the peer for a change of rights.
func (c *computer) tries(change rights.Change) (rights.Outcome, error) {
	out, err := c.api.Call(c.w.t.Context(), rights.ChangeRights, api.BodyOf(change))
	c.w.note("%s: %s %s: %q, %v", c, change.Action, change.Role, out.Changes, err)
	return out, err
}

// does makes a change of rights, and lets the news spread.
func (c *computer) does(change rights.Change) rights.Outcome {
	c.w.t.Helper()
	out, err := c.tries(change)
	c.w.must(err)
	time.Sleep(2 * time.Second)
	return out
}

func role(of *computer, name string) rights.Change {
	return rights.Change{Action: rights.GiveRole, Member: of.id, Role: name}
}

func eviction(of *computer) rights.Change {
	return rights.Change{Action: rights.Evict, Member: of.id}
}

func policy(key, value string) rights.Change {
	return rights.Change{Action: rights.ChangePolicy, Policy: map[string]string{key: value}}
}

func handover(to *computer) rights.Change {
	return rights.Change{Action: rights.GiveSteward, Member: to.id}
}

// takeover is a claim that evicts the old steward.
func takeover() rights.Change { return rights.Change{Action: rights.ClaimSteward, Alone: true} }

func acceptance(of *computer) rights.Change {
	return rights.Change{Action: rights.AcceptSteward, Member: of.id}
}

// accepts accepts a claim as soon as the peer has heard of it.
func (c *computer) accepts(claimer *computer) {
	c.w.t.Helper()
	c.w.await(func() error {
		_, err := c.tries(acceptance(claimer))
		return err
	})
}

// awaitPins waits until the computers have the pins of all files.
func (w *world) awaitPins(at []*computer) {
	w.t.Helper()
	w.await(func() error {
		for _, c := range at {
			for _, f := range w.added {
				if _, _, err := c.api.PinOf(w.t.Context(), f.cid, ""); err != nil {
					return fmt.Errorf("%s lacks the pin of %s: %w", c, f.name, err)
				}
			}
		}
		return nil
	})
}

// leaves hands over the data, and leaves the cluster.
func (c *computer) leaves() {
	ctx := c.w.t.Context()
	c.w.must(c.api.Do(ctx, rights.Drain, rights.ByID{ID: c.id}))
	c.w.await(func() error {
		preview, err := c.api.PreviewLeave(ctx)
		if err == nil && preview.Refusal != "" {
			err = fmt.Errorf("%s cannot leave: %+v", c, preview)
		}
		return err
	})

	_, err := c.api.Call(ctx, api.LeaveCluster, api.LeaveQuery{})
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
			if a, err := c.api.Get(w.t.Context(), members.GetAgreement); err != nil || a.Members != len(at) || a.Agree != len(at) {
				return fmt.Errorf("%s: agreement = %+v, %v; want %d members that all agree", c, a, err, len(at))
			}
		}
		return nil
	})
}
