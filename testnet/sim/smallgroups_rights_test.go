package sim_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// circle is a group of two to four writers. The founder is the steward, and has added a file.
type circle struct {
	*world
	founder, mallory *computer

	friends []*computer // the members besides these two
	others  []*computer // Mallory and the friends
}

// inCircles runs a scenario in a group of each size.
func inCircles(t *testing.T, sizes []int, scenario func(c *circle)) {
	for _, size := range sizes {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			t.Parallel()
			group(t, size, func(w *world) {
				all := slices.Clone(w.computers)
				all[0].mustAdd()
				w.awaitCopies(all)
				w.awaitMembers(all)
				scenario(&circle{world: w, founder: all[0], mallory: all[1], friends: all[2:], others: all[1:]})
			})
		})
	}
}

// circleSizes returns two, three and four, but only the given size in the first tier.
func circleSizes(t testing.TB, first int) []int {
	return tiertest.Pick(t, []int{first}, []int{2, 3, 4})
}

// warning returns the title of the peer's first finding with a code, or "".
func (c *computer) warning(code string) string {
	c.w.t.Helper()
	_, found, err := c.api.Health(c.w.t.Context())
	c.w.must(err)
	if i := slices.IndexFunc(found, func(f health.Finding) bool { return f.Code == code }); i >= 0 {
		return found[i].Title
	}
	return ""
}

// awaitWarning waits until warning returns the given title.
func (c *computer) awaitWarning(code, want string) {
	c.w.t.Helper()
	c.w.await(func() error {
		if got := c.warning(code); got != want {
			return fmt.Errorf("%s reports %s as %q, want %q", c, code, got, want)
		}
		return nil
	})
}

func listOfNames(all []*computer) string {
	var names []string
	for _, c := range all {
		names = append(names, c.name)
	}
	return strings.Join(names, ", ")
}

// The steward is away. All other members but one accept Mallory's claim.
func TestNobodyFollowsAClaimUnasked(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for name, prepare := range map[string]func(c *circle){
		"a writer":             func(c *circle) {},
		"the only other admin": func(c *circle) { c.founder.does(role(c.mallory, "admin")) },
		"an admin whose demotion nobody has heard of": func(c *circle) {
			c.founder.does(role(c.mallory, "admin"))
			for _, other := range c.others {
				other.shutDown()
			}
			c.founder.does(role(c.mallory, "observer"))
			c.founder.shutDown()
			for _, other := range c.others {
				other.start()
			}
			c.awaitRole(c.others, c.mallory, "admin")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCircles(t, circleSizes(t, 3), func(c *circle) {
				prepare(c)
				c.founder.shutDown()
				c.mallory.does(rights.Change{Action: rights.ClaimSteward, Alone: true, Role: "writer"})
				honest := []*computer{c.founder}
				if len(c.friends) > 0 {
					honest = append(honest, c.friends[0])
					for _, helper := range c.friends[1:] {
						helper.accepts(c.mallory)
					}
				}

				time.Sleep(5 * time.Minute) // TestUnattendedPeerNeverFollowsAClaim in package daemon waits for a year
				c.founder.start()
				for _, at := range honest {
					at.awaitFinding("steward-claim")
					if got := at.rights().steward; got != c.founder.name {
						c.t.Errorf("%s obeys %s", at, got)
					}
				}
				c.awaitPins(honest)
			})
		})
	}
}

// An observer claims the role, evicts everybody, and then meets each of them alone.
func TestRefusalByAnObserverBlocksNothing(t *testing.T) {
	inCircles(t, circleSizes(t, 3), func(c *circle) {
		c.founder.does(role(c.mallory, "observer"))
		honest := append([]*computer{c.founder}, c.friends...)
		for _, victim := range honest {
			victim.shutDown()
		}
		c.mallory.does(takeover())
		for _, victim := range c.friends {
			c.mallory.does(eviction(victim))
		}

		for _, victim := range honest {
			victim.start()
			victim.awaitWarning("refused-by-member", "B refuses this computer and says that it was evicted. No admin has confirmed that")
			if title := victim.warning("not-a-member"); title != "" {
				c.t.Errorf("%s believes it: %s", victim, title)
			}
			victim.mustAdd()
			victim.shutDown()
		}
	})
}

// Mallory is evicted while she is off. The friends only warn her, and the steward convinces her.
func TestEvictedMemberBelievesTheSteward(t *testing.T) {
	inCircles(t, circleSizes(t, 2), func(c *circle) {
		c.mallory.shutDown()
		c.founder.does(eviction(c.mallory))
		c.founder.shutDown()
		c.mallory.start()
		if len(c.friends) > 0 {
			c.mallory.awaitFinding("refused-by-member")
			c.mallory.awaitWarning("not-a-member", "")
		}

		c.founder.start()
		c.mallory.awaitFinding("not-a-member")
		c.mallory.awaitWarning("refused-by-member", "")
	})
}

// The claim has evicted the old steward, which therefore never gets the new charter.
func TestOldStewardBelievesTheOneThatItAccepts(t *testing.T) {
	inCircles(t, circleSizes(t, 2), func(c *circle) {
		c.founder.shutDown()
		c.mallory.does(takeover())
		c.founder.start()
		alarm := healthtest.Await(c.t, "refused-by-member", c.founder.problems)
		c.founder.accepts(c.mallory)
		c.founder.awaitFinding("not-a-member")
		alarm.AwaitEnd(c.founder.problems)
	})
}

// The last friend is removed for absence if the others are enough. Mallory then brings in guests,
// and cuts the steward off.
func TestWriterAndGuestsCannotRemoveTheSteward(t *testing.T) {
	inCircles(t, circleSizes(t, 2), func(c *circle) {
		c.founder.does(policy("absent", "1m"))
		if len(c.friends) > 0 {
			last := c.friends[len(c.friends)-1]
			last.shutDown()
			c.awaitRole([]*computer{c.founder, c.mallory}, last, "")
		}

		side := []*computer{c.mallory}
		for range 2 {
			side = append(side, c.joinWith(c.mallory, rights.DefaultInvite(), mb))
		}
		c.divide(side...)
		c.mallory.awaitFinding("member-absent")
		time.Sleep(3 * time.Minute)
		if got := c.mallory.rights().roles[c.founder.name]; got != "admin" {
			c.t.Errorf("the steward is %q", got)
		}
	})
}

// The steward dies, and Mallory claims the role while the friends are off. They keep their data
// while they wait, and catch up once they accept.
func TestNewStewardSeesWhoMustAccept(t *testing.T) {
	inCircles(t, circleSizes(t, 3), func(c *circle) {
		everywhere := c.founder.add(20_000, len(c.computers), len(c.computers))
		c.awaitPins(c.others)
		for _, friend := range c.friends {
			c.await(func() error { return friend.hasCopyOf(everywhere) })
			friend.shutDown()
		}
		c.founder.shutDown()

		notes := strings.Join(c.mallory.does(takeover()).Notes, "\n")
		isNamed := strings.Contains(notes, "these computers: "+listOfNames(c.friends))
		if isNamed != (len(c.friends) > 0) {
			c.t.Errorf("the claim says %q", notes)
		}
		c.mallory.mustAdd()

		for i, friend := range c.friends {
			c.mallory.awaitWarning("steward-not-accepted", "these members have not accepted B as the steward: "+listOfNames(c.friends[i:]))
			friend.start()
			friend.awaitFinding("steward-claim")
			time.Sleep(time.Minute) // longer than tracker.grace
			c.must(friend.hasCopyOf(everywhere))
			friend.accepts(c.mallory)
		}

		c.mallory.awaitWarning("steward-not-accepted", "")
		c.awaitMembers(c.others)
		c.awaitPins(c.others)
	})
}

// Bob claims the role, and goes offline. Mallory claims it too, and then announces that Bob has followed her.
// Whoever accepts Bob must not obey her, or she could remove all pins.
func TestFalseStewardCannotHideBeforeTheTrueOne(t *testing.T) {
	inCircles(t, []int{4}, func(c *circle) {
		bob, carol := c.friends[0], c.friends[1]
		c.founder.shutDown()
		carol.shutDown()
		bob.does(takeover())
		bob.shutDown()

		c.mallory.does(takeover())
		c.mallory.shutDown()
		falseSuccession := identity.Succession{c.founder.id, c.mallory.id, bob.id}
		c.must(os.WriteFile(c.mallory.clusterDir().Path("stewards"), falseSuccession.Marshal(), 0o600))
		c.mallory.start()

		carol.start()
		carol.awaitWarning("steward-unconfirmed", "according to B, the steward is C, after B, but C has not confirmed that")
		if _, err := carol.tries(acceptance(bob)); pinset.KindOf(err) != pinset.KindConflict {
			c.t.Fatalf("accept the false line: %v", err)
		}

		alarm := healthtest.Await(c.t, "steward-unconfirmed", carol.problems)
		bob.start()
		carol.accepts(bob)
		c.awaitAdmins([]*computer{carol}, bob)
		c.awaitPins([]*computer{carol})

		c.mallory.joinsAgain(bob.invite(rights.DefaultInvite()))
		alarm.AwaitEnd(carol.problems)
	})
}

// Bob claims the role, and goes offline. A member that has accepted him shows his signature.
func TestClaimIsConfirmedThroughAFollower(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	inCircles(t, []int{4}, func(c *circle) {
		bob, carol := c.friends[0], c.friends[1]
		c.founder.shutDown()
		carol.shutDown()
		bob.does(takeover())
		c.mallory.accepts(bob)
		c.awaitAdmins([]*computer{c.mallory}, bob)
		bob.shutDown()

		carol.start()
		carol.accepts(bob)
		c.awaitAdmins([]*computer{carol}, bob)
	})
}

func (c *computer) hasCopyOf(f *file) error {
	if !c.node.Holds(f.cid) {
		return fmt.Errorf("%s lacks %s", c, f.name)
	}
	return nil
}

// The steward dies. Somebody restores its key on a new computer, and hands over to Mallory.
func TestSavedKeyHandsOverWithoutQuestions(t *testing.T) {
	inCircles(t, circleSizes(t, 2), func(c *circle) {
		c.founder.shutDown()
		restored := c.newComputer(c.founder.member)
		restored.twin = true
		c.must(os.MkdirAll(restored.dir, 0o700))
		from, to := datadir.Dir(c.founder.dir), datadir.Dir(restored.dir)
		cfg, err := from.LoadConfig(nil)
		c.must(err)
		c.must(to.SaveConfig(cfg))
		err = restoreKeyOf(from, to)
		c.must(err)
		_, err = daemon.Join(c.t.Context(), restored.options(newPipeListener()), c.mallory.invite(rights.DefaultInvite()))
		c.must(err)
		restored.start()

		c.await(func() error {
			_, err := restored.tries(handover(c.mallory))
			return err
		})
		c.awaitAdmins(c.others, c.mallory, c.founder)
		c.mallory.awaitWarning("steward-not-accepted", "")
	})
}

// Mallory sleeps while the steward dies, and a friend claims the role and hands over to a newcomer.
// That takes at least three members.
func TestSleeperIsAskedAboutAName(t *testing.T) {
	inCircles(t, tiertest.Pick(t, []int{3}, []int{3, 4}), func(c *circle) {
		c.mallory.shutDown()
		c.founder.shutDown()
		claimer := c.friends[0]
		claimer.does(takeover())
		for _, friend := range c.friends[1:] {
			friend.accepts(claimer)
		}
		newcomer := c.joinWith(claimer, rights.DefaultInvite(), 50*mb)
		claimer.does(handover(newcomer))
		awake := append([]*computer{newcomer}, c.friends...)
		c.awaitAdmins(awake, newcomer, claimer)
		newcomer.mustAdd()

		c.mallory.start()
		c.mallory.awaitWarning("steward-claim", newcomer.name+" wants to replace A as the steward, who appoints the admins")
		question := acceptance(newcomer)
		question.DryRun = true
		plan := c.mallory.does(question)
		if !strings.Contains(strings.Join(plan.Notes, "\n"), newcomer.id.String()) {
			c.t.Errorf("the question does not show the peer ID: %q", plan.Notes)
		}
		if !slices.Contains(plan.Changes, claimer.name+" counts as a steward before "+newcomer.name) {
			c.t.Errorf("the question does not name the steward in between: %q", plan.Changes)
		}

		c.mallory.accepts(newcomer)
		c.awaitMembers(append(awake, c.mallory))
		c.awaitPins([]*computer{c.mallory})
		if s, err := c.mallory.api.Get(c.t.Context(), rights.GetSteward); err != nil || s.ID != newcomer.id {
			c.t.Errorf("the sleeper obeys %s: %v", s.Name, err)
		}
	})
}

func restoreKeyOf(from, to datadir.Dir) error {
	s, err := from.Sheet()
	if err != nil {
		return err
	}
	return to.RestoreKey(s)
}
