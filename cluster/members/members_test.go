package members_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cbor"
	"github.com/pinfold/pinfold/internal/membership"
	"github.com/pinfold/pinfold/pinset"
)

// A record with an unknown field, a lower number or a bad signature does not move items.
func TestRenamingMemberKeepsView(t *testing.T) {
	r := clustertest.New(t, 3)
	view, m := r.Peers[0].View(), 2
	rec := r.IDs.Record(m)
	_, payload, err := identity.Unseal("member", r.IDs.Founding.ID(), r.IDs.Seal(m, rec))
	clustertest.Must(t, 0, err)
	var all map[string]any
	clustertest.Must(t, 0, cbor.Unmarshal(payload, &all))
	all["zone"], all["seq"] = "attic", rec.Seq+1
	payload, err = cbor.Marshal(all)
	clustertest.Must(t, 0, err)
	newer := clustertest.Value(identity.Seal(r.IDs.Keys[m], "member", r.IDs.Founding.ID(), payload))
	_, err = r.Shared.Write(r.IDs.ID(m), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: newer})
	clustertest.Must(t, 0, err)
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
	clustertest.Must(t, 0, err)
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
		{"domains and tags", func(r *identity.Record) { r.Domains, r.Tags = []string{"fr", "h1"}, []string{"ssd"} }, 0,
			func(m *allocation.Member) { m.Domains, m.Tags = []string{"fr", "h1"}, []string{"ssd"} }},
		{"a mirror of the whole pinset", func(r *identity.Record) { r.Mirrors = []string{pinset.MirrorAll} }, 0, func(m *allocation.Member) { m.Mirror = true }},
		{"a mirror of a member", func(r *identity.Record) { r.Mirrors = []string{r.Peer.String()} }, 0, func(m *allocation.Member) { m.Mirrors = []peer.ID{m.ID} }},
		{"a mirror setting of a newer version", func(r *identity.Record) { r.Mirrors = []string{"alice"} }, 0, func(*allocation.Member) {}},
		{"draining", func(r *identity.Record) { r.State = identity.Draining }, 0, func(m *allocation.Member) { m.State = allocation.Draining }},
		{"a later incarnation", func(r *identity.Record) { r.Incarnation = 3 }, 0, func(m *allocation.Member) { m.Incarnation = 3 }},
		{"a keeper holds", func(*identity.Record) {}, identity.RoleKeeper, func(*allocation.Member) {}},
		{"an observer holds nothing", func(r *identity.Record) { r.Mirrors = []string{pinset.MirrorAll} }, identity.RoleObserver, func(m *allocation.Member) { m.Cap = 0 }},
	} {
		r := clustertest.NewWith(t, 2, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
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
			t.Errorf("%s: %s", tc.name, diff)
		}
		if policy != (allocation.Policy{FillDays: 30, StrictShare: 50, Replication: pinset.Replication{Min: 2, Max: 3}}) {
			t.Errorf("%s: policy %+v", tc.name, policy)
		}
	}
}

func TestViewFollowsTheMembership(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*clustertest.Rig)
		other  bool
	}{
		{"nothing", func(*clustertest.Rig) {}, false},
		{"a new name", func(r *clustertest.Rig) { r.Rewrite(1, func(rec *identity.Record) { rec.Name = "bob" }) }, false},
		{"more lent", func(r *clustertest.Rig) { r.Rewrite(1, func(rec *identity.Record) { rec.Lent *= 2 }) }, true},
		{"a member leaves", func(r *clustertest.Rig) { clustertest.Must(r.T, 0, r.Peers[1].Leave(t.Context())) }, true},
		{"a role that stores nothing", func(r *clustertest.Rig) { r.GiveRole(1, identity.RoleObserver) }, true},
		{"a role that stores data", func(r *clustertest.Rig) { r.GiveRole(1, identity.RoleKeeper) }, false},
		{"another default replication", func(r *clustertest.Rig) { r.ChangePolicy(func(p *identity.Policy) { p.Min, p.Max = 1, 1 }) }, true},
		{"another grace time", func(r *clustertest.Rig) { r.ChangePolicy(func(p *identity.Policy) { p.Grace = time.Hour }) }, false},
	} {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		before, changed := p.View(), p.Changed()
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

// There is a row for each reason why a status report does not cover a pin.
func TestCovered(t *testing.T) {
	for _, tc := range []struct {
		name   string
		before func(r *clustertest.Rig, p pinset.Pin, holder int)
		after  func(r *clustertest.Rig, p pinset.Pin, holder int)
		want   bool
		said   bool
	}{
		{"it says so", nil, nil, true, true},
		{"it says nothing", func(r *clustertest.Rig, _ pinset.Pin, h int) { r.Peers[h].Tracker.Holding = pinset.HoldingReport{} }, nil, false, false},
		{"it excepts it", func(r *clustertest.Rig, p pinset.Pin, h int) { r.Peers[h].Holds(p.CID) }, nil, false, false},
		{"it excepts another", func(r *clustertest.Rig, _ pinset.Pin, h int) { r.Peers[h].Holds(clustertest.CID(500)) }, nil, true, true},
		{"the report is older than the pin", func(r *clustertest.Rig, _ pinset.Pin, h int) {
			r.Peers[h].Tracker.Holding.Vector = pinset.Vector{r.IDs.ID(0): {Seq: 1}}
		}, nil, false, false},
		{"the pin changed since", nil, func(r *clustertest.Rig, p pinset.Pin, _ int) { p.Name = "new"; r.Peers[0].MustPin(p) }, false, false},
		{"another pin changed since", nil, func(r *clustertest.Rig, p pinset.Pin, _ int) {
			r.Peers[0].MustPin(pinset.Pin{CID: clustertest.CID(501)})
		}, true, true},
		{"the membership changed since", nil, func(r *clustertest.Rig, _ pinset.Pin, h int) {
			r.Rewrite(h, func(rec *identity.Record) { rec.Lent /= 2 })
		}, true, true},
		{"the policy changed since", nil, func(r *clustertest.Rig, _ pinset.Pin, h int) {
			r.ChangePolicy(func(p *identity.Policy) { p.Grace = time.Hour })
		}, false, true},
		{"a name changed since", nil, func(r *clustertest.Rig, _ pinset.Pin, h int) {
			r.Rewrite(h, func(rec *identity.Record) { rec.Name = "new" })
		}, true, true},
		{"a small size was published since", nil, func(r *clustertest.Rig, p pinset.Pin, h int) {
			clustertest.Value(r.Shared.Write(r.IDs.ID(0), r.Peers[0].State.SizeOp(p.CID, 1000)))
		}, true, true},
		{"a size that moves items was published since", nil, func(r *clustertest.Rig, p pinset.Pin, h int) {
			clustertest.Value(r.Shared.Write(r.IDs.ID(0), r.Peers[0].State.SizeOp(p.CID, pinset.LargeDAG)))
		}, false, true},
		{"it was removed since", nil, func(r *clustertest.Rig, _ pinset.Pin, h int) {
			clustertest.Must(r.T, 0, r.Peers[h].Leave(t.Context()))
		}, false, false},
	} {
		r := clustertest.New(t, 4)
		p := r.Peers[0].MustPin(pinset.Pin{CID: clustertest.CID(1)})
		h := r.HolderOf(p, 0)
		r.Peers[h].Holds()
		if tc.before != nil {
			tc.before(r, p, h)
		}

		clustertest.Must(t, 0, r.Peers[h].Publish(t.Context()))
		if tc.after != nil {
			tc.after(r, p, h)
		}
		if got := r.Peers[0].Covered(t.Context(), p, r.IDs.ID(h)); got != tc.want {
			t.Errorf("%s: covered %v", tc.name, got)
		}
		if got := r.Peers[0].CoveredEarlier(t.Context(), p, r.IDs.ID(h)); got != tc.said {
			t.Errorf("%s: said %v", tc.name, got)
		}
	}
}

// Only the members to which a pin is assigned can cover it, whatever the others report.
func TestOnlyTheAssignedCover(t *testing.T) {
	r := clustertest.New(t, 6)
	for n := range 40 {
		r.Peers[0].MustPin(pinset.Pin{CID: clustertest.CID(n), Replication: pinset.Replication{Min: 1, Max: 2}})
	}

	for _, p := range r.Peers {
		p.Says()
	}
	for n := range 40 {
		p := clustertest.Value(r.Peers[0].PinOf(t.Context(), clustertest.CID(n), ""))
		holders := r.Peers[1].Allocate(p)
		for i := range r.Peers {
			want := holders[0] == r.IDs.ID(i) || holders[1] == r.IDs.ID(i)
			if got := r.Peers[2].Covered(t.Context(), p, r.IDs.ID(i)); got != want {
				t.Fatalf("pin %d, peer %d: covered %v, want %v", n, i, got, want)
			}
		}
	}
}

// A status report made under an earlier membership counts for the items that were assigned to
// its author then.
func TestSaidAcceptsEarlierMembership(t *testing.T) {
	r := clustertest.New(t, 6)
	p := r.Peers[0]
	before := map[int][]peer.ID{}
	for n := range 60 {
		pin := p.MustPin(pinset.Pin{CID: clustertest.CID(n), Replication: pinset.Replication{Min: 2, Max: 2}})
		before[n] = p.Allocate(pin)
	}

	for _, o := range r.Peers {
		o.Says()
	}
	var later, kept int
	check := func(when string) {
		t.Helper()
		later, kept = 0, 0
		for n, then := range before {
			pin := clustertest.Value(p.PinOf(t.Context(), clustertest.CID(n), ""))
			for _, id := range p.Allocate(pin) {
				want := slices.Contains(then, id)
				if got := p.CoveredEarlier(t.Context(), pin, id); got != want {
					t.Fatalf("%s: pin %d, %s: said %v, want %v", when, n, id, got, want)
				}
				if want {
					kept++
				} else {
					later++
				}
			}
		}
	}

	check("the same membership")
	clustertest.Must(t, 0, r.Peers[5].Leave(t.Context()))
	check("one has left")
	if later == 0 || kept == 0 {
		t.Errorf("%d members got the item by the change, %d had it before", later, kept)
	}

	for i := range 20 { // many more memberships, which no status report refers to
		r.Rewrite(1, func(rec *identity.Record) { rec.Lent = rec.Lent*9/10 + uint64(i) })
		p.View()
	}
	check("after many changes")
}

// A removed peer relies on another member only for items that were assigned to that member
// before the removal, and still are.
func TestHeldAfterThisPeerWasRemoved(t *testing.T) {
	r := clustertest.New(t, 6)
	out, gone := r.Peers[5], r.IDs.ID(5)
	before := map[int][]peer.ID{}
	for n := range 40 {
		p := r.Peers[0].MustPin(pinset.Pin{CID: clustertest.CID(n), Replication: pinset.Replication{Min: 2, Max: 2}})
		before[n] = out.Allocate(p)
	}

	for _, p := range r.Peers {
		p.Says()
	}
	check := func(when string) {
		t.Helper()
		later := 0
		for n, holders := range before {
			p := clustertest.Value(out.PinOf(t.Context(), clustertest.CID(n), ""))
			for _, now := range out.View().Without(gone).Allocate(allocation.ItemOf(p, 0)).Holders {
				if !slices.Contains(holders, now) {
					later++
				}
			}
			for i := range r.Peers[:5] {
				if got, want := out.Covered(t.Context(), p, r.IDs.ID(i)), slices.Contains(holders, r.IDs.ID(i)) && out.View().Holds(r.IDs.ID(i), allocation.ItemOf(p, 0)); got != want {
					t.Fatalf("%s: pin %d, peer %d: held %v, want %v", when, n, i, got, want)
				}
			}
		}

		if later == 0 {
			t.Errorf("%s: no item moves", when)
		}
	}

	check("a member")
	clustertest.Must(t, 0, out.Leave(t.Context()))
	check("removed")
	r.Rewrite(1, func(rec *identity.Record) { rec.Lent /= 2 })
	check("removed, and another member has changed")
}
