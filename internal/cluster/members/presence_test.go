package members_test

import (
	"testing"
	"testing/synctest"
	"time"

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
		if got := p.OfflineFor(gone); got != 12*time.Minute {
			t.Errorf("offline for %s", got)
		}

		p = r.Open(0, p.Store)
		if got := p.OfflineFor(gone); got < 2*time.Minute || got > 12*time.Minute {
			t.Errorf("after a crash: offline for %s", got)
		}

		before := p.OfflineFor(gone)
		r.Split(0)
		step(time.Hour)
		if p.OfflineFor(gone) != before {
			t.Errorf("while this peer was offline itself: %s, want %s", p.OfflineFor(gone), before)
		}

		clear(r.Cut)
		step(time.Minute)
		if p.OfflineFor(gone) != 0 {
			t.Errorf("it is back: %s", p.OfflineFor(gone))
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
