package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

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
		{"it excepts another", func(r *clustertest.Rig, _ pinset.Pin, h int) { r.Peers[h].Holds(memberstest.CID(500)) }, nil, true, true},
		{"the report is older than the pin", func(r *clustertest.Rig, _ pinset.Pin, h int) {
			r.Peers[h].Tracker.Holding.Vector = pinset.Vector{r.IDs.ID(0): {Seq: 1}}
		}, nil, false, false},
		{"the pin changed since", nil, func(r *clustertest.Rig, p pinset.Pin, _ int) { p.Name = "new"; r.Peers[0].MustPin(p) }, false, false},
		{"another pin changed since", nil, func(r *clustertest.Rig, p pinset.Pin, _ int) {
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(501)})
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
			memberstest.Value(r.Shared.Write(r.IDs.ID(0), r.Peers[0].State.SizeOp(p.CID, 1000)))
		}, true, true},
		{"a size that moves items was published since", nil, func(r *clustertest.Rig, p pinset.Pin, h int) {
			memberstest.Value(r.Shared.Write(r.IDs.ID(0), r.Peers[0].State.SizeOp(p.CID, pinset.LargeDAG)))
		}, false, true},
		{"it was removed since", nil, func(r *clustertest.Rig, _ pinset.Pin, h int) {
			memberstest.Must(r.T, 0, r.Peers[h].Rights.Departure.Leave(t.Context()))
		}, false, false},
	} {
		r := clustertest.New(t, 4)
		p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		h := r.HolderOf(p, 0)
		r.Peers[h].Holds()
		if tc.before != nil {
			tc.before(r, p, h)
		}

		memberstest.Must(t, 0, r.Peers[h].Publish(t.Context()))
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
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n), Replication: pinset.Replication{Min: 1, Max: 2}})
	}

	for _, p := range r.Peers {
		p.Says()
	}
	for n := range 40 {
		p := memberstest.Value(r.Peers[0].PinOf(t.Context(), memberstest.CID(n), ""))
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
		pin := p.MustPin(pinset.Pin{CID: memberstest.CID(n), Replication: pinset.Replication{Min: 2, Max: 2}})
		before[n] = p.Allocate(pin)
	}

	for _, o := range r.Peers {
		o.Says()
	}
	var later, kept int
	check := func(when string) {
		t.Helper()
		later = 0
		kept = 0
		for n, then := range before {
			pin := memberstest.Value(p.PinOf(t.Context(), memberstest.CID(n), ""))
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
	memberstest.Must(t, 0, r.Peers[5].Rights.Departure.Leave(t.Context()))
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
	out := r.Peers[5]
	gone := r.IDs.ID(5)
	before := map[int][]peer.ID{}
	for n := range 40 {
		p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n), Replication: pinset.Replication{Min: 2, Max: 2}})
		before[n] = out.Allocate(p)
	}

	for _, p := range r.Peers {
		p.Says()
	}
	check := func(when string) {
		t.Helper()
		later := 0
		for n, holders := range before {
			p := memberstest.Value(out.PinOf(t.Context(), memberstest.CID(n), ""))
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
	memberstest.Must(t, 0, out.Rights.Departure.Leave(t.Context()))
	check("removed")
	r.Rewrite(1, func(rec *identity.Record) { rec.Lent /= 2 })
	check("removed, and another member has changed")
}
