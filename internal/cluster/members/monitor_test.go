package members_test

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

const long = 73 * time.Hour // the policy says 72

// Two members attest without knowing of each other. Their votes are enough.
func TestConcurrentAttestationsEvictToo(t *testing.T) {
	r := memberstest.New(t, 3)
	gone := r.IDs.ID(2)
	r.Split(2)
	value, err := identity.CauseAbsent.Encode()
	memberstest.Must(t, value, err)
	for i := range 2 {
		_, err := r.Shared.Write(r.IDs.ID(i), pinset.Op{Key: identity.RemovalKey(gone, 0, r.IDs.ID(i)), Value: value})
		memberstest.Must(t, 0, err)
	}
	if r.Shared.Current.IsMember(gone) {
		t.Error("a majority attested its absence, and it is still a member")
	}
}

func TestMinorityCannotEvict(t *testing.T) {
	r := memberstest.New(t, 5)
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
	r := memberstest.New(t, 3)
	r.Split(2)
	r.Attest(long, 2)
	for i := range 2 {
		if have, _, _ := r.Shared.Current.AbsenceVotes(r.IDs.ID(i), r.IDs.ID(2)); have != 0 {
			t.Errorf("the isolated peer attests that member %d is absent", i)
		}
	}
}

func TestPolicyCanForbidEvictions(t *testing.T) {
	r := memberstest.New(t, 3)
	memberstest.Must(t, 0, r.Peers[0].SetPolicy(context.Background(), map[string]string{"absent": "0s"}))
	r.Split(2)
	r.Attest(long, 0, 1, 0, 1)
	if !r.Shared.Current.IsMember(r.IDs.ID(2)) {
		t.Error("evicted against the policy")
	}
}

// A long outage is reported, but does not change who should hold what.
func TestLongOutageIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := memberstest.New(t, 4)
		p := r.Peers[0]
		gone := r.IDs.ID(3)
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
