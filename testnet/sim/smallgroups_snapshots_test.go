package sim_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// snapshotGroup is a small group whose members all have the photos. Only some cases make m hostile.
type snapshotGroup struct {
	*world
	steward, m *computer
	friends    []*computer // none in a group of two
	photos     *file
}

var snapshotCases = []struct {
	name  string
	first bool // whether it runs in the first tier, with two members
	least int  // number of members that it needs
	run   func(g *snapshotGroup)
}{
	{name: "the old directory of a demoted admin", run: (*snapshotGroup).oldCopy},
	{name: "a demoted admin leaves out its demotion", run: (*snapshotGroup).omitDemotion},
	{name: "the same while the steward is absent", least: 3, run: (*snapshotGroup).omitWhileAway},
	{name: "an admin leaves out the pins", first: true, run: (*snapshotGroup).rogueAdmin},
	{name: "the steward's thief leaves out rights", first: true, run: (*snapshotGroup).thiefOmitsRights},
	{name: "the steward's thief leaves out the pins", first: true, run: (*snapshotGroup).thiefOmitsPins},
	{name: "the steward's thief voids an admin's entry", run: (*snapshotGroup).voided},
	{name: "a former steward plants a charter", run: (*snapshotGroup).planted},
	{name: "the steward is rarely online", run: (*snapshotGroup).seldom},
	{name: "newcomers with old invites", run: (*snapshotGroup).lateNewcomers},
	{name: "a member loses its state", run: (*snapshotGroup).amnesia},
	{name: "a member returns after a year", run: (*snapshotGroup).year},
	{name: "a split pin vanishes before its parts", least: 3, run: (*snapshotGroup).partsOutliveTheirPin},
	{name: "a member sleeps through a claim and a compaction", least: 3, run: (*snapshotGroup).sleepThroughClaim},
	{name: "the loser of two claims has the last pins", least: 3, run: (*snapshotGroup).rivalHasLastPins},
}

// One of two members must not be able to replace the pinset by an empty snapshot.
func TestSnapshotsInSmallGroups(t *testing.T) {
	for _, tc := range snapshotCases {
		for size := max(2, tc.least); size <= tiertest.Pick(t, 2, 4); size++ {
			t.Run(fmt.Sprintf("%s/%d", tc.name, size), func(t *testing.T) {
				if !tc.first {
					tiertest.Second(t, "each case takes seconds")
				}
				t.Parallel()
				group(t, size, func(w *world) {
					g := &snapshotGroup{world: w, steward: w.computers[0], m: w.computers[1], friends: slices.Clone(w.computers[2:])}
					g.photos = g.steward.add(20_000, size, size)
					g.awaitHeld(w.computers)
					tc.run(g)
				})
			})
		}
	}
}

// Attacks

func (g *snapshotGroup) oldCopy() {
	g.steward.does(role(g.m, "admin"))
	g.compact(g.running())
	old := g.m.snapshot()
	g.steward.does(role(g.m, "observer"))
	g.m.shutDown()
	g.m.restore(old, true)
	g.m.forge(pinset.PinPrefix)
	g.expectIgnored(g.without(g.m), "observer")
}

func (g *snapshotGroup) omitDemotion() {
	g.demoteAndCompact()
	g.m.forge(pinset.PinPrefix, identity.RoleChange(g.m.id, identity.RoleObserver).Key)
	g.expectIgnored(g.without(g.m), "observer")
}

func (g *snapshotGroup) omitWhileAway() {
	g.demoteAndCompact()
	g.sleeps(g.steward)
	g.m.forge(pinset.PinPrefix, identity.RoleChange(g.m.id, identity.RoleObserver).Key)
	g.expectIgnored(g.friends, "observer")
}

func (g *snapshotGroup) rogueAdmin() {
	g.steward.does(role(g.m, "admin"))
	g.compact(g.running())
	g.m.forge(pinset.PinPrefix)
	g.expectIgnored(g.without(g.m), "admin")
	alarm := healthtest.Await(g.t, "snapshot-not-signed", g.steward.problems)

	g.m.joinsAgain(g.steward.invite(rights.DefaultInvite()))
	alarm.AwaitEnd(g.steward.problems)
}

func (g *snapshotGroup) thiefOmitsRights() {
	g.steward.does(policy("replication", "2"))
	g.compact(g.running())
	g.steward.forge(pinset.PinPrefix, identity.PolicyKey)
	victims := g.without(g.steward)
	for _, c := range victims {
		c.awaitFinding("snapshot-lacks-rights")
	}
	g.awaitEpoch(victims, 1)
	g.awaitPins(victims)
	alarm := healthtest.Await(g.t, "snapshot-lacks-rights", g.m.problems)

	g.m.joinsAgain(g.steward.invite(rights.DefaultInvite()))
	alarm.AwaitEnd(g.m.problems)
}

// The members take the false list, but keep the data. One claims and pins it again, and the
// others join again.
func (g *snapshotGroup) thiefOmitsPins() {
	g.compact(g.running())
	g.steward.forge(pinset.PinPrefix)
	victims := g.without(g.steward)
	g.awaitEpoch(victims, 2)
	g.awaitUnlisted(victims, g.photos)
	alarm := healthtest.Await(g.t, "unlisted-data", g.m.problems)

	g.steward.discard()
	invite := g.m.does(takeover()).Invite
	g.m.pinsUnlisted()
	alarm.AwaitEnd(g.m.problems)
	for _, c := range g.friends {
		c.joinsAgain(invite.Text)
	}
	g.awaitMembers(victims)
	g.awaitPins(victims)
	g.awaitHeld(victims)
}

// This remains possible: an entry that no longer counts can be left out, and is then lost. Here
// the thief's charter does not keep the policy of an admin.
func (g *snapshotGroup) voided() {
	g.steward.does(role(g.m, "admin"))
	before := g.m.rights().policy
	time.Sleep(10 * time.Minute)
	g.m.does(policy("replication", "1"))
	demotion := role(g.m, "writer")
	demotion.Since = 5 * time.Minute
	g.steward.does(demotion)
	g.compact(g.running())

	g.steward.forge(identity.PolicyKey)
	g.awaitEpoch(g.running(), 2)
	if got := g.m.rights().policy; !slices.Equal(got, before) {
		g.t.Errorf("the policy is %v, want %v", got, before)
	}
	g.awaitPins(g.running())
}

// The sleeper must not refuse the honest snapshot because that lacks the former steward's charter.
func (g *snapshotGroup) planted() {
	g.steward.does(policy("absent", "1m"))
	old := g.steward.snapshot()
	heir := g.join(50 * mb)
	g.steward.does(handover(heir))
	heir.does(role(g.steward, "observer"))
	g.awaitRole(g.running(), g.steward, "observer")
	g.sleeps(g.m)
	g.compactTwice(heir)

	twin := g.newComputer(g.steward.member)
	twin.twin = true
	twin.as = g.steward.node
	twin.restore(old, true)
	g.divide(twin, g.m)
	twin.start()
	twin.does(role(g.m, "admin"))
	g.m.start()
	time.Sleep(time.Minute)
	twin.shutDown()

	g.divide()
	g.awaitEpoch(g.running(), 2)
	g.awaitAdmins(g.running(), heir)
	g.awaitPins(g.running())
}

// Ordinary life

func (g *snapshotGroup) seldom() {
	for epoch := range uint64(2) {
		g.sleeps(g.steward)
		g.must(g.m.api.Compact(g.t.Context()))
		time.Sleep(time.Minute)
		for _, c := range g.running() {
			info := c.stateInfo()
			waits := info.Next != nil && slices.Contains(info.Next.Waiting, pinset.NamedPeer{ID: g.steward.id.String(), Name: g.steward.name})
			if info.Epoch != epoch || !waits {
				g.t.Fatalf("%s does not wait for the steward: %+v, %+v", c, info, info.Next)
			}
		}

		g.steward.start()
		g.awaitEpoch(g.running(), epoch+1)
		g.awaitMembers(g.running())
	}
	g.awaitPins(g.running())
}

// One invite is used after a compaction, and another one after a handover and a second compaction.
func (g *snapshotGroup) lateNewcomers() {
	g.compact(g.running())
	early := g.m.invite(rights.DefaultInvite())
	late := g.m.invite(rights.DefaultInvite())
	g.joinBy(early, false, 50*mb)
	g.awaitMembers(g.running())
	g.steward.does(handover(g.m))
	g.compact(g.running())

	g.joinBy(late, false, 50*mb)
	g.awaitMembers(g.running())
	g.awaitAdmins(g.running(), g.m, g.steward)
	g.awaitPins(g.running())
}

// The new steward has joined after the compaction, and is off. The old one has only its key and its succession.
func (g *snapshotGroup) amnesia() {
	g.compact(g.running())
	heir := g.join(50 * mb)
	g.awaitMembers(g.running())
	g.steward.does(handover(heir))
	g.awaitAdmins(g.running(), heir, g.steward)
	time.Sleep(time.Minute)
	heir.shutDown()

	g.steward.shutDown()
	g.must(os.RemoveAll(g.steward.clusterDir().Path("state")))
	g.steward.start()
	g.awaitEpoch(g.running(), 1)
	g.awaitPins(g.running())
}

// m sleeps through a handover to a newcomer, a removal and two compactions. It meets only the old steward.
func (g *snapshotGroup) year() {
	g.steward.does(policy("absent", "1m"))
	removed := g.steward.add(20_000, len(g.running()), len(g.running()))
	g.awaitHeld(g.running())
	g.m.shutDown()
	heir := g.join(50 * mb)
	g.awaitRole(g.running(), g.m, "")
	g.steward.does(handover(heir))
	heir.does(role(g.steward, "keeper"))
	_, err := heir.api.Unpin(g.t.Context(), pinset.Removal{CID: removed.cid})
	g.must(err)
	g.compactTwice(heir)

	g.divide(g.m, g.steward)
	g.m.start()
	g.awaitEpoch([]*computer{g.m}, 2)
	g.awaitAdmins([]*computer{g.m}, heir)
	g.divide()
	g.awaitMembers(g.running())
	g.awaitUnlisted([]*computer{g.m}, removed)
}

// The snapshot still has the pins of the parts, because m did not answer when the split pin went.
func (g *snapshotGroup) partsOutliveTheirPin() {
	g.steward.does(policy("absent", "1m"))
	films := g.newFolder()
	g.must(g.steward.addFolder(films, split))
	g.expectSafe(films)

	g.m.shutDown()
	_, err := g.steward.api.Unpin(g.t.Context(), pinset.Removal{CID: films.cid})
	g.must(err)
	g.awaitRole(g.running(), g.m, "")
	g.compactTwice(g.steward)

	g.m.start()
	g.awaitEpoch([]*computer{g.m}, 2)
	time.Sleep(20 * time.Minute) // the members remove the parts after ten
	g.await(func() error {
		_, found, err := g.m.api.Health(g.t.Context())
		if !slices.ContainsFunc(found, func(f health.Finding) bool { return f.Code == unlisted.Code }) {
			return fmt.Errorf("%s has no unlisted data: %+v, %v", g.m, found, err)
		}
		return nil
	})
}

// The claimer hands over to a newcomer, and they compact. Then m accepts the claim.
func (g *snapshotGroup) sleepThroughClaim() {
	g.steward.does(policy("absent", "1m"))
	g.m.shutDown()
	g.steward.discard()
	claimer := g.friends[0]
	claimer.does(takeover())
	for _, c := range g.friends[1:] {
		c.accepts(claimer)
	}

	heir := g.join(50 * mb)
	g.awaitRole(g.running(), g.m, "")
	claimer.does(handover(heir))
	g.compact(g.running())

	g.m.start()
	g.m.accepts(heir)
	g.awaitMembers(g.running())
	g.awaitAdmins(g.running(), heir, claimer)
	g.awaitPins(g.running())
}

// The loser's claim confirms the dead steward's last pins, so the winner has them before the loser joins again.
func (g *snapshotGroup) rivalHasLastPins() {
	winner := g.friends[0]
	g.divide(g.friends...)
	g.steward.add(20_000, 2, 2, g.m.member, g.steward.member)
	g.awaitHeld([]*computer{g.m})
	g.steward.discard()
	g.m.does(takeover())
	invite := winner.does(takeover()).Invite
	for _, c := range g.friends[1:] {
		c.accepts(winner)
	}

	g.divide()
	g.m.awaitFinding("steward-rival")
	g.awaitPins(g.friends)
	g.m.joinsAgain(invite.Text)
	g.awaitPins(g.running())
}

// Steps

func (g *snapshotGroup) running() []*computer { return g.without(nil) }

func (g *snapshotGroup) without(left *computer) []*computer {
	return slices.DeleteFunc(slices.Clone(g.computers), func(c *computer) bool { return c.api == nil || c == left })
}

// sleeps stops a computer, and waits until it is removed for absence, if the others are enough for that.
func (g *snapshotGroup) sleeps(c *computer) {
	if g.steward.rights().steward == g.steward.name {
		g.steward.does(policy("absent", "1m"))
	}
	c.shutDown()
	if len(g.running()) > 1 {
		g.awaitRole(g.running(), c, "")
	}
}

func (g *snapshotGroup) demoteAndCompact() {
	g.steward.does(role(g.m, "admin"))
	g.steward.does(role(g.m, "observer"))
	g.compact(g.running())
}

func (g *snapshotGroup) compact(at []*computer) {
	g.t.Helper()
	g.awaitMembers(at)
	epoch := at[0].stateInfo().Epoch
	g.must(at[0].api.Compact(g.t.Context()))
	g.awaitEpoch(at, epoch+1)
}

// compactTwice makes a sleeper miss a whole epoch.
func (g *snapshotGroup) compactTwice(writer *computer) {
	g.compact(g.running())
	writer.mustAdd()
	g.compact(g.running())
}

func (c *computer) stateInfo() pinset.StateInfo {
	info, err := c.api.Get(c.w.t.Context(), api.GetState)
	c.w.must(err)
	return info
}

func (c *computer) clusterDir() datadir.Cluster {
	clusters, err := datadir.Dir(c.dir).CurrentClusters()
	c.w.must(err)
	return clusters[0]
}

// forge restarts the peer with a false snapshot for the next epoch, which it acknowledges and
// offers to the others. The snapshot lacks the keys with the given prefixes.
func (c *computer) forge(omit ...string) {
	w := c.w
	ctx := c.w.t.Context()
	dir := c.clusterDir()
	c.shutDown()
	founding, _, err := dir.Load()
	w.must(err)
	key, err := dir.LoadKey()
	w.must(err)
	settings, err := dir.LoadConfig(nil)
	w.must(err)
	cfg := crdtstate.Config{Dir: dir.Path("state"), Store: settings.State.Store, Founding: founding, Key: key, PauseSigning: true}

	honest, err := crdtstate.Open(ctx, cfg)
	w.must(err)
	forgery, err := crdtstatetest.Forge(ctx, honest, func(key string) bool {
		return slices.ContainsFunc(omit, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}, key)
	w.must(err)
	w.must(honest.Close())
	w.must(os.RemoveAll(cfg.Dir))

	cfg.Invite = &crdtstate.Invite{Snapshot: forgery.Hash}
	forged, err := crdtstate.Open(ctx, cfg)
	w.must(err)
	w.must(forgery.Plant(ctx, forged))
	w.must(forged.Close())
	w.note("%s forges a snapshot without %q", c, omit)
	c.start()
}

func (c *computer) pinsUnlisted() {
	_, err := c.api.Call(c.w.t.Context(), unlisted.Pin, unlisted.Selection{})
	c.w.must(err)
}

// Checks

// expectIgnored waits until the victims have refused m's snapshot, and checks that it has changed nothing.
func (g *snapshotGroup) expectIgnored(victims []*computer, roleOfM string) {
	g.t.Helper()
	for _, c := range victims {
		c.awaitFinding("snapshot-not-signed")
	}
	g.awaitEpoch(victims, 1)
	g.awaitPins(victims)
	for _, c := range victims {
		if got := c.rights().roles[g.m.name]; got != roleOfM {
			g.t.Errorf("at %s, the forger is %q, want %q", c, got, roleOfM)
		}
	}
}

func (g *snapshotGroup) awaitEpoch(at []*computer, want uint64) {
	g.t.Helper()
	g.await(func() error {
		for _, c := range at {
			if info := c.stateInfo(); info.Epoch != want {
				return fmt.Errorf("%s is not in epoch %d: %+v, %+v", c, want, info, info.Next)
			}
		}
		return nil
	})
}

// awaitHeld waits until the computers have all files.
func (g *snapshotGroup) awaitHeld(at []*computer) {
	g.t.Helper()
	g.await(func() error {
		for _, c := range at {
			if i := slices.IndexFunc(g.added, func(f *file) bool { return !c.node.Holds(f.cid) }); i >= 0 {
				return fmt.Errorf("%s lacks %s", c, g.added[i].name)
			}
		}
		return nil
	})
}

// awaitUnlisted waits until the computers have a file, and their health names it as unlisted.
func (g *snapshotGroup) awaitUnlisted(at []*computer, f *file) {
	g.t.Helper()
	namesFile := func(found health.Finding) bool {
		return found.Code == unlisted.Code && strings.Contains(found.Detail, f.name)
	}
	g.await(func() error {
		for _, c := range at {
			_, found, err := c.api.Health(g.t.Context())
			if !slices.ContainsFunc(found, namesFile) || !c.node.Holds(f.cid) {
				return fmt.Errorf("%s does not keep %s as unlisted: %+v, %v", c, f.name, found, err)
			}
		}
		return nil
	})
}
