package rights_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// Both of these former members could return without an invite.
func TestFormerMembersCanBeEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 5)
		admin := r.Peers[0]
		r.Attest(0, 0)
		r.Split(4)
		r.Attest(72*time.Hour, 0, 1, 2, 3)
		memberstest.Must(t, 0, r.Peers[3].Departure.Leave(t.Context()))
		for _, i := range []int{3, 4} {
			id := r.IDs.ID(i)
			rendezvous := string(r.Shared.Current.RendezvousHash())
			if a := r.Shared.Current; a.IsMember(id) || !a.IsAdmitted(id, time.Now()) {
				t.Fatalf("peer %d is not a former member", i)
			}
			if err := r.Peers[1].Departure.Remove(t.Context(), id); err == nil {
				t.Errorf("a writer has evicted peer %d", i)
			}
			if err := admin.Departure.Remove(t.Context(), id); err != nil {
				t.Errorf("evict peer %d: %v", i, err)
			}
			if a := r.Shared.Current; a.IsAdmitted(id, time.Now()) || a.MayReturn(id) || string(a.RendezvousHash()) == rendezvous {
				t.Errorf("peer %d can return, or knows the rendezvous key", i)
			}
			if err := admin.Departure.Remove(t.Context(), id); pinset.KindOf(err) != pinset.KindNotFound {
				t.Errorf("evict peer %d again: %v", i, err)
			}
		}
	})
}
