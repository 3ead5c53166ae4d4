package rights_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestLevelRisesWhenNobodyLacksIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigWith(t, 3, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if i == 2 {
				rec.Level = identity.RegionLevel
			}
		})
		admin := r.Peers[0]
		want := func(level uint64, note bool) {
			t.Helper()
			r.Attest(0, 0)
			hasNote := slices.ContainsFunc(admin.Checker.Health(), func(f health.Finding) bool {
				return f.Code == "level-waits" && strings.Contains(f.Title, "peer2")
			})
			if got := r.Shared.Current.Level(); got != level || hasNote != note {
				t.Fatalf("level = %d, note = %t; want %d, %t", got, hasNote, level, note)
			}
		}
		write := func(e identity.Element) {
			memberstest.Value(r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: e.Key, Value: e.Value}))
		}

		want(1, true)
		write(memberstest.Value(r.Shared.Current.LastingAbsence(r.IDs.ID(2), r.IDs.ID(0))))
		want(1, true) // it may return
		write(identity.Eviction(r.IDs.ID(2), r.IDs.ID(0)))
		want(identity.ConvergeLevel, false)
	})
}

// A peer stores that a member has been offline for days, and stops before it votes. The member returns meanwhile.
func TestVoteOnAbsenceWaitsForPresence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		votes := func() int {
			n, _, _ := r.Shared.Current.AbsenceVotes(r.IDs.ID(2), r.IDs.ID(0))
			return n
		}
		r.Split(2)
		memberstest.Must(t, 0, r.Peers[0].Monitor(t.Context(), long))
		clear(r.Cut)

		p := withRights(r.Open(0, r.Peers[0].Store))
		go p.Duties.Run(t.Context(), r.Shared.Subscribe())
		r.GiveRole(1, identity.RoleKeeper) // wakes the duties, too
		time.Sleep(time.Minute)
		if got := p.Presence(r.IDs.ID(2)).Offline; got != long || votes() != 0 {
			t.Fatalf("before the first update: offline for %s, votes = %d; want %s, 0", got, votes(), long)
		}

		memberstest.Must(t, 0, p.Monitor(t.Context(), 0))
		synctest.Wait()
		if votes() != 0 {
			t.Fatal("the peer has voted against a member that is back")
		}

		r.Split(2)
		memberstest.Must(t, 0, p.Monitor(t.Context(), long))
		synctest.Wait()
		if votes() != 1 {
			t.Errorf("after an update with a long absence: votes = %d, want 1", votes())
		}
	})
}
