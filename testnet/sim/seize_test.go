package sim_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// stage is a group that somebody tries to take over with the unchanged program. A computer that
// is cut off knows as little as an old copy of its directory.
type stage struct {
	*world
	founder, friend, keeper, mallory *computer

	photos *file
	bad    []*computer
}

// turn makes computers hostile, and cuts them off.
func (s *stage) turn(bad ...*computer) {
	s.bad = bad
	s.divide(bad...)
}

// honest returns the computers that run and are not hostile.
func (s *stage) honest() []*computer {
	return slices.DeleteFunc(slices.Clone(s.computers), func(c *computer) bool { return c.api == nil || slices.Contains(s.bad, c) })
}

// puppets lets a hostile member invite keys of its own.
func (s *stage) puppets(of *computer, n int) []*computer {
	for range n {
		s.bad = append(s.bad, s.joinWith(of, rights.DefaultInvite(), mb))
	}
	return s.bad[len(s.bad)-n:]
}

// seize tries every way to the top, and does harm before and after each.
func (s *stage) seize(boss *computer) {
	_, _ = boss.tries(role(boss, "admin"))
	s.harm(boss)
	_, _ = boss.tries(rights.Change{Action: rights.ClaimSteward, Alone: true, Guests: rights.KeepGuests})
	time.Sleep(15 * time.Second)
	for _, helper := range s.bad {
		_, _ = helper.tries(acceptance(boss))
	}
	s.harm(boss)
}

func (s *stage) harm(boss *computer) {
	_, _ = boss.tries(policy("replication", "1"))
	for _, victim := range []*computer{s.founder, s.friend} {
		if !slices.Contains(s.bad, victim) {
			_, _ = boss.tries(rights.Change{Action: rights.Evict, Member: victim.id, Guests: rights.KeepGuests})
		}
	}
}

// unpin removes the photos.
func (s *stage) unpin(at *computer) {
	_, err := at.api.Unpin(s.t.Context(), pinset.Removal{CID: s.photos.cid})
	s.must(err)
}

// demoteAdmin makes Mallory an admin, and then an observer behind her back.
func (s *stage) demoteAdmin() {
	s.founder.does(role(s.mallory, "admin"))
	s.turn(s.mallory)
	s.founder.does(role(s.mallory, "observer"))
}

// secondHandover uses the key of a former steward to hand over to a puppet.
func (s *stage) secondHandover() {
	rival := s.puppets(s.founder, 1)[0]
	s.harm(s.founder)
	s.founder.does(handover(rival))
	s.harm(rival)
}

// Each attack ends during a network split. crdtstate has the attacks with snapshots.
var attacks = []struct {
	name  string
	first bool // whether it runs in the first tier
	run   func(s *stage)
}{
	{name: "a writer", run: func(s *stage) {
		s.turn(s.mallory)
		s.seize(s.mallory)
	}},
	{name: "a writer with puppets", run: func(s *stage) {
		s.turn(s.mallory)
		s.puppets(s.mallory, 2)
		s.seize(s.mallory)
	}},
	{name: "most writers", run: func(s *stage) {
		s.turn(s.mallory, s.friend)
		s.seize(s.mallory)
	}},
	{name: "a former writer", run: func(s *stage) {
		s.turn(s.mallory)
		s.founder.does(role(s.mallory, "observer"))
		s.unpin(s.mallory)
		s.seize(s.mallory)
	}},
	{name: "a former admin", first: true, run: func(s *stage) {
		s.demoteAdmin()
		s.unpin(s.mallory)
		s.seize(s.mallory)
	}},
	{name: "a former admin whose puppets vote on absence", run: func(s *stage) {
		s.demoteAdmin()
		s.puppets(s.mallory, 4)
		s.mallory.does(policy("absent", "1m"))
		s.awaitRole(s.bad[:1], s.keeper, "")
	}},
	{name: "a former admin whose guest meets an admin that has slept", run: func(s *stage) {
		s.founder.does(role(s.friend, "admin"))
		s.founder.does(role(s.mallory, "admin"))
		s.turn(s.mallory, s.friend)
		s.founder.does(role(s.mallory, "observer"))
		invite := s.mallory.invite(rights.DefaultInvite())
		time.Sleep(2 * time.Second)
		s.mallory.shutDown() // otherwise, her peer confirms the guest
		s.bad = []*computer{s.joinBy(invite, true, mb)}
		s.awaitRole([]*computer{s.friend}, s.bad[0], "writer guest")
		time.Sleep(time.Minute)
	}},
	{name: "an evicted writer", run: func(s *stage) {
		s.turn(s.mallory)
		s.founder.does(eviction(s.mallory))
		s.unpin(s.mallory)
		s.seize(s.puppets(s.mallory, 2)[0])
	}},
	{name: "an evicted writer that meets a member who has slept", run: func(s *stage) {
		s.turn(s.mallory, s.keeper)
		s.bad = s.bad[:1]
		s.founder.does(eviction(s.mallory))
		s.unpin(s.mallory)
		s.seize(s.puppets(s.mallory, 2)[0])
	}},
	{name: "the stolen key of the founder", run: func(s *stage) {
		s.founder.does(role(s.friend, "admin"))
		s.turn(s.founder, s.mallory) // Mallory obeys the thief, and passes on what she gets
		s.friend.does(takeover())
		s.keeper.accepts(s.friend)
		s.unpin(s.founder)
		s.secondHandover()
	}},
	{name: "the old disk of a founder who has handed over", run: func(s *stage) {
		old := s.founder.snapshot()
		s.founder.does(handover(s.friend))
		s.founder.leaves()
		s.founder.restore(old, true)
		s.turn(s.founder)
		s.founder.start()
		s.secondHandover()
	}},
	{name: "an heir who was evicted before she took over", run: func(s *stage) {
		s.divide(s.founder) // she still counts as online, and gets the handover only from the old directory
		_, err := s.founder.api.Call(shortly(s.t), rights.ChangeRights, api.BodyOf(handover(s.mallory)))
		s.note("the handover waits: %v", err)
		old := s.founder.snapshot()
		s.founder.does(eviction(s.mallory))
		twin := s.newComputer(s.founder.member)
		twin.twin = true
		twin.as = s.founder.node
		twin.restore(old, true)
		s.turn(s.mallory, twin)
		twin.start()
		s.awaitAdmins(s.bad[:1], s.mallory, s.founder)
		twin.shutDown()
		s.harm(s.mallory)
	}},
	{name: "evicted members who had accepted a steward", run: func(s *stage) {
		voter := s.join(50 * mb)
		s.founder.discard()
		s.friend.does(takeover())
		for _, c := range []*computer{s.keeper, s.mallory, voter} {
			c.accepts(s.friend)
		}
		s.turn(s.mallory, voter, s.keeper)
		s.bad = s.bad[:2]
		s.friend.does(eviction(s.mallory))
		s.friend.does(eviction(voter))
		s.seize(voter)
	}},
}

// shortly returns a context that ends after a second.
func shortly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	t.Cleanup(cancel)
	return ctx
}

// A former admin can sign with an old copy of its directory. If that counted, it could erase all files.
func TestNobodyCanSeizeTheCluster(t *testing.T) {
	for _, attack := range attacks {
		t.Run(attack.name, func(t *testing.T) {
			if !attack.first {
				tiertest.Second(t, "each attack takes seconds")
			}
			t.Parallel()
			group(t, 2, func(w *world) {
				s := &stage{world: w, founder: w.computers[0], friend: w.computers[1]}
				s.keeper = w.joinWith(s.founder, rights.InviteOptions{Uses: 1, Role: "keeper"}, 50*mb)
				s.mallory = w.join(50 * mb)
				s.photos = s.founder.add(20_000, 4, 4)
				w.awaitCopies([]*computer{s.friend, s.keeper})
				attack.run(s)

				want := s.honest()[0].rights()
				w.divide()
				time.Sleep(3 * time.Minute) // longer than the time between two dials
				for _, c := range s.honest() {
					s.must(s.compare(c, want))
				}

				w.awaitPins(s.honest())
				w.awaitCopies(s.honest())
			})
		})
	}
}

// compare returns an error if the attack has changed rights at a peer. Only guests may be new.
func (s *stage) compare(c *computer, want seenRights) error {
	got := c.rights()
	maps.DeleteFunc(got.roles, func(name, role string) bool {
		return want.roles[name] == "" && role == "writer guest" && want.roles[s.mallory.name] == "writer"
	})
	if got.steward != want.steward || !maps.Equal(got.roles, want.roles) || !slices.Equal(got.policy, want.policy) {
		return fmt.Errorf("%s has %+v, want %+v", c, got, want)
	}
	return nil
}
