package members_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestSuccessorNeedsTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := memberstest.New(t, 2)
		p := r.Peers[0]
		p.State.Compactions = 1
		give := members.Change{Action: members.GiveSteward, Member: r.IDs.ID(1)}
		if _, err := p.Change(t.Context(), give); pinset.KindOf(err) != pinset.KindUnavailable {
			t.Fatalf("without the snapshot, the error is %v, want a refusal", err)
		}

		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now(), Epoch: 1})
		if _, err := p.Change(t.Context(), give); err != nil {
			t.Errorf("with the snapshot: %v", err)
		}
	})
}
