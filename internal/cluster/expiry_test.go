package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestExpiredPinsAreRemovedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		began := time.Now()
		for n := range 90 {
			p := pinset.Pin{CID: memberstest.CID(n)}
			switch n % 3 {
			case 0:
				p.ExpireAt = began.Add(time.Duration(1+n) * 10 * time.Second)
			case 1:
				p.ExpireAt = began.Add(1000 * time.Hour)
			}
			r.Peers[0].MustPin(p)
		}

		n := r.CommitsNow()
		stop := r.RunCore(t, 0, 1, 2, 3)
		time.Sleep(25 * time.Minute)
		if _, keys := r.Removals(n); keys != 30 {
			t.Errorf("%d pins removed, want 30", keys)
		}

		left := 0
		for p, err := range r.Peers[0].Pins(t.Context()) {
			memberstest.Must(t, 0, err)
			left++
			if p.Expired(time.Now()) {
				t.Errorf("%s is still there", p.CID)
			}
		}

		if left != 60 {
			t.Errorf("%d pins left, want 60", left)
		}
		stop()
	})
}

// Its clock may be wrong, and nobody is there to compare it with.
func TestPeerThatHearsNobodyRemovesNoExpiredPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), ExpireAt: time.Now().Add(time.Hour)})
		r.Split(2)
		n := r.CommitsNow()
		defer r.RunCore(t, 2)()

		time.Sleep(5 * time.Hour)
		if _, keys := r.Removals(n); keys != 0 {
			t.Error("it removed the pin for everybody")
		}

		r.Mu.Lock()
		clear(r.Cut)
		r.Mu.Unlock()
		time.Sleep(30 * time.Minute)
		if _, keys := r.Removals(n); keys != 1 {
			t.Errorf("%d pins removed after the others are back, want 1", keys)
		}
	})
}

// A removal reaches all members, so one fast clock could end pins early for everybody.
func TestFastClockRemovesNoPinEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), ExpireAt: time.Now().Add(time.Hour)})
		p := r.Peers[2]
		for i := range 2 {
			p.Net.Hears(i, &pinset.PeerState{Connected: true, LastSeen: time.Now().Add(24 * time.Hour), ClockAhead: -5 * time.Hour})
		}

		n := r.CommitsNow()
		stop := r.RunCore(t, 2)
		defer stop()
		time.Sleep(5*time.Hour + 50*time.Minute)
		if _, keys := r.Removals(n); keys != 0 {
			t.Errorf("removed although it has expired only by the fast clock")
		}
		if !slices.ContainsFunc(p.Health(t.Context()), func(h health.Finding) bool {
			return h.Code == "clock" && strings.Contains(h.Title, "5 hours ahead")
		}) {
			t.Errorf("health does not mention the clock: %+v", p.Health(t.Context()))
		}

		time.Sleep(10*time.Minute + 30*time.Minute)
		if _, keys := r.Removals(n); keys != 1 {
			t.Errorf("%d removed when it is its time by the others' clocks, want 1", keys)
		}
	})
}

// The clock of a running member jumps ahead. The next heartbeats of the others show that
// it is wrong, before the member removes anything.
func TestJumpingClockRemovesNoPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), ExpireAt: time.Now().Add(5 * time.Hour)})
		p := r.Peers[2]
		jump := 10 * time.Hour
		var ahead atomic.Int64
		p.Clock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		hear := func(offset time.Duration) {
			for i := range 2 {
				p.Net.Hears(i, &pinset.PeerState{Connected: true, LastSeen: time.Now().Add(2 * jump), ClockAhead: offset})
			}
		}

		hear(0)
		n := r.CommitsNow()
		defer r.RunCore(t, 2)()
		time.Sleep(time.Hour - 30*time.Second)
		ahead.Store(int64(jump))
		time.Sleep(time.Minute) // by now, the peer has noticed that a pin seems to have expired
		hear(-jump)
		time.Sleep(time.Hour)
		if _, keys := r.Removals(n); keys != 0 {
			t.Error("removed although it has expired only by the clock that jumped")
		}

		time.Sleep(5 * time.Hour)
		if _, keys := r.Removals(n); keys != 1 {
			t.Errorf("%d removed when it has expired, want 1", keys)
		}
	})
}

func TestExpiryFollowsChangedPins(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(r *clustertest.Rig)
		keys   int // removed after two hours
	}{
		{"nothing changes", func(*clustertest.Rig) {}, 1},
		{"it is prolonged", func(r *clustertest.Rig) {
			r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), ExpireAt: time.Now().Add(1000 * time.Hour)})
		}, 0},
		{"it never expires now", func(r *clustertest.Rig) { r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1)}) }, 0},
		{"another owner's pin does not expire", func(r *clustertest.Rig) { r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), Owner: "bob"}) }, 1},
		{"a new pin expires sooner", func(r *clustertest.Rig) {
			r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(2), ExpireAt: time.Now().Add(10 * time.Minute)})
		}, 2},
		{"it was unpinned", func(r *clustertest.Rig) { memberstest.Value(unpin(r.Peers[1], 1)) }, 0},
		{"no running member may write any more", func(r *clustertest.Rig) {
			r.GiveRole(1, identity.RoleKeeper)
		}, 0},
		{"the disk is full for a while", func(r *clustertest.Rig) {
			r.Shared.Mu.Lock()
			r.Shared.Fail = fmt.Errorf("disk full")
			r.Shared.Mu.Unlock()
			time.AfterFunc(80*time.Minute, func() {
				r.Shared.Mu.Lock()
				r.Shared.Fail = nil
				r.Shared.Mu.Unlock()
			})
		}, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := clustertest.New(t, 2)
				r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), ExpireAt: time.Now().Add(time.Hour)})
				stop := r.RunCore(t, 1) // the steward is always a writer
				time.Sleep(30 * time.Minute)
				tc.change(r)
				n := r.CommitsNow()
				time.Sleep(2 * time.Hour)
				if _, keys := r.Removals(n); keys != tc.keys {
					t.Errorf("%d removed, want %d", keys, tc.keys)
				}
				stop()
			})
		})
	}
}

func unpin(p *clustertest.Peer, n int) (pinset.ChangeID, error) {
	_, r, err := p.Unpin(context.Background(), pinset.Removal{CID: memberstest.CID(n)})
	return r, err
}

// More pins expire than are kept in memory.
func TestExpiryOfManyPins(t *testing.T) {
	tiertest.Second(t, "many pins")
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 1)
		for n := range 5000 {
			memberstest.Value(r.Shared.Write(r.IDs.ID(0), memberstest.PinOpOf(pinset.Pin{CID: memberstest.CID(n), ExpireAt: time.Now().Add(time.Hour)})))
		}
		n := r.CommitsNow()
		stop := r.RunCore(t, 0)
		time.Sleep(time.Hour + 10*time.Minute)
		if deltas, keys := r.Removals(n); keys != 5000 || deltas > 11 {
			t.Errorf("%d removed in %d deltas", keys, deltas)
		}
		stop()
	})
}
