package members_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// A record with an unknown field, a lower number or a bad signature does not move items.
func TestRenamingMemberKeepsView(t *testing.T) {
	r := memberstest.New(t, 3)
	view := r.Peers[0].View()
	m := 2
	rec := r.IDs.Record(m)
	_, payload, err := identity.Unseal("member", r.IDs.Founding.ID(), r.IDs.Seal(m, rec))
	memberstest.Must(t, 0, err)
	var all map[string]any
	memberstest.Must(t, 0, cbor.Unmarshal(payload, &all))
	all["zone"] = "attic"
	all["seq"] = rec.Seq + 1
	payload, err = cbor.Marshal(all)
	memberstest.Must(t, 0, err)
	newer := memberstest.Value(identity.Seal(r.IDs.Keys[m], "member", r.IDs.Founding.ID(), payload))
	_, err = r.Shared.Write(r.IDs.ID(m), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: newer})
	memberstest.Must(t, 0, err)
	if r.Peers[0].View().Digest() != view.Digest() {
		t.Error("an unknown field moves items")
	}

	rec.Lent /= 2
	bad := bytes.Clone(r.IDs.Seal(m, rec))
	bad[len(bad)-1] ^= 1
	for what, value := range map[string][]byte{"a lower seq": r.IDs.Seal(m, rec), "a bad signature": bad} {
		if _, err := r.Shared.Write(r.IDs.ID(m), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: value}); err == nil {
			t.Errorf("%s was taken", what)
		}
		if r.Peers[0].View().Digest() != view.Digest() {
			t.Errorf("%s moves items", what)
		}
	}

	rec.Seq += 2
	_, err = r.Shared.Write(r.IDs.ID(m), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: r.IDs.Seal(m, rec)})
	memberstest.Must(t, 0, err)
	if r.Peers[0].View().Digest() == view.Digest() {
		t.Error("the new record changes nothing, so this test cannot fail")
	}
}

// There is a row for each field that decides who holds what, and for some that must not.
func TestRecordsBecomeAllocationInput(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*identity.Record)
		role   identity.Role
		want   func(*allocation.Member)
	}{
		{"plain", func(*identity.Record) {}, 0, func(*allocation.Member) {}},
		{"bytes are rounded down to MiB", func(r *identity.Record) { r.Lent = 5<<20 + 1<<20 - 1 }, 0, func(m *allocation.Member) { m.Cap = 5 }},
		{"a very small traffic limit", func(r *identity.Record) { r.InPerDay = 1000 }, 0, func(m *allocation.Member) { m.DailyCap = 1 }},
		{"a limit a day", func(r *identity.Record) { r.InPerDay = 7 << 20 }, 0, func(m *allocation.Member) { m.DailyCap = 7 }},
		{"domains and tags", func(r *identity.Record) { r.Region, r.Household, r.Tags = "fr", "h1", []string{"ssd"} }, 0,
			func(m *allocation.Member) { m.Domains, m.Tags = []string{"fr", "h1"}, []string{"ssd"} }},
		{"a mirror of the whole pinset", func(r *identity.Record) { r.Mirrors = []string{pinset.MirrorAll} }, 0, func(m *allocation.Member) { m.Mirror = true }},
		{"a mirror of a member", func(r *identity.Record) { r.Mirrors = []string{r.Peer.String()} }, 0, func(m *allocation.Member) { m.Mirrors = []peer.ID{m.ID} }},
		{"a mirror setting of a newer version", func(r *identity.Record) { r.Mirrors = []string{"alice"} }, 0, func(*allocation.Member) {}},
		{"draining", func(r *identity.Record) { r.State = identity.Draining }, 0, func(m *allocation.Member) { m.State = allocation.Draining }},
		{"a later incarnation", func(r *identity.Record) { r.Incarnation = 3 }, 0, func(m *allocation.Member) { m.Incarnation = 3 }},
		{"a keeper holds", func(*identity.Record) {}, identity.RoleKeeper, func(*allocation.Member) {}},
		{"an observer holds nothing", func(r *identity.Record) { r.Mirrors = []string{pinset.MirrorAll} }, identity.RoleObserver, func(m *allocation.Member) { m.Cap = 0 }},
	} {
		r := memberstest.NewWith(t, 2, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if i == 1 {
				tc.change(rec)
			}
		})
		if tc.role != 0 {
			r.GiveRole(1, tc.role)
		}

		want := allocation.Member{ID: r.IDs.ID(1), Cap: 1e12 >> 20}
		tc.want(&want)
		members, policy := membership.AllocationInput(r.Shared.Current)
		var got allocation.Member
		for _, m := range members {
			if m.ID == want.ID {
				got = m
			}
		}

		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
		if policy != (allocation.Policy{FillDays: 30, Replication: pinset.Replication{Min: 2, Max: 3}}) {
			t.Errorf("%s: policy %+v", tc.name, policy)
		}
	}
}

func TestViewFollowsTheMembership(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*memberstest.Rig)
		other  bool
	}{
		{"nothing", func(*memberstest.Rig) {}, false},
		{"a new name", func(r *memberstest.Rig) { r.Rewrite(1, func(rec *identity.Record) { rec.Name = "bob" }) }, false},
		{"more lent", func(r *memberstest.Rig) { r.Rewrite(1, func(rec *identity.Record) { rec.Lent *= 2 }) }, true},
		{"a member leaves", func(r *memberstest.Rig) { r.Depart(1) }, true},
		{"a role that stores nothing", func(r *memberstest.Rig) { r.GiveRole(1, identity.RoleObserver) }, true},
		{"a role that stores data", func(r *memberstest.Rig) { r.GiveRole(1, identity.RoleKeeper) }, false},
		{"another default replication", func(r *memberstest.Rig) { r.ChangePolicy(func(p *identity.Policy) { p.Min, p.Max = 1, 1 }) }, true},
		{"another grace time", func(r *memberstest.Rig) { r.ChangePolicy(func(p *identity.Policy) { p.Grace = time.Hour }) }, false},
	} {
		r := memberstest.New(t, 3)
		p := r.Peers[0]
		before := p.View()
		changed := p.Changed()
		tc.change(r)
		if other := p.View() != before; other != tc.other {
			t.Errorf("%s: another view: %v", tc.name, other)
		}

		select {
		case <-changed:
			if !tc.other {
				t.Errorf("%s: a change was announced", tc.name)
			}
		default:
			if tc.other {
				t.Errorf("%s: no change was announced", tc.name)
			}
		}
	}
}
