package status_test

import (
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestVersionWithAnUnreadManifestIsNotSafe(t *testing.T) {
	for partSet, wantSafe := range map[string]bool{"": true, "shared with other versions": false} {
		r := clustertest.New(t, 1)
		parent, _ := r.PinSplit(pinset.Pin{CID: memberstest.CID(1), PartSet: partSet, Replication: pinset.Replication{Min: 1, Max: 1}}, 3)
		r.Peers[0].Says()

		s, err := r.Peers[0].ReportedCopies(t.Context(), parent.CID)
		if err != nil || (s.Short == 0) != wantSafe {
			t.Errorf("part set %q: %d copies are missing: %v", partSet, s.Short, err)
		}
	}
}
