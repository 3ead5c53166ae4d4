package members_test

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestOfflineTimesSurviveRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := memberstest.New(t, 4)
		p := r.Peers[0]
		gone := r.IDs.ID(3)
		r.Split(3)
		step := func(passed time.Duration) {
			t.Helper()
			time.Sleep(passed)
			memberstest.Must(t, 0, p.Monitor(t.Context(), passed))
		}

		for range 12 {
			step(time.Minute)
		}
		if got := p.Presence(gone).Offline; got != 12*time.Minute {
			t.Errorf("offline for %s", got)
		}

		p = r.Open(0, p.Store)
		if got := p.Presence(gone).Offline; got < 2*time.Minute || got > 12*time.Minute {
			t.Errorf("after a crash: offline for %s", got)
		}

		before := p.Presence(gone).Offline
		r.Split(0)
		step(time.Hour)
		if p.Presence(gone).Offline != before {
			t.Errorf("while this peer was offline itself: %s, want %s", p.Presence(gone).Offline, before)
		}

		clear(r.Cut)
		step(time.Minute)
		if p.Presence(gone).Offline != 0 {
			t.Errorf("it is back: %s", p.Presence(gone).Offline)
		}

		memberstest.Must(t, 0, p.Store.Put(t.Context(), members.PresenceKey(), []byte("garbage")))
		r.Open(0, p.Store)
	})
}

func TestSleepingMachineSeesNobodyOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := memberstest.New(t, 2).Peers[0]
		p.Net.Hears(1, &pinset.PeerState{LastSeen: time.Now()})
		time.Sleep(8 * time.Hour)
		p.Woke()
		memberstest.Must(t, 0, p.Monitor(t.Context(), 0))
		if away, _, _ := p.Away(); len(away) > 0 {
			t.Errorf("just after the machine woke up, %v are away", away)
		}

		time.Sleep(11 * time.Minute)
		memberstest.Must(t, 0, p.Monitor(t.Context(), 0))
		if away, _, _ := p.Away(); !away[p.Rig().IDs.ID(1)] {
			t.Error("the member is still offline, and not listed")
		}
	})
}

// Other members would otherwise fetch the new pins of a member that has just joined, or is behind a router.
func TestMemberThatIsHeardThroughOthersStaysOnline(t *testing.T) {
	for _, isForwarded := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			p := memberstest.New(t, 3).Peers[0]
			time.Sleep(time.Minute)
			p.Net.Hears(2, &pinset.PeerState{LastSeen: time.Now(), Forwarded: isForwarded})
			time.Sleep(time.Second)
			memberstest.Must(t, 0, p.Monitor(t.Context(), 0))

			if isOnline := len(p.Offline())+len(p.Asleep()) == 0; isOnline != isForwarded {
				t.Errorf("forwarded: %t, but offline: %v, asleep: %v", isForwarded, p.Offline(), p.Asleep())
			}
		})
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

		memberstest.Must(t, 0, p.Monitor(ctx, 73*time.Hour)) // the policy says 72
		time.Sleep(20 * time.Second)
		want("for days", map[peer.ID]bool{gone: true}, map[peer.ID]bool{gone: true})
		if p.View() != view {
			t.Error("offline members influence the allocation")
		}

		p.Net.Hears(3, nil)
		clear(r.Cut)
		memberstest.Must(t, 0, p.Monitor(ctx, time.Minute))
		time.Sleep(20 * time.Second)
		want("after the return", nil, nil)
	})
}
