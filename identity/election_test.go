package identity_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

// election is a cluster whose founder 0 is the admin. The members 1 to 4 are writers, and 5 is a keeper.
type election struct {
	*identitytest.Cluster
	a       *identity.Authority
	entries []identity.Entry
}

func newElection(t *testing.T) *election {
	e := &election{Cluster: identitytest.New(t, 6)}
	e.a = e.Authority(6)
	e.write(0, e.roleOf(5, identity.RoleKeeper))
	return e
}

func (e *election) roleOf(i int, role identity.Role) identity.Element {
	value, _ := role.Encode()
	return identity.Element{Key: identity.RoleKey(e.ID(i)), Value: value}
}

func (e *election) allows(author int, el identity.Element) bool {
	return e.a.Check(e.ID(author), []identity.Element{el}) == nil
}

func (e *election) write(author int, el identity.Element) {
	e.T.Helper()
	if err := e.a.Check(e.ID(author), []identity.Element{el}); err != nil {
		e.T.Fatal(err)
	}
	entry := identity.Entry{Author: e.ID(author), Priority: uint64(10 + len(e.entries)), Key: el.Key, Value: el.Value}
	e.a, e.entries = e.a.With(entry), append(e.entries, entry)
}

func (e *election) vote(candidate int, voters ...int) {
	e.T.Helper()
	for _, i := range voters {
		ballot, _ := e.a.Ballot(e.ID(candidate), e.ID(i)) // write reports the error
		e.write(i, ballot)
	}
}

func (e *election) remove(id int, by ...int) {
	e.T.Helper()
	for _, i := range by {
		removal, _ := e.a.Removal(e.ID(id), e.ID(i))
		e.write(i, removal)
	}
}

func TestMajorityOfWritersAppointsAdmin(t *testing.T) {
	for name, tc := range map[string]struct {
		history func(e *election)
		wins    bool // whether member 1 may make itself an admin
	}{
		"no votes":                {func(*election) {}, false},
		"a lone writer":           {func(e *election) { e.vote(1, 1, 1, 1) }, false},
		"half":                    {func(e *election) { e.vote(1, 1, 2) }, false},
		"more than half":          {func(e *election) { e.vote(1, 1, 2, 3) }, true},
		"votes for another":       {func(e *election) { e.vote(2, 1, 2, 3) }, false},
		"a changed vote":          {func(e *election) { e.vote(1, 1, 2, 3); e.vote(2, 3) }, false},
		"an evicted voter":        {func(e *election) { e.vote(1, 1, 2, 3); e.remove(2, 0); e.remove(3, 0) }, false},
		"a dead writer's removal": {func(e *election) { e.vote(1, 1, 2); e.remove(4, 1, 2, 3, 5) }, true},
		"the admin's removal":     {func(e *election) { e.vote(1, 1, 2); e.remove(0, 1, 2, 3, 5); e.vote(1, 3) }, true},
		"the admin returns": {func(e *election) {
			e.vote(1, 1, 2, 3)
			r := e.Record(0)
			r.Seq, r.Incarnation = 2, 1
			e.write(0, identity.Element{Key: identity.MemberKey(e.ID(0)), Value: e.Seal(0, r)})
		}, false},
		"votes that were used before": {func(e *election) {
			e.vote(1, 1, 2, 3)
			e.write(2, e.roleOf(1, identity.RoleAdmin))
			e.write(0, e.roleOf(1, identity.RoleWriter))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			e := newElection(t)
			tc.history(e)
			if got := e.allows(1, e.roleOf(1, identity.RoleAdmin)); got != tc.wins {
				t.Errorf("appointment allowed: %v, want %v; %+v", got, tc.wins, e.a.Tally())
			}
			shuffled := slices.Clone(e.entries)
			rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			if !identitytest.SameAuthority(e.a, e.Authority(6).With(shuffled...)) {
				t.Error("the order of the entries matters")
			}
		})
	}
}

func TestVotesAllowNothingElse(t *testing.T) {
	e := newElection(t)
	e.vote(1, 1, 2, 3)
	policy, _ := identity.DefaultPolicy().Encode()
	ballot := func(candidate, voter int) identity.Element {
		el, _ := e.a.Ballot(e.ID(candidate), e.ID(voter))
		return el
	}
	for name, allowed := range map[string]bool{
		"another admin":              e.allows(1, e.roleOf(2, identity.RoleAdmin)),
		"another role":               e.allows(2, e.roleOf(1, identity.RoleKeeper)),
		"demoting the admin":         e.allows(1, e.roleOf(0, identity.RoleWriter)),
		"the policy":                 e.allows(1, identity.Element{Key: identity.PolicyKey, Value: policy}),
		"appointment by a keeper":    e.allows(5, e.roleOf(1, identity.RoleAdmin)),
		"a keeper's vote":            e.allows(5, ballot(1, 5)),
		"an admin's vote":            e.allows(0, ballot(1, 0)),
		"a vote for an admin":        e.allows(4, ballot(0, 4)),
		"a vote in another's name":   e.allows(1, ballot(1, 4)),
		"the removal of other votes": e.allows(1, identity.Element{Key: identity.BallotKey(e.ID(2)), Tombstone: true}),
	} {
		if allowed {
			t.Errorf("allowed: %s", name)
		}
	}
}
