package rights_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

func TestSuccessorNeedsTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		p := r.Peers[0]
		p.State.Compactions = 1
		give := rights.Change{Action: rights.GiveSteward, Member: r.IDs.ID(1)}
		if _, err := p.Roles.Change(t.Context(), give); pinset.KindOf(err) != pinset.KindUnavailable {
			t.Fatalf("without the snapshot, the error is %v, want a refusal", err)
		}

		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now(), Epoch: 1})
		if _, err := p.Roles.Change(t.Context(), give); err != nil {
			t.Errorf("with the snapshot: %v", err)
		}
	})
}
