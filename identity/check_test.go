package identity_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

// ground is a cluster for Check. Peer 0 is the founder, 1 to 3 are members, and 4 is not a member yet.
type ground struct {
	*identitytest.Cluster
	t *testing.T
	a *identity.Authority
	n uint64 // priority of the last entry
}

func newGround(t *testing.T, p identity.Policy) *ground {
	g := &ground{Cluster: identitytest.NewWith(t, 6, p), t: t, n: 10}
	g.a = g.Authority(4)
	return g
}

func (g *ground) add(author int, e identity.Element) {
	g.t.Helper()
	g.n++
	g.a = g.a.With(identity.Entry{Author: g.ID(author), Priority: g.n, Key: e.Key, Value: e.Value})
}

func must[T any](t testing.TB, v T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func (g *ground) role(i int, r identity.Role) identity.Element {
	return identity.Element{Key: identity.RoleKey(g.ID(i)), Value: must1(r.Encode())}
}

func (g *ground) removal(gone int, inc uint64, signer int, c identity.Cause) identity.Element {
	return identity.Element{Key: identity.RemovalKey(g.ID(gone), inc, g.ID(signer)), Value: must1(c.Encode())}
}

func (g *ground) record(i int, change func(*identity.Record)) identity.Element {
	r := g.Record(i)
	if change != nil {
		change(&r)
	}
	return identity.Element{Key: identity.MemberKey(r.Peer), Value: g.Seal(i, r)}
}

func must1[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func pin() identity.Element  { return identity.Element{Key: "/p/x/-", Value: []byte{1}} }
func gone() identity.Element { return identity.Element{Key: "/p/x/-", Tombstone: true} }

func policyElement(p identity.Policy) identity.Element {
	return identity.Element{Key: identity.PolicyKey, Value: must1(p.Encode())}
}

func format(level uint64) identity.Element {
	return identity.Element{Key: identity.FormatKey, Value: must1(identity.EncodeFormat(level))}
}

func perRegion() identity.Policy {
	p := identity.DefaultPolicy()
	p.Min, p.Max = -2, -2
	return p
}

func listed() identity.Policy {
	p := identity.DefaultPolicy()
	p.Writers = identity.ListedWriters
	return p
}

func isolated() identity.Policy {
	p := identity.DefaultPolicy()
	p.Isolated = true
	return p
}

// TestCheck has a row for each rule. Want is a part of the error, or empty if the block is accepted.
func TestCheck(t *testing.T) {
	bump := func(r *identity.Record) { r.Seq = 2 }
	for _, tc := range []struct {
		name   string
		policy func() identity.Policy
		before func(g *ground)
		author int
		elems  func(g *ground) []identity.Element
		want   string
	}{
		{name: "a member pins", author: 1, elems: some(pin(), gone())},
		{name: "an empty merge delta by a member", author: 1, elems: some()},
		{name: "a stranger pins", author: 4, elems: some(pin()), want: "not a member"},
		{name: "an empty delta by a stranger", author: 4, elems: some(), want: "not a member"},
		{name: "a newcomer brings its record", author: 4, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(4, nil)}
		}},
		{name: "a newcomer brings its record and pins", author: 4, elems: func(g *ground) []identity.Element {
			return []identity.Element{pin(), g.record(4, nil)}
		}, want: "no other changes"},
		{name: "a newcomer brings another's record", author: 4, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(5, nil)}
		}, want: "not a member"},
		{name: "a newcomer brings its record and rules", author: 4, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(4, nil), policyElement(listed())}
		}, want: "not an admin"},
		{name: "a newcomer that nobody has admitted", author: 4, before: func(g *ground) { g.a = identity.NewAuthority(g.Founding, g.Entry(0)) },
			elems: func(g *ground) []identity.Element { return []identity.Element{g.record(4, nil)} }, want: "not admitted"},
		{name: "a newcomer admits itself", author: 4, before: func(g *ground) { g.a = identity.NewAuthority(g.Founding, g.Entry(0)) },
			elems: func(g *ground) []identity.Element {
				return []identity.Element{identity.Confirmation(g.ID(4), identity.RoleWriter), g.record(4, nil)}
			}, want: "not admitted"},

		{name: "a member updates its record", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(1, bump)}
		}},
		{name: "a record with the seq of its ancestor", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(1, nil)}
		}, want: "seq"},
		{name: "a record with a seq above the winner, below a loser", author: 1, before: func(g *ground) {
			// two records with conflicting order: seq 9 with a low priority, seq 3 with a high one
			high := g.record(1, func(r *identity.Record) { r.Seq = 9 })
			low := g.record(1, func(r *identity.Record) { r.Seq = 3 })
			g.a = g.a.With(identity.Entry{Author: g.ID(1), Priority: 3, Key: high.Key, Value: high.Value},
				identity.Entry{Author: g.ID(1), Priority: 9, Key: low.Key, Value: low.Value})
		}, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(1, func(r *identity.Record) { r.Seq = 5 })}
		}, want: "seq"},
		{name: "a member writes another's record", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(2, bump)}
		}, want: "only the member itself"},
		{name: "a member puts another's record under its own key", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{{Key: identity.MemberKey(g.ID(1)), Value: g.record(2, bump).Value}}
		}, want: "as its own"},
		{name: "a record of another cluster", author: 1, elems: func(g *ground) []identity.Element {
			r := g.Record(1)
			r.Seq = 2
			v, err := r.Seal(g.Keys[1], "another")
			return []identity.Element{{Key: identity.MemberKey(g.ID(1)), Value: must(g.t, v, err)}}
		}, want: "signature"},
		{name: "a record with a flipped bit", author: 1, elems: func(g *ground) []identity.Element {
			e := g.record(1, bump)
			e.Value[len(e.Value)-1] ^= 1
			return []identity.Element{e}
		}, want: "signature"},
		{name: "a record below the incarnation of its ancestor", author: 1, before: func(g *ground) {
			g.add(1, g.record(1, func(r *identity.Record) { r.Seq, r.Incarnation = 2, 3 }))
		}, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(1, func(r *identity.Record) { r.Seq, r.Incarnation = 3, 2 })}
		}, want: "was removed"},
		{name: "a record is removed", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{{Key: identity.MemberKey(g.ID(1)), Tombstone: true}}
		}, want: "cannot be removed"},

		{name: "an admin rules", author: 0, elems: some(policyElement(listed()))},
		{name: "a member rules", author: 1, elems: some(policyElement(listed())), want: "not an admin"},
		{name: "a policy that cannot be", author: 0, elems: some(identity.Element{Key: identity.PolicyKey, Value: []byte{0xa0}}), want: "policy"},
		{name: "a policy is removed", author: 0, elems: some(identity.Element{Key: identity.PolicyKey, Tombstone: true}), want: "cannot be removed"},
		{name: "an admin gives a role", author: 0, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.role(1, identity.RoleKeeper)}
		}},
		{name: "a member makes itself admin", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.role(1, identity.RoleAdmin)}
		}, want: "not an admin"},
		{name: "a new admin rules", author: 1, before: admin(1),
			elems: some(policyElement(listed()))},
		{name: "a former admin rules", author: 1, before: func(g *ground) { admin(1)(g); g.add(0, g.charter(0, 0)) },
			elems: some(policyElement(listed())), want: "not an admin"},
		{name: "a role makes an admin", author: 0, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.role(1, identity.RoleAdmin)}
		}, want: "charter"},
		{name: "an admin demotes another", author: 1, before: admin(1), elems: func(g *ground) []identity.Element {
			return []identity.Element{g.role(0, identity.RoleWriter)}
		}, want: "charter"},
		{name: "an admin evicts another", author: 1, before: admin(1), elems: func(g *ground) []identity.Element {
			return []identity.Element{identity.Eviction(g.ID(0), g.ID(1))}
		}, want: "charter"},
		{name: "the steward drops and evicts an admin", author: 0, before: admin(1), elems: func(g *ground) []identity.Element {
			return []identity.Element{identity.Eviction(g.ID(1), g.ID(0)), g.charter(0, 0)}
		}},
		{name: "an admin writes the steward's charter", author: 1, before: admin(1), elems: func(g *ground) []identity.Element {
			return []identity.Element{g.charter(1, 0)}
		}, want: "not the steward"},
		{name: "a member claims the next term, and evicts the steward", author: 2, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.charter(2, 1), identity.Eviction(g.ID(0), g.ID(2))}
		}},
		{name: "an evicted member claims the next term", author: 1, before: func(g *ground) { g.add(0, identity.Eviction(g.ID(1), g.ID(0))) },
			elems: func(g *ground) []identity.Element { return []identity.Element{g.charter(1, 1)} }},
		{name: "a claim skips a term", author: 2, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.charter(2, 2)}
		}, want: "current term"},
		{name: "a claim names another steward before it", author: 2, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.charterOf(identity.Succession{g.ID(1), g.ID(2)}, 2)}
		}, want: "other stewards"},
		{name: "a claim has another's signature of its line", author: 2, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.charterOf(identity.Succession{g.ID(0), g.ID(2)}, 1)}
		}, want: "the line of stewards"},
		{name: "a stranger claims the next term", author: 4, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.charter(4, 1)}
		}, want: "never a member"},
		{name: "two charters in one block", author: 0, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.charter(0, 0), g.charter(0, 1)}
		}, want: "only one charter"},
		{name: "a policy and a pin in one block", author: 0, elems: some(policyElement(listed()), pin()), want: "no other changes"},
		{name: "a role for nobody", author: 0, elems: some(identity.Element{Key: "/c/role/abc", Value: must1(identity.RoleAdmin.Encode())}), want: "/c/role/abc"},
		{name: "an admin creates a link", author: 0, elems: some(link(t, identity.LinkPin))},
		{name: "a member creates a link", author: 1, elems: some(link(t, identity.LinkPin)), want: "not an admin"},
		{name: "a link in an isolated cluster", policy: isolated, author: 0, elems: some(link(t, identity.LinkPin)), want: "isolated"},
		{name: "an admin ends the isolation", policy: isolated, author: 0, elems: some(policyElement(listed())), want: "isolated"},
		{name: "an admin isolates a cluster", author: 0, elems: some(policyElement(isolated())), want: "isolated"},
		{name: "an admin keeps the isolation", policy: isolated, author: 0, elems: some(policyElement(isolated()))},
		{name: "a link with an unknown scope", author: 0, elems: some(link(t, "all")), want: "scope"},
		{name: "an unknown setting", author: 0, elems: some(identity.Element{Key: "/c/zone", Value: []byte{0xa0}}), want: "unknown setting"},

		{name: "a keeper pins", author: 3, before: keeper(identity.RoleKeeper), elems: some(pin()), want: "may not write"},
		{name: "a keeper unpins", author: 3, before: keeper(identity.RoleKeeper), elems: some(gone()), want: "may not write"},
		{name: "a keeper publishes a size", author: 3, before: keeper(identity.RoleKeeper), elems: some(identity.Element{Key: "/s/x", Value: []byte{1}})},
		{name: "an observer pins", author: 3, before: keeper(identity.RoleObserver), elems: some(pin()), want: "may not write"},
		{name: "a member pins where writers are listed", policy: listed, author: 1, elems: some(pin()), want: "may not write"},
		{name: "a listed writer pins", policy: listed, author: 3, before: keeper(identity.RoleWriter), elems: some(pin())},
		{name: "the founder pins where writers are listed", policy: listed, author: 0, elems: some(pin())},
		{name: "a member pins after the policy became a list", author: 1, before: func(g *ground) { g.add(0, policyElement(listed())) },
			elems: some(pin()), want: "may not write"},
		{name: "a stranger publishes a size", author: 4, elems: some(identity.Element{Key: "/s/x", Value: []byte{1}}), want: "not a member"},
		{name: "a size is removed", author: 1, elems: some(identity.Element{Key: "/s/x", Tombstone: true}), want: "cannot be removed"},
		{name: "an unknown prefix", author: 0, elems: some(identity.Element{Key: "/q/x", Value: []byte{1}}), want: "unknown kind"},
		{name: "a key that climbs", author: 0, elems: some(identity.Element{Key: "/../../h", Value: []byte{1}}), want: "unknown kind"},

		{name: "a member leaves", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(1, 0, 1, identity.CauseSelf)}
		}},
		{name: "a member leaves for another", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 1, identity.CauseSelf)}
		}, want: "another member leaves"},
		{name: "a member removes in the name of an admin", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 0, identity.CauseAdmin)}
		}, want: "in the name of"},
		{name: "a member removes as an admin", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 1, identity.CauseAdmin)}
		}, want: "not an admin"},
		{name: "an admin removes", author: 0, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 0, identity.CauseAdmin)}
		}},
		{name: "an admin removes a stranger", author: 0, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(4, 0, 0, identity.CauseAdmin)}
		}, want: "not a member"},
		{name: "an admin removes who left", author: 0, before: func(g *ground) {
			g.add(2, g.removal(2, 0, 2, identity.CauseSelf))
		}, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 0, identity.CauseAdmin)}
		}, want: "not a member"},
		{name: "an admin bars a key", author: 0, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, identity.LastIncarnation, 0, identity.CauseAdmin)}
		}},
		{name: "an admin removes an incarnation that is past", author: 0, before: func(g *ground) {
			g.add(2, g.record(2, func(r *identity.Record) { r.Seq, r.Incarnation = 2, 4 }))
		}, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 3, 0, identity.CauseAdmin)}
		}, want: "was not removed"},
		{name: "a member attests another's absence", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 1, identity.CauseAbsent)}
		}},
		{name: "a member attests the absence of a future incarnation", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 1, 1, identity.CauseAbsent)}
		}, want: "was not removed"},
		{name: "a member attests its own absence", author: 1, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(1, 0, 1, identity.CauseAbsent)}
		}, want: "another active member"},
		{name: "a draining member attests", author: 1, before: func(g *ground) {
			g.add(1, g.record(1, func(r *identity.Record) { r.Seq, r.State = 2, identity.Draining }))
		}, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 1, identity.CauseAbsent)}
		}, want: "another active member"},
		{name: "a member makes an absence last", author: 1, before: attestedBy(0, 1, 3), elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 1, identity.CauseMajority)}
		}, want: "not an admin"},
		{name: "an admin makes an absence last", author: 0, before: attestedBy(0, 1, 3), elems: func(g *ground) []identity.Element {
			return []identity.Element{g.removal(2, 0, 0, identity.CauseMajority)}
		}},
		{name: "half of the voters are no majority", author: 2, before: attestedBy(0, 1), elems: some(pin())},
		{name: "more than half of the voters are a majority", author: 2, before: attestedBy(0, 1, 3), elems: some(pin()), want: "was removed"},
		{name: "draining members do not count", author: 2, before: func(g *ground) {
			attestedBy(0, 1, 3)(g)
			g.add(3, g.record(3, func(r *identity.Record) { r.Seq, r.State = 2, identity.Draining }))
			g.add(4, g.record(4, nil))
		}, elems: some(pin())},
		{name: "attesters that were removed do not count", author: 2, before: func(g *ground) {
			attestedBy(0, 1, 3)(g)
			g.add(3, g.removal(3, 0, 3, identity.CauseSelf))
			g.add(4, g.record(4, nil))
		}, elems: some(pin())},
		{name: "attestations of an older incarnation are void", author: 2, before: func(g *ground) {
			attestedBy(0, 1, 3)(g)
			g.add(2, g.record(2, func(r *identity.Record) { r.Seq, r.Incarnation = 2, 1 }))
		}, elems: some(pin())},
		{name: "an attestation is removed", author: 1, before: attestedBy(1), elems: func(g *ground) []identity.Element {
			return []identity.Element{{Key: identity.RemovalKey(g.ID(2), 0, g.ID(1)), Tombstone: true}}
		}, want: "cannot be removed"},

		{name: "a removed member pins", author: 1, before: removed, elems: some(pin()), want: "was removed"},
		{name: "a removed member merges", author: 1, before: removed, elems: some(), want: "was removed"},
		{name: "a removed incarnation comes back", author: 1, before: removed, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(1, bump)}
		}, want: "was removed"},
		{name: "a removed member comes back with the next incarnation", author: 1, before: removed, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(1, func(r *identity.Record) { r.Seq, r.Incarnation = 2, 1 })}
		}},
		{name: "a barred key comes back", author: 1, before: func(g *ground) {
			g.add(0, g.removal(1, identity.LastIncarnation, 0, identity.CauseAdmin))
		}, elems: func(g *ground) []identity.Element {
			return []identity.Element{g.record(1, func(r *identity.Record) { r.Seq, r.Incarnation = 2, identity.LastIncarnation-1 })}
		}, want: "permanently"},

		{name: "the level rises to what all announce", author: 0, before: allAnnounce(2), elems: some(format(2))},
		{name: "the level rises above what one announces", author: 0, elems: some(format(identity.OwnLevel + 1)), want: "supports only"},
		{name: "the level stays", author: 0, elems: some(format(1)), want: "more than 1"},
		{name: "a member raises the level", author: 1, before: allAnnounce(2), elems: some(format(2)), want: "not an admin"},
		{name: "above this peer's own level everything is parked", author: 1, before: func(g *ground) {
			allAnnounce(identity.OwnLevel + 1)(g)
			g.add(0, format(identity.OwnLevel+1))
		}, elems: some(pin()), want: "newer"},
		{name: "a copy in each region, which old versions do not know", author: 0, elems: some(policyElement(perRegion())), want: "update pinfold"},
		{name: "a copy in each region", author: 0, before: func(g *ground) { g.add(0, format(2)) }, elems: some(policyElement(perRegion()))},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := identity.DefaultPolicy()
			if tc.policy != nil {
				p = tc.policy()
			}

			g := newGround(t, p)
			if tc.before != nil {
				tc.before(g)
			}

			err := g.a.Check(g.ID(tc.author), tc.elems(g))
			if tc.want == "" && err != nil {
				t.Fatalf("refused: %v", err)
			}
			if tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Fatalf("got %v, want a refusal with %q", err, tc.want)
			}
			if parked := errors.Is(err, identity.ErrNewer); parked != (tc.want == "newer") {
				t.Fatalf("parked %v: %v", parked, err)
			}
		})
	}
}

func some(elems ...identity.Element) func(*ground) []identity.Element {
	return func(*ground) []identity.Element { return elems }
}

func keeper(r identity.Role) func(*ground) { return func(g *ground) { g.add(0, g.role(3, r)) } }

// charter returns a charter in which the steward is the only admin.
func (g *ground) charter(steward int, term uint64) identity.Element {
	return g.charterOf(slices.Repeat(identity.Succession{g.ID(0)}, int(term)).Then(g.ID(steward)), steward)
}

// charterOf returns a charter that names a succession, with some peer's signature of that succession.
func (g *ground) charterOf(line identity.Succession, signer int) identity.Element {
	return must1(g.a.NewCharter(must1(line.Sign(g.Founding, g.Keys[signer])), nil, ""))
}

func admin(i int) func(*ground) {
	return func(g *ground) { g.add(0, identitytest.RoleChange(g.t, g.a, g.ID(i), identity.RoleAdmin)[0]) }
}

func entry(author peer.ID, height uint64, e identity.Element) identity.Entry {
	return identity.Entry{Author: author, Priority: height, Key: e.Key, Value: e.Value}
}

func removed(g *ground) { g.add(0, g.removal(1, 0, 0, identity.CauseAdmin)) }

func attestedBy(signers ...int) func(*ground) {
	return func(g *ground) {
		for _, s := range signers {
			g.add(s, g.removal(2, 0, s, identity.CauseAbsent))
		}
	}
}

func allAnnounce(level uint64) func(*ground) {
	return func(g *ground) {
		for i := range 4 {
			g.add(i, g.record(i, func(r *identity.Record) { r.Seq, r.Level = 2, level }))
		}
	}
}

func TestFirstBlockMustBeTheFounders(t *testing.T) {
	g := newGround(t, identity.DefaultPolicy())
	a := identity.NewAuthority(g.Founding)
	for _, tc := range []struct {
		name   string
		author int
		elems  []identity.Element
		want   string
	}{
		{"by the founder, with its record", 0, []identity.Element{g.record(0, nil)}, ""},
		{"by the founder, without", 0, []identity.Element{pin()}, "not a member"},
		{"empty", 0, nil, "not a member"},
		{"by another, with its record", 1, []identity.Element{g.record(1, nil)}, "not by the founder"},
		{"by another, with the founder's", 1, []identity.Element{g.record(0, nil)}, "not by the founder"},
	} {
		err := a.Check(g.ID(tc.author), tc.elems)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}

func TestCheckOfPinsDoesNotAllocate(t *testing.T) {
	g := newGround(t, identity.DefaultPolicy())
	elems := []identity.Element{pin(), gone()}
	id := g.ID(1)
	if n := testing.AllocsPerRun(100, func() {
		if err := g.a.Check(id, elems); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
}

func BenchmarkCheckPinDelta(b *testing.B) {
	c := identitytest.New(b, 4)
	a := c.Authority(4)
	id := c.ID(1)
	elems := []identity.Element{pin()}
	for b.Loop() {
		if err := a.Check(id, elems); err != nil {
			b.Fatal(err)
		}
	}
}
