package members_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

const long = 73 * time.Hour // the policy says 72

func TestMajorityEvictsAbsentMember(t *testing.T) {
	r := clustertest.New(t, 5)
	gone := r.IDs.ID(4)
	r.Split(4)
	r.Attest(71*time.Hour, 0, 1, 2, 3)
	if have, _, _ := r.Shared.Current.AbsenceVotes(gone, r.IDs.ID(0)); have != 0 {
		t.Errorf("a short outage: attested by %d", have)
	}

	for i, member := range []bool{true, true, false} {
		r.Attest(2*time.Hour, i)
		if r.Shared.Current.IsMember(gone) != member {
			t.Fatalf("with %d of 5: member %v, want %v", i+1, !member, member)
		}
		if i < 2 {
			if codes := healthCodes(r.Peers[3]); !slices.Contains(codes, "member-absent") {
				t.Errorf("with %d of 5: health says %v", i+1, codes)
			}
		}
	}

	if !r.Shared.Current.MayReturn(gone) {
		t.Error("an evicted absent member may not return")
	}
	r.Attest(time.Minute, 0)
	if r.Shared.Current.IsOutvoted(gone) {
		t.Error("the admin's peer has not made the absence last")
	}

	before := len(r.Shared.Commits)
	r.Attest(long, 0, 1, 2, 3)
	if len(r.Shared.Commits) != before {
		t.Error("absence of an evicted member is attested again")
	}
}

// Two members attest without knowing of each other. Their votes are enough.
func TestConcurrentAttestationsEvictToo(t *testing.T) {
	r := clustertest.New(t, 3)
	gone := r.IDs.ID(2)
	r.Split(2)
	value, err := identity.CauseAbsent.Encode()
	clustertest.Must(t, value, err)
	for i := range 2 {
		_, err := r.Shared.Write(r.IDs.ID(i), pinset.Op{Key: identity.RemovalKey(gone, 0, r.IDs.ID(i)), Value: value})
		clustertest.Must(t, 0, err)
	}
	if r.Shared.Current.IsMember(gone) {
		t.Error("a majority attested its absence, and it is still a member")
	}
}

func TestMinorityCannotEvict(t *testing.T) {
	r := clustertest.New(t, 5)
	r.Split(0, 1) // with the founder
	view := r.Peers[0].View()
	for range 5 {
		r.Attest(long, 0, 1)
	}

	if n := len(r.Shared.Current.Members()); n != 5 {
		t.Errorf("%d members are left", n)
	}
	if r.Peers[0].View() != view {
		t.Error("a network partition moves items")
	}
	if err := r.Peers[1].Remove(context.Background(), r.IDs.ID(4)); pinset.KindOf(err) != pinset.KindForbidden || pinset.HintOf(err) == "" {
		t.Errorf("a single member evicts: %v", err)
	}
}

func TestIsolatedPeerAttestsNobody(t *testing.T) {
	r := clustertest.New(t, 3)
	r.Split(2)
	r.Attest(long, 2)
	for i := range 2 {
		if have, _, _ := r.Shared.Current.AbsenceVotes(r.IDs.ID(i), r.IDs.ID(2)); have != 0 {
			t.Errorf("the isolated peer attests that member %d is absent", i)
		}
	}
}

func TestReturningMemberKeepsItsItems(t *testing.T) {
	r := clustertest.New(t, 5)
	back := r.IDs.ID(4)
	shares := func() (out []bool) {
		for i := range 40 {
			out = append(out, slices.Contains(r.Peers[0].Allocate(pinset.Pin{CID: clustertest.CID(i)}), back))
		}
		return out
	}

	before := shares()
	r.Split(4)
	r.Attest(long, 0, 1)
	r.Cut = map[[2]int]bool{}
	r.Attest(time.Minute, 4)
	m, _ := r.Shared.Current.Member(back)
	have, _, _ := r.Shared.Current.AbsenceVotes(back, back)
	if m.Incarnation != 1 || have != 0 {
		t.Fatalf("incarnation %d, attested by %d; want 1 and nobody", m.Incarnation, have)
	}
	if !slices.Equal(before, shares()) {
		t.Error("it gets other items than before")
	}

	commits := len(r.Shared.Commits)
	r.Attest(time.Minute, 0, 1, 2, 3, 4)
	if len(r.Shared.Commits) != commits {
		t.Error("absence is attested again without a reason")
	}

	r.Split(4)
	r.Attest(time.Minute, 0, 1, 2)
	if have, _, _ := r.Shared.Current.AbsenceVotes(back, back); have != 0 {
		t.Error("an old outage counts again")
	}
}

func TestPolicyCanForbidEvictions(t *testing.T) {
	r := clustertest.New(t, 3)
	clustertest.Must(t, 0, r.Peers[0].SetPolicy(context.Background(), map[string]string{"absent": "0s"}))
	r.Split(2)
	r.Attest(long, 0, 1, 0, 1)
	if !r.Shared.Current.IsMember(r.IDs.ID(2)) {
		t.Error("evicted against the policy")
	}
}

// A long outage is reported, but does not change who should hold what.
func TestLongOutageIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		p, gone := r.Peers[0], r.IDs.ID(3)
		view := p.View()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- p.Members.Run(ctx) }()
		defer func() { cancel(); <-done }()

		want := func(when string, away, long map[peer.ID]bool) {
			t.Helper()
			synctest.Wait()
			if a, l, _ := p.Away(); !maps.Equal(a, away) || !maps.Equal(l, long) {
				t.Errorf("%s: away %v, long %v, want %v and %v", when, a, l, away, long)
			}
		}

		time.Sleep(time.Hour)
		want("all are heard", nil, nil)
		r.Split(3)
		p.Net.Hears(3, &pinset.PeerState{LastSeen: time.Now()})
		_, _, changed := p.Away()
		time.Sleep(10 * time.Minute)
		want("a short outage", nil, nil)
		time.Sleep(20 * time.Second)
		want("a longer one", map[peer.ID]bool{gone: true}, nil)
		select {
		case <-changed:
		default:
			t.Error("the outage was not announced")
		}

		r.Attest(long, 0)
		time.Sleep(20 * time.Second)
		want("for days", map[peer.ID]bool{gone: true}, map[peer.ID]bool{gone: true})
		if p.View() != view {
			t.Error("offline members influence the allocation")
		}

		p.Net.Hears(3, nil)
		clear(r.Cut)
		r.Attest(time.Minute, 0)
		time.Sleep(20 * time.Second)
		want("after the return", nil, nil)
	})
}

// A member has no space for a temporary copy. The others then try the next one, and show why
// the copy is missing.
func TestRefusedTemporaryCopyIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		one := pinset.Pin{CID: clustertest.CID(1), Replication: pinset.Replication{Min: 1, Max: 1}}
		line := r.Peers[0].View().Ranked(allocation.ItemOf(one, 0))
		at := func(rank int) *clustertest.Peer {
			return r.Peers[slices.IndexFunc(r.Peers, func(p *clustertest.Peer) bool { return p.ID() == line[rank] })]
		}
		gone, full, p := at(0), at(1), at(2)
		defer r.Run(t, p.Index)()

		for _, o := range r.Peers {
			o.Says()
		}
		r.Split(gone.Index)
		p.Net.Hears(gone.Index, &pinset.PeerState{LastSeen: time.Now()})
		time.Sleep(11 * time.Minute)
		p.MustPin(one)
		_, _, changed := p.Away()
		if got := p.Declined(clustertest.CID(1)); len(got) > 0 {
			t.Errorf("refused by %v before any report", got)
		}

		full.Holds()
		full.Tracker.Mu.Lock()
		full.Tracker.Holding.RefusedTemporary = []cid.Cid{clustertest.CID(1)}
		full.Tracker.Mu.Unlock()
		clustertest.Must(t, 0, full.Publish(t.Context()))
		full.Tracker.Set(pinset.Local{CID: clustertest.CID(1), Status: pinset.StatusRefused, Error: "all of the 1 GB lent by this peer are used"})
		time.Sleep(80 * time.Second)
		if got := p.Declined(clustertest.CID(1)); !slices.Equal(got, []peer.ID{full.ID()}) || len(p.Declined(clustertest.CID(2))) > 0 {
			t.Errorf("refused by %v, and another CID by %v", got, p.Declined(clustertest.CID(2)))
		}

		select {
		case <-changed:
		default:
			t.Error("the refusal was not announced")
		}

		s, err := p.Status(t.Context(), clustertest.CID(1), false)
		clustertest.Must(t, 0, err)
		if s.Short != 1 || s.Reason != p.NameOf(full.ID())+" refuses a temporary copy: all of the 1 GB lent by this peer are used" {
			t.Errorf("short by %d: %q", s.Short, s.Reason)
		}

		s = clustertest.DeficitOf(t, p)[clustertest.CID(1)]
		if s.Short != 1 || s.Reason != p.NameOf(full.ID())+" refuses a temporary copy: this member reports having no space for the pin" {
			t.Errorf("short by %d: %q", s.Short, s.Reason)
		}

		full.Says()
		if got := p.Declined(clustertest.CID(1)); len(got) > 0 {
			t.Errorf("still refused by %v, which has space again", got)
		}
	})
}
